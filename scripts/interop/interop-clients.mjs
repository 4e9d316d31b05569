// Runs the own tests of Redis clients on the server for tests and development: those of ioredis, which its first versions contain,
// and Keyv's test suite for stores with @keyv/redis. Exits with 1 if a test fails.
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { installPacked, isInstallOnly, run } from './packed.mjs';

/** The tests connect to the port of Redis. */
const port = `const { port } = new URL(process.env.REDIS_URL);
require('ioredis/lib/redis').defaultOptions.port = Number(port);
`;
/**
 * This ioredis announces a monitor before the reply to MONITOR. Its tests then send a command on another connection, which a server may
 * read first. So the events wait for the reply here, as `monitoring` does in ioredis 5.
 * The tests also expect that the monitor does not see the INFO with which that other connection begins, so the monitor connects after it.
 */
const monitor = `const { prototype } = require('ioredis/lib/redis');
const { call, emit, monitor } = prototype;
prototype.monitor = function (callback) {
  if (this.status === 'ready') return monitor.call(this, callback);
  return new Promise((resolve) => this.once('ready', resolve)).then(() => monitor.call(this, callback));
};
prototype.call = function (...args) {
  const reply = call.apply(this, args);
  if (args[0] === 'monitor') this.monitorReply = reply;
  return reply;
};
prototype.emit = function (...args) {
  if (!this.monitorReply || !['ready', 'monitoring'].includes(args[0])) return emit.apply(this, args);
  this.monitorReply.then(() => emit.apply(this, args));
  return true;
};
`;
const suite = `import KeyvRedis from '@keyv/redis';
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { Keyv } from 'keyv';
import * as test from 'vitest';

const store = () => new KeyvRedis(process.env.REDIS_URL);
keyvTestSuite(test, Keyv, store);
keyvIteratorTests(test, Keyv, store);
`;

const folder = installPacked(
  'clients',
  { 'package.json': '{ "private": true }', 'setup.cjs': port + monitor, 'keyv.test.mjs': suite },
  [
    // The last version with its tests, and what they import.
    ...['ioredis@1.15.1', 'mocha@2', 'chai@2', 'sinon@1', 'server-destroy@1', 'redis@2'],
    ...['keyv@5', '@keyv/redis@5', '@keyv/test-suite@2', 'vitest@4'],
  ],
);
if (isInstallOnly) process.exit();

const server = spawn(join(folder, 'node_modules/.bin/dcache'), ['dev', '--port', '0'], {
  stdio: ['ignore', 'pipe', 'inherit'],
});
const [url] = await new Promise((resolve) => server.stdout.once('data', (text) => resolve(String(text).split('\n'))));
const tests = join(folder, 'node_modules/ioredis/test');
// `connection.js` connects to an address on the internet.
const files = readdirSync(join(tests, 'functional')).filter((name) => name !== 'connection.js');
const env = { REDIS_URL: url, NODE_ENV: 'test', NO_COLOR: '1' };
const suites = {
  ioredis: () =>
    run(
      'npx',
      [
        // After a failure, the tests overlap, and their errors would hide the first one.
        ...['mocha', '--bail', '--reporter', 'dot', '--timeout', '10000'],
        ...['./setup.cjs', join(tests, 'helpers/global.js')],
        ...files.map((name) => join(tests, 'functional', name)),
      ],
      folder,
      env,
    ),
  Keyv: () => run('npx', ['vitest', 'run', 'keyv.test.mjs'], folder, env),
};
let failed = 0;
for (const [name, test] of Object.entries(suites)) {
  try {
    console.log(`${name}:\n${test()}`);
  } catch (error) {
    failed++;
    console.error(`${name}: ${error.message}`);
  }
}
server.kill();
process.exit(failed > 0 ? 1 : 0);
