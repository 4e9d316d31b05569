// One caller that sends a command and waits, compared with redis-server. Prints the tables of docs/development/benchmarks.md: the median
// latency and the CPU time of all servers in microseconds, each with its ratio to Redis in the same round. Needs Linux. Uses the
// bundle in lib/.
//
//   --rounds N               default 5
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { eventually } from '#testing';
import { Bench, byRole, median, processorUs } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const { values: options } = parseArgs({
  options: { rounds: { type: 'string', default: '5' } },
});
const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url));
const roundMs = 500;
/** V8 optimizes the code that runs once in a turn only after thousands of turns. */
const warmUpRequests = 6_000;

/** Sends `request` to the first server after each reply. Resolves with the median latency, and the servers' CPU time. */
function drive(servers, request, forMs, isWhole = () => true) {
  const cpuUs = () => servers.reduce((sum, { child }) => sum + processorUs(child), 0);
  const times = [];
  const cpuBeforeUs = cpuUs();
  const endMs = performance.now() + forMs;
  let startMs;
  const send = () => {
    startMs = performance.now();
    socket.write(request);
  };
  const socket = connect({ port: servers[0].rpc, host: '127.0.0.1', noDelay: true }, send);
  return new Promise((resolve, reject) =>
    socket.on('error', reject).on('data', (data) => {
      if (data[0] === 0x2d) return reject(new Error(String(data)));
      if (!isWhole(data)) return;
      times.push(1_000 * (performance.now() - startMs));
      if (performance.now() < endMs) return send();
      socket.destroy();
      resolve({ count: times.length, latency: median(times), cpu: (cpuUs() - cpuBeforeUs) / times.length });
    }),
  );
}

/** Each row has a name and some measurements. The first one is the reference. */
async function print(head, rows) {
  console.log(`\n| ${head.join(' | ')} |\n|${'---|'.repeat(head.length)}`);
  for (const [name, ...cells] of rows) {
    for (const cell of cells) for (let count = 0; count < warmUpRequests;) count += (await cell(roundMs)).count;
    const rounds = [];
    for (let round = 0; round < Number(options.rounds); round++) {
      const results = [];
      for (const cell of cells) results.push(await cell(roundMs));
      rounds.push(results);
    }
    const textOf = (at, measure) => {
      const us = median(rounds.map((results) => results[at][measure])).toFixed(0);
      const ratio = median(rounds.map((results) => results[at][measure] / results[0][measure])).toFixed(1);
      return at === 0 ? us : `${us} (${ratio}×)`;
    };
    console.log(
      `| ${[name, ...cells.map((_, at) => `${textOf(at, 'latency')} / ${textOf(at, 'cpu')}`)].join(' | ')} |`,
    );
  }
}

const get = encoded(['GET', 'key']);
const set = encoded(['SET', 'key', 'v'.repeat(100)]);
const script = encoded(['EVAL', "return redis.call('set', KEYS[1], 'v')", '1', 'other']);

/** Starts a Redis primary with `count - 1` replicas, and a cluster of `count` nodes for each consistency level. */
async function compare(count) {
  using cleanup = new DisposableStack();
  const bench = cleanup.adopt(new Bench(), (started) => started.end());
  const redis = [];
  while (redis.length < count) redis.push(await startRedis(bench));
  const [primary, ...replicas] = redis;
  for (const { rpc } of replicas) await ask(rpc, ['REPLICAOF', '127.0.0.1', String(primary.rpc)]);
  const countReplicas = async () => (await ask(primary.rpc, ['INFO', 'replication'])).split('state=online').length - 1;
  await eventually('Redis has its replicas', async () => (await countReplicas()) === replicas.length);
  const clusters = {};
  for (const level of ['linearizable', 'lease', 'local'])
    clusters[level] = await bench.cluster(() => ['--resp', '--read-consistency', level], [], {
      count,
      bin: pathOf('../lib/dcache-bin.js'),
    });
  for (const [{ rpc }] of [redis, ...Object.values(clusters)]) await ask(rpc, ['SET', 'key', 'v'.repeat(100)]);

  const onRedis = (request) => (ms) =>
    request === get || count === 1
      ? drive(redis, request, ms)
      : drive(redis, request + encoded(['WAIT', '1', '0']), ms, (data) => data.includes(':'));
  /** A voter holds a lease only while it serves reads, so a write at that level runs alongside a read every 20 ms. */
  const onNode = (level, request, at) => async (ms) => {
    const nodes = await byRole(clusters[level]);
    const readers =
      level === 'lease' && request !== get ? nodes.map(({ rpc }) => connect(rpc, '127.0.0.1').resume()) : [];
    const timer = setInterval(() => readers.map((socket) => socket.write(encoded(['GET', 'third']))), 20);
    const result = await drive([nodes[at], ...nodes.toSpliced(at, 1)], request, ms);
    clearInterval(timer);
    for (const socket of readers) socket.end();
    return result;
  };
  const places = count === 1 ? ['Node'] : ['Leader', 'Follower'];
  await print(
    [count === 1 ? 'One server' : 'Three servers', 'Redis', ...places],
    Object.entries({ GET: get, SET: set, EVAL: script }).flatMap(([name, request]) =>
      // Writes are the same at the levels `local` and `linearizable`.
      Object.keys(clusters)
        .slice(0, request === get ? 3 : 2)
        .map((level) => [
          `\`${name}\`, \`${level}\``,
          onRedis(request),
          ...places.map((_, at) => onNode(level, request, at)),
        ]),
    ),
  );
}

await compare(1);
await compare(3);
process.exit();
