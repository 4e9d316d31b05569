// Compares the processor time of one dcache node and of redis-server from Debian for commands that queues, locks and rate
// limits use: 20 connections, one request at a time on each, the same load on both in turn. Prints medians in
// microseconds for each request. Options: --rounds N (5), --seconds S (1), --profile ROW (a name's beginning: only this
// row, with a CPU profile of the node in the current folder)
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { parseArgs } from 'node:util';
import { Bench, median, processorMs } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
    profile: { type: 'string' },
  },
});
const [rounds, seconds] = [Number(values.rounds), Number(values.seconds)];
const connections = 20;
const warmUps = 2;

/** Takes the next job of a queue, as queues on Redis do: moves its id, locks it and returns its data. */
const takeJob = `local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[1])
  if not id then redis.call('LPUSH', KEYS[1], ARGV[1]) return end
  local key = KEYS[2] .. id
  redis.call('SET', key .. ':lock', ARGV[2], 'PX', 30000)
  redis.call('HSET', key, 'processedOn', ARGV[3])
  redis.call('ZADD', KEYS[3], ARGV[3], id)
  return {redis.call('HGETALL', key), id}`;

/** The requests, by the number of the connection. */
const rows = {
  INCR: (at) => ['INCR', `counter:${at}`],
  'MSET of ten keys': (at) => [
    'MSET',
    ...Array.from({ length: 10 }, (_, key) => [`m:${at}:${key}`, 'x'.repeat(20)]).flat(),
  ],
  'EVAL that reads one key': () => ['EVAL', "return redis.call('GET', KEYS[1])", '1', 'key'],
  'EVAL with INCR, different keys': (at) => ['EVAL', "return redis.call('INCR', KEYS[1])", '1', `counter:${at}`],
  'EVAL with INCR, one key': () => ['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'counter'],
  'rate-limiter-flexible': (at) => ['EVAL', rateLimit(), '1', `limit:${at}`, '1', '60'],
  'taking a job from a queue': (at) => [
    'EVAL',
    takeJob,
    '3',
    `q:${at}`,
    `job:${at}:`,
    `active:${at}`,
    '7',
    'worker',
    '1700000000000',
  ],
};

/** The script that the library registers with its client. */
function rateLimit() {
  const { RateLimiterRedis } = createRequire(import.meta.url)('rate-limiter-flexible');
  let script = '';
  const storeClient = {
    defineCommand: (_, { lua }) => {
      script = lua;
    },
  };
  new RateLimiterRedis({ storeClient, points: 1_000_000, duration: 60 });
  return script;
}

const bench = new Bench();
try {
  const flags = values.profile === undefined ? [] : ['--cpu-prof'];
  const [node] = await bench.cluster(() => ['--resp', '--read-consistency', 'local'], flags, { count: 1 });
  const redis = await startRedis(bench);
  await ask(redis.rpc, ['SET', 'key', 'x'.repeat(100)]);
  await ask(node.rpc, ['SET', 'key', 'x'.repeat(100)]);
  const chosen = Object.entries(rows).filter(([name]) => name.startsWith(values.profile ?? ''));
  const results = new Map(chosen.map(([name]) => [name, []]));
  // The first rounds do not count, because V8 compiles the code that it uses. On a busy machine this takes seconds.
  for (let round = -warmUps; round < rounds; round++)
    for (const [name, request] of chosen) {
      const theirs = values.profile === undefined ? await timeOf(redis, request) : 1;
      const ours = await timeOf(node, request);
      if (round >= 0) results.get(name).push({ theirs, ours, ratio: ours / theirs });
    }
  for (const [name, all] of results) {
    const of = (field) => median(all.map((result) => result[field])).toFixed(1);
    console.log(`${name}: dcache ${of('ours')} µs, Redis ${of('theirs')} µs, ratio ${of('ratio')}`);
  }
  if (values.profile !== undefined) {
    node.child.kill('SIGTERM');
    await once(node.child, 'exit');
  }
} finally {
  bench.end();
}

/** Microseconds of processor time for each request. */
async function timeOf({ rpc, child }, request) {
  let done = 0;
  const sockets = await Promise.all(
    Array.from({ length: connections }, async (_, at) => {
      const socket = connect(rpc, '127.0.0.1');
      await once(socket, 'connect');
      const bytes = Buffer.from(encoded(request(at)));
      // The replies are small, so each arrives as one chunk.
      socket.on('data', (reply) => {
        if (reply[0] === 0x2d) throw new Error(`port ${rpc} answers ${reply}`);
        done++;
        socket.write(bytes);
      });
      socket.write(bytes);
      return socket;
    }),
  );
  await new Promise((resolve) => setTimeout(resolve, 200));
  const [before, beforeMs] = [done, processorMs(child)];
  await new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const time = (1_000 * (processorMs(child) - beforeMs)) / (done - before);
  for (const socket of sockets) socket.destroy();
  return time;
}
