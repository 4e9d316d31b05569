// Starts server.mjs once for each number, and again if it ends: node cluster.mjs
import cluster from 'node:cluster';
import { fileURLToPath } from 'node:url';

const { INSTANCES = '4' } = process.env;
cluster.setupPrimary({ exec: fileURLToPath(new URL('./server.mjs', import.meta.url)) });
let isEnding = false;

function start(number) {
  const worker = cluster.fork({ INSTANCES, NODE_APP_INSTANCE: number });
  worker.once('exit', () => {
    if (!isEnding) setTimeout(() => start(number), 100);
  });
}
for (let number = 0; number < Number(INSTANCES); number++) start(number);

process.once('SIGTERM', () => {
  isEnding = true;
  for (const worker of Object.values(cluster.workers)) worker.process.kill('SIGTERM');
});
