// The latency of callers that share one ioredis connection, as a multiple of that of the same callers with a connection each.
// Prints a table for three nodes. The figures are medians of the ratios of short rounds in turns.
// Options: --callers 50,4   --rounds 20   --durable   --other BIN (the reference is one connection to another version)
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import Redis from 'ioredis';
import { Bench, median } from './cluster.mjs';

const { values } = parseArgs({
  options: {
    callers: { type: 'string', default: '50,4' },
    rounds: { type: 'string', default: '20' },
    durable: { type: 'boolean' },
    other: { type: 'string' },
  },
});
const roundMs = 100;
/** V8 has compiled the paths of a load after so many rounds. */
const warmRounds = 25;

let count = 0;
const key = () => `key:${count++ % 10_000}`;
const value = 'v'.repeat(100);
const loads = {
  SET: (redis) => redis.set(key(), value),
  GET: (redis) => redis.get(key()),
  'half SET, half GET': (redis, caller) => (caller % 2 === 0 ? loads.SET(redis) : loads.GET(redis)),
};

/** Each caller sends its next command when it has a reply. Returns the median latency in milliseconds. */
async function round(clients, callers, load) {
  const endMs = performance.now() + roundMs;
  const times = [];
  const call = async (_, caller) => {
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      await load(clients[caller % clients.length], caller);
      times.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  return median(times);
}

/** Returns the latency of a shared connection to `node`, and its ratio to that of `connections` to `reference`. */
async function compare(node, reference, connections, callers, load) {
  const connect = ({ rpc }) => new Redis({ port: rpc, enableReadyCheck: false });
  const sides = [[connect(node)], Array.from({ length: connections }, () => connect(reference))];
  const results = [];
  for (let at = -warmRounds; at < Number(values.rounds); at++) {
    const times = [];
    for (const side of at % 2 === 0 ? [0, 1] : [1, 0]) times[side] = await round(sides[side], callers, load);
    if (at >= 0) results.push(times);
  }
  for (const client of sides.flat()) client.disconnect();
  const ratio = median(results.map(([own, other]) => own / other));
  return `${median(results.map(([own]) => own)).toFixed(2)} ms, ${ratio.toFixed(2)}`;
}

const bench = new Bench();
try {
  const start = (name, bin) => {
    const disk = (node) => ['--in-memory=false', '--data-dir', join(bench.folder, name + node.name)];
    return bench.cluster((node) => ['--resp', ...(values.durable ? disk(node) : [])], [], { bin });
  };
  const nodes = await start('own');
  const references = values.other ? await start('other', resolve(values.other)) : nodes;
  console.log('| | callers | through the leader | through a follower |');
  for (const callers of values.callers.split(',').map(Number))
    for (const [name, load] of Object.entries(loads)) {
      const cells = [];
      for (const via of [0, 1])
        cells.push(await compare(nodes[via], references[via], values.other ? 1 : callers, callers, load));
      console.log(`| ${name} | ${callers} | ${cells.join(' | ')} |`);
    }
} finally {
  bench.end();
}
