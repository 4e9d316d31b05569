// Runs queues, locks, limits and caches that programs for Redis use, on a cluster of three nodes. Installs them into a
// temporary folder. Exits with 1 if a test fails.

import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { clientBin, dcacheBin, eventually, forceIoThreads, freePort } from '#testing';
import { freePortFiles, installPacked, isInstallOnly, run } from './packed.mjs';

forceIoThreads();

// This suite covers the previous major versions of ioredis and node-redis, which several of these libraries require.
const packages = [
  ...['async-cache-dedupe@3', 'bee-queue@2', 'bottleneck@2', 'bull@4', 'bullmq@6', 'ioredis@5', 'redis-semaphore@5'],
  ...['rolling-rate-limiter@0.4', 'redis@4', 'redis-om@0.4', 'apicache@1', 'express@4', 'redis3@npm:redis@3'],
  ...['@neshca/cache-handler@1', '@valkey/valkey-glide@2', 'node-resque@9', 'moleculer@0.14'],
  ...['@socket.io/redis-streams-adapter@0.3', 'socket.io@4', 'socket.io-client@4'],
  ...['redis-commander@0.9', '@bull-board/api@9', '@bull-board/express@9'],
  ...['express-session@1', 'connect-redis@7'],
];
const textOf = (name) => readFileSync(new URL(`../../test/programs/${name}`, import.meta.url), 'utf8');
const files = {
  'package.json': '{ "private": true, "type": "module" }',
  'programs.test.js': textOf('node-programs.test.mjs'),
  'dashboards.test.js': textOf('dashboards.test.mjs'),
  'migration.test.js': textOf('migration.test.mjs'),
  ...freePortFiles,
  'queue.test.js': textOf('queue-failover.test.mjs'),
};
const folder = installPacked('programs', files, packages);
if (isInstallOnly) process.exit();

const nodes = [];
for (const id of ['n1', 'n2', 'n3']) {
  const [rpc, plain, serf] = [await freePort(), await freePort(), `127.0.0.1:${await freePort()}`];
  const place = nodes.length === 0 ? ['--bootstrap'] : ['--join', nodes[0].serf];
  const flags = ['--id', id, '--rpc-port', String(rpc), '--serf-addr', serf, '--http', '--resp', ...place];
  const child = spawn(process.execPath, [dcacheBin, ...flags, '--redis-port', String(plain)], { stdio: 'ignore' });
  process.on('exit', () => child.kill('SIGKILL'));
  nodes.push({ rpc, plain, serf, child });
}
for (const { rpc } of nodes)
  await eventually('every node has the data', async () => {
    const response = await fetch(`http://127.0.0.1:${rpc}/-/ready`).catch(() => undefined);
    return response?.ok;
  });
// Otherwise the tests would report to the test that runs this script.
delete process.env.NODE_TEST_CONTEXT;
const env = {
  PORTS: nodes.map(({ rpc }) => rpc).join(),
  PLAIN_PORT: String(nodes[0].plain),
  WEB_PORT: String(await freePort()),
  BIN: dcacheBin,
  CLIENT_BIN: clientBin,
  ROOT: fileURLToPath(new URL('../..', import.meta.url)),
  FREE_PORTS: (await Promise.all(Array.from({ length: 10 }, () => freePort()))).join(),
};
const runTests = (file, timeoutMs, ...flags) =>
  console.log(run(process.execPath, ['--test', ...flags, `--test-timeout=${timeoutMs}`, file], folder, env));
try {
  runTests('programs.test.js', 60_000);
  runTests('dashboards.test.js', 60_000);
  for (const { child } of nodes) child.kill('SIGKILL');
  // A worker of BullMQ that is closed while it reconnects connects again without end, and would keep its process alive.
  runTests('queue.test.js', 180_000, '--test-force-exit');
  if (!process.argv.includes('--quick')) runTests('migration.test.js', 180_000);
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
process.exit();
