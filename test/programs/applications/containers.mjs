// The commands of deploy/*/web-worker.yaml as processes. Each web container is an address of the loopback, and a relay is their name.
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { parseAllDocuments } from 'yaml';
import { addJobs, answers, bin, finishJobs, gate, scratch, secret, start, until } from './scenario.mjs';

const options = '{ connection: { url: process.env.REDIS_URL }, lockDuration: 5000, stalledInterval: 2000 }';
writeFileSync(
  'server.js',
  `const queue = new (require('bullmq').Queue)('calls', ${options});
require('node:http').createServer(async (request, response) => {
  const [, id] = request.url.split('=');
  await (id ? queue.add('call', id) : queue.count());
  response.end();
}).listen(3000, process.env.ADDRESS);`,
);
writeFileSync(
  'worker.js',
  `new (require('bullmq').Worker)('calls', async (job) => (await fetch('${gate}/' + job.data)).json(), ${options}).on('error', () => {});`,
);

const read = (kind) =>
  parseAllDocuments(readFileSync(new URL(`../../../deploy/${kind}/web-worker.yaml`, import.meta.url), 'utf8')).map(
    (one) => one.toJS(),
  );
const [{ services }] = read('compose');
const [web, worker] = read('kubernetes').flatMap(({ spec }) => spec.template?.spec.containers ?? []);
await check('Compose', 1, services.web.command, services.worker.command, services.worker.environment.REDIS_URL);
await check('Kubernetes', 3, web.command, worker.command, worker.env.at(-1).value);
process.exit();

async function check(name, count, [, ...webArguments], workerCommand, url) {
  // The containers share one loopback here, so each needs another port.
  const pods = Array.from({ length: count }, (_, at) => ({ host: `127.0.0.${10 + at}`, port: 6380 + at }));
  const startPod = async (pod) => {
    const own = {
      '0.0.0.0': pod.host,
      6379: pod.port,
      '/data': `${scratch}/${name}-${pod.port}`,
      'web-peers': pods.map(({ host }) => host),
    };
    const args = webArguments.map((one) => one.replace(/0\.0\.0\.0|6379|\/data|web-peers/, (text) => own[text]));
    pod.process = start([process.execPath, bin, ...args], { DCACHE_SECRET: secret, ADDRESS: pod.host });
    await until('a pod is ready', () => answers(`http://${pod.host}:3000/`));
  };
  let turn = 0;
  const service = createServer((socket) => pipeline(socket, connect(pods[turn++ % count]), socket, () => {})).listen(
    6379,
    '127.0.0.1',
  );
  const REDIS_URL = url.replace(/\$.SECRET./, secret).replace(/@[\w-]+/, '@127.0.0.1');
  await Promise.all(pods.map(startPod));
  const ownCommand = workerCommand.map((one) =>
    one.replaceAll('/tmp/', `${scratch}/`).replace('node_modules/.bin/dcache', `node ${bin}`),
  );
  const startWorker = () => start(ownCommand, { REDIS_URL, DCACHE_SECRET: secret });
  let working = startWorker();
  const addUrl = `http://${pods[0].host}:3000/`;

  await addJobs(addUrl);
  await working.signal('SIGKILL');
  working = startWorker();
  await finishJobs(`a kill of the worker (${name})`);
  for (const signal of ['SIGKILL', 'SIGTERM'])
    for (const pod of pods) {
      await addJobs(addUrl);
      await pod.process.signal(signal);
      if (count === 1) await startPod(pod);
      await finishJobs(`${signal} for the web instance ${pod.host} (${name})`);
      if (count > 1) await startPod(pod);
    }
  for (const one of [working, ...pods.map((pod) => pod.process)]) await one.signal('SIGKILL');
  service.close();
}
