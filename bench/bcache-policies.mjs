// Compares the eviction policies of bcache: `npm run bench -- bcache-policies`. Measures the cost of a set into a full
// cache, and the hit ratios of a pool with more keys than fit. Exits with 1 if a set takes over three times that of `lru`.
import { setImmediate } from 'node:timers/promises';
import { SeededRandom } from '../src/base/index.ts';
import { createCache, MemoryHub } from '../src/bcache/index.ts';

const policies = ['lru', 's3fifo', 'w-tinylfu'];

/** Median CPU time of a set in microseconds, after the cache has been filled twice. */
async function setCost(eviction, maxKeys) {
  const cache = await createCache({ maxKeys, eviction });
  let id = 0;
  while (id < maxKeys * 2) cache.set(`user:${id++}`, 'Ada');
  const rounds = Array.from({ length: 7 }, () => {
    const before = process.cpuUsage();
    for (let i = 0; i < 30_000; i++) cache.set(`user:${id++}`, 'Ada');
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 30_000;
  });
  await cache.close();
  return rounds.sort((a, b) => a - b)[3];
}

/** A rank from 0 to `count` - 1, whose probability is about inverse to it. */
const popular = (random, count) => Math.floor((count + 1) ** random.next()) - 1;

/** Each returns the key that a node reads in a step. */
const workloads = {
  'the same 10,000 keys on all nodes': (random) => `k${popular(random, 10_000)}`,
  'each node has 450 keys of its own': (random, node) => `k${node}:${popular(random, 450)}`,
  'two nodes read 450 keys, and one crawls': (random, node, step) =>
    node === 0 ? `page${step}` : `k${popular(random, 450)}`,
};

/** Percentage of reads without a load on three nodes. Without a hub, they share nothing. */
async function hitRatio(keyOf, eviction, hub) {
  const random = new SeededRandom(1);
  const nodes = [];
  for (const name of ['a', 'b', 'c']) nodes.push(await createCache({ maxKeys: 500, eviction, bus: hub?.bus(name) }));
  const steps = 20_000;
  let hits = 0;
  for (let step = 0; step < steps; step++) {
    for (const [node, cache] of nodes.entries()) {
      const key = keyOf(random, node, step);
      if (cache.get(key) === undefined) cache.set(key, 1);
      else hits++;
    }
    await setImmediate();
  }
  await Promise.all(nodes.map((cache) => cache.close({ timeout: 0 })));
  return ((100 * hits) / steps / nodes.length).toFixed(1);
}

let lruCost;
for (const eviction of policies) {
  const cost = await setCost(eviction, 100_000);
  lruCost ??= cost;
  console.log(`${eviction}: a set takes ${cost.toFixed(1)} µs, ${(cost / lruCost).toFixed(1)} times that of lru`);
  if (cost > 3 * lruCost) process.exitCode = 1;
}
for (const [name, keyOf] of Object.entries(workloads)) {
  const ratios = [`separate lru ${await hitRatio(keyOf, 'lru')}`];
  for (const eviction of policies) ratios.push(`${eviction} ${await hitRatio(keyOf, eviction, new MemoryHub())}`);
  console.log(`${name}, %: ${ratios.join(', ')}`);
}
