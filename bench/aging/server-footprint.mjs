// The server's cases of `footprint.mjs`, compared with Redis and with a Node.js server that stores nothing.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { eventually, freePort } from '#testing';
import { Bench } from '../cluster.mjs';
import { ask, startRedis } from '../redis.mjs';

const limitBytes = 64 * 2 ** 20;
const keyOf = (number) => `key:${String(number).padStart(12, '0')}`;
const pick = (count) => Math.floor(Math.random() * count);

/** Replies once for each `*`, which these cases use only at the start of a command. */
const bareServer = `require('node:net').createServer((socket) => socket.on('error', () => {}).on('data', (bytes) =>
  socket.write(':0\\r\\n'.repeat(bytes.toString('latin1').split('*').length - 1)))).listen(process.argv[1], '127.0.0.1')`;

/** Each starts a process. With `leader`, it becomes a replica. */
const starters = {
  dcache(bench, { lib, leader, isLimited, isDurable }) {
    const flags = ({ name }) => [
      '--resp',
      ...(isLimited ? ['--max-bytes', String(limitBytes), '--eviction', 'sieve'] : []),
      ...(isDurable ? ['--in-memory=false', '--data-dir', join(bench.folder, name)] : []),
    ];
    return bench.node(`node${pick(1e9)}`, leader, flags, [], join(lib, 'dcache-bin.js'));
  },
  redis(bench, { leader, isLimited, isDurable }) {
    const flags = ['--appendonly', isDurable ? 'yes' : 'no', '--replica-serve-stale-data', 'no'];
    if (isLimited) flags.push('--maxmemory', String(limitBytes), '--maxmemory-policy', 'allkeys-lru');
    if (leader) flags.push('--replicaof', '127.0.0.1', String(leader.rpc));
    return startRedis(bench, flags);
  },
  async node(bench) {
    const rpc = await freePort();
    return { rpc, child: bench.start(process.execPath, ['-e', bareServer, String(rpc)]) };
  },
};

/** Sends `commandOf(0)`, `commandOf(1)` and so on in pipelines, while `hasMore` returns true. */
async function send({ rpc }, hasMore, commandOf, { connections = 4, depth, pauseMs }) {
  let next = 0;
  const run = async () => {
    const client = new Redis(rpc, '127.0.0.1', { protocol: 2, enableReadyCheck: false, retryStrategy: () => null });
    while (hasMore(next)) {
      const replies = await client.pipeline(Array.from({ length: depth }, () => commandOf(next++))).exec();
      for (const [error] of replies) if (error) throw error;
      if (pauseMs) await sleep(pauseMs);
    }
    client.disconnect();
  };
  await Promise.all(Array.from({ length: connections }, run));
}

function sendMixed(server) {
  const value = 'v'.repeat(100);
  const commandOf = (at) => (at % 2 ? ['get', keyOf(pick(10_000))] : ['set', keyOf(pick(10_000)), value]);
  return send(server, (sent) => sent < 600_000, commandOf, { connections: 20, depth: 16 });
}

/** Writes new keys of `times` the memory limit. */
function fill(server, valueBytes, times) {
  const value = 'v'.repeat(valueBytes);
  const hasMore = (sent) => sent * (valueBytes + 56) < times * limitBytes;
  return send(server, hasMore, (at) => ['set', keyOf(at), value], { depth: valueBytes > 1_000 ? 10 : 100 });
}

/** The first server of a case is measured. `addReplica` resolves when the replica has the data. */
const cases = {
  empty: { title: 'empty', hasBare: true, run() {} },
  small: { title: '1.5 MiB of data', hasBare: true, run: sendMixed },
  three: {
    title: 'the leader of three such nodes',
    async run(server, addReplica) {
      await Promise.all([addReplica(), addReplica()]);
      await sendMixed(server);
    },
  },
  full: { title: 'full, values of 100 bytes', isLimited: true, run: (server) => fill(server, 100, 2) },
  disk: {
    title: 'full, values of 10 KB, on disk',
    isLimited: true,
    isDurable: true,
    run: (server) => fill(server, 10_000, 4),
  },
  join: {
    title: 'full, values of 10 KB, during a join',
    isLimited: true,
    async run(server, addReplica) {
      await fill(server, 10_000, 1);
      let isJoining = true;
      const joined = addReplica().finally(() => {
        isJoining = false;
      });
      const commandOf = () => ['set', keyOf(pick(6_000)), 'v'.repeat(10_000)];
      await Promise.all([joined, send(server, () => isJoining, commandOf, { connections: 2, depth: 10, pauseMs: 10 })]);
    },
  },
};

export const serverCases = Object.keys(cases);

/** Prints the highest of ten samples a second, and the memory `restMs` after the load. */
export async function measureServer(name, kind, lib, restMs) {
  const { title, hasBare, run, ...options } = cases[name];
  if (kind === 'node' && !hasBare) return;
  const bench = new Bench();
  const start = async (leader) => {
    const server = await starters[kind](bench, { ...options, lib, leader });
    await eventually(`${kind} is ready`, async () => (await ask(server.rpc, ['EXISTS', 'x']))[0] === ':', 120_000);
    return server;
  };
  let timer;
  try {
    const server = await start();
    const status = `/proc/${server.child.pid}/status`;
    const read = () => Math.round(/RssAnon:\s+(\d+)/.exec(readFileSync(status, 'utf8'))[1] / 1_024);
    const samples = [read()];
    timer = setInterval(() => samples.push(read()), 100);
    await run(server, () => start(server));
    await sleep(restMs);
    console.log(`${kind.padEnd(8)}${title.padEnd(40)}peak ${Math.max(...samples)}, at rest ${samples.at(-1)}`);
  } finally {
    clearInterval(timer);
    bench.end();
  }
}
