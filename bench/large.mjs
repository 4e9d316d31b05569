// Times the operations on a whole cache, for a node with a data directory and for Redis with `appendfsync always`. CPU
// time includes all servers and `dcache-client`. Redis restores a file by starting from it, and imports as a replica.
// Needs Linux and redis-server. Options: --megabytes 250,1000 (4,000 keys each), --files (values of 100 KB to 5 MB),
// --only restart,scan (these operations), --other DIRECTORY (also measures the `lib` directory of another version)
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { eventually, freePort } from '#testing';
import { Bench, numbers } from './cluster.mjs';
import { command, load } from './fill.mjs';
import { ask, redisProgram, startRedis } from './redis.mjs';

const { values: options } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '250,1000' },
    files: { type: 'boolean' },
    only: { type: 'string' },
    other: { type: 'string' },
  },
});
const timeoutMs = 900_000;
const content = randomBytes(8_000_000);
/** A tenth of the keys has the prefix `old:`. */
const keyOf = (n) => `${n % 10 === 0 ? 'old' : 'key'}:${String(n).padStart(12, '0')}`;

function contentOf(n) {
  const start = (n * 7_919) % 2_000_000;
  const length = options.files ? 100_000 * 50 ** ((n * 0.618034) % 1) : 234;
  return content.subarray(start, start + Math.round(length));
}

const fill = (server, count) =>
  load(server.rpc, options.files ? 2 : 500, count, (n) => command('SET', keyOf(n), contentOf(n)), 2);

/** Polls rarely, because each request costs the server CPU time. */
async function until(what, condition) {
  await eventually(what, async () => (await condition()) || sleep(100, false), timeoutMs);
}

/** The CPU time of a process and of its children that have exited, in seconds. */
function cpuOf(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return {
    own: (Number(fields[11]) + Number(fields[12])) / 100,
    children: (Number(fields[13]) + Number(fields[14])) / 100,
  };
}

/** The CPU time of the client programs so far. */
let clientCpu = 0;

function totalCpu(servers) {
  return servers
    .map(({ child }) => cpuOf(child.pid))
    .reduce((sum, { own, children }) => sum + own + children, clientCpu);
}

async function run(program, args) {
  const before = cpuOf(process.pid).children;
  const [code] = await once(spawn(program, args.map(String), { stdio: 'ignore' }), 'exit');
  if (code !== 0) throw new Error(`${program} ${args.join(' ')} exited with code ${code}`);
  clientCpu += cpuOf(process.pid).children - before;
}

async function stop({ child }) {
  child.kill('SIGKILL');
  await once(child, 'exit');
}

async function scan(server, filter, onPage) {
  const client = new Redis(server.rpc, '127.0.0.1');
  for await (const keys of client.scanStream({ count: 1_000, ...filter })) await onPage(keys, client);
  client.disconnect();
}

function dcacheOf(bench, lib, megabytes) {
  const client = (server, ...args) =>
    run(process.execPath, [join(lib, 'dcache-client-bin.js'), '--addr', `127.0.0.1:${server.rpc}`, ...args]);
  const file = join(bench.folder, 'saved');
  const flags = ({ name }) => [
    ...['--resp', '--in-memory=false', '--data-dir', join(bench.folder, name), '--max-bytes', `${2 * megabytes}mb`],
    ...(name === 'second' ? ['--voter=false'] : []),
  ];
  return {
    start: (name, first) => bench.node(name, first, flags, [], join(lib, 'dcache-bin.js')),
    isBusy: () => readdirSync(bench.folder, { recursive: true }).some((name) => /snapshot-\d+\.tmp$/.test(name)),
    save: (server) => client(server, 'snapshot-save', file),
    deletePrefix: (server) => client(server, 'delete-prefix', 'old:'),
    restore: (server) => client(server, 'snapshot-restore', '--replace', file),
    import: (server, source) => client(server, 'import', '--replace', `redis://127.0.0.1:${source.rpc}`),
  };
}

function redisOf(bench) {
  async function start(name, first) {
    const server = { rpc: await freePort() };
    const directory = join(bench.folder, name);
    mkdirSync(directory);
    const args = [
      ...['--port', `${server.rpc}`, '--bind', '127.0.0.1', '--dir', directory, '--save', '', '--rdbcompression', 'no'],
      ...['--appendonly', 'yes', '--appendfsync', 'always', '--repl-diskless-sync-delay', '0'],
      ...(first ? ['--replicaof', '127.0.0.1', `${first.rpc}`] : []),
    ];
    server.run = () => {
      server.child = bench.start(redisProgram, args);
    };
    server.run();
    return server;
  }
  const cli = redisProgram.replace(/server$/, 'cli');
  return {
    start,
    isBusy: async (server) => /(_in_progress|_scheduled):1/.test(await ask(server.rpc, ['INFO', 'persistence'])),
    save: (server) => run(cli, ['-p', server.rpc, '--rdb', join(bench.folder, 'saved')]),
    deletePrefix: (server) =>
      scan(server, { match: 'old:*' }, (keys, client) => keys.length > 0 && client.unlink(keys)),
  };
}

/** Runs the operations on one system, and returns the text for each. */
async function measureAll(bench, system, count) {
  const results = {};
  const wants = (name) => options.only?.split(',').includes(name) ?? true;
  const hasAllKeys = (server) =>
    until('it has all keys', async () => (await ask(server.rpc, ['DBSIZE'])) === `:${count}\r\n`);
  const first = await system.start('first');
  /** An idle node starts a snapshot after a few seconds. */
  async function settle() {
    for (let quiet = 0; quiet < 15; await sleep(200)) quiet = (await system.isBusy(first)) ? 0 : quiet + 1;
  }
  /** `work` may return the servers that it has started. */
  async function measure(name, work, running = [first]) {
    const before = totalCpu(running);
    const startMs = performance.now();
    const servers = [...running, ...((await work()) ?? [])];
    const seconds = (performance.now() - startMs) / 1_000;
    results[name] = `${(totalCpu(servers) - before).toFixed(1)} (${seconds.toFixed(1)})`;
    await settle();
  }

  await until('it is ready', async () => (await ask(first.rpc, ['DBSIZE'])) === ':0\r\n');
  await measure('load', async () => void (await fill(first, count)));
  if (wants('restart')) {
    await stop(first);
    const restart = async () => {
      first.run();
      await hasAllKeys(first);
      return [first];
    };
    await measure('restart', restart, []);
  }
  if (wants('join')) {
    let second;
    await measure('join', async () => {
      second = await system.start('second', first);
      await hasAllKeys(second);
      return [second];
    });
    await stop(second);
  }
  if (wants('scan')) await measure('scan', () => scan(first, {}, () => {}));
  if (wants('save') || wants('restore')) await measure('save', () => system.save(first));
  if (wants('prefix')) await measure('prefix', () => system.deletePrefix(first));
  if (wants('expiry')) {
    const expire = (atMs) =>
      load(first.rpc, 500, count / 4, (n) => command('PEXPIREAT', keyOf(4 * n + 1), `${atMs + (n % 1_000)}`), 2);
    // The first round shows how far ahead the expiry time must be.
    const atMs = Math.round(2 * (await expire(Date.now() + timeoutMs)) + Date.now() + 2_000);
    await expire(atMs);
    await sleep(Math.max(0, atMs - Date.now()));
    const hasExpired = async () => !/expires=[1-9]/.test(await ask(first.rpc, ['INFO', 'keyspace']));
    await measure('expiry', () => until('all keys have expired', hasExpired));
  }
  if (wants('restore') && system.restore) await measure('restore', () => system.restore(first));
  if (wants('import') && system.import) {
    const source = await startRedis(bench, ['--rdbcompression', 'no']);
    await fill(source, count);
    await measure('import', () => system.import(first, source));
  }
  return results;
}

const ownLib = fileURLToPath(new URL('../lib', import.meta.url));
for (const megabytes of numbers(options.megabytes)) {
  const count = Math.round(options.files ? megabytes / 1.25 : megabytes * 4_000);
  const systems = {
    dcache: (bench) => dcacheOf(bench, ownLib, megabytes),
    ...(options.other && { other: (bench) => dcacheOf(bench, options.other, megabytes) }),
    Redis: redisOf,
  };
  const table = {};
  for (const [name, create] of Object.entries(systems)) {
    const bench = new Bench();
    try {
      for (const [operation, text] of Object.entries(await measureAll(bench, create(bench), count)))
        table[operation] = { ...table[operation], [name]: text };
    } finally {
      bench.end();
    }
  }
  console.log(`${count} keys, ${megabytes} MB: CPU time (and elapsed time) in seconds`);
  console.table(table);
}
