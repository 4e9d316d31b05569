// Runs several copies of server.mjs, and replaces any that exit: node cluster.mjs
import cluster from 'node:cluster';
import { fileURLToPath } from 'node:url';

const { INSTANCES = '4' } = process.env;
cluster.setupPrimary({ exec: fileURLToPath(new URL('./server.mjs', import.meta.url)) });
let isEnding = false;

for (let i = 0; i < Number(INSTANCES); i++) cluster.fork();
cluster.on('exit', () => setTimeout(() => isEnding || cluster.fork(), 100));

process.once('SIGTERM', () => {
  isEnding = true;
  for (const worker of Object.values(cluster.workers)) worker.process.kill('SIGTERM');
});
