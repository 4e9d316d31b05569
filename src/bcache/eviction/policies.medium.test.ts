import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SeededRandom } from '#base';
import { cacheWorkloads, exactLru, hitPercent } from '#testing';
import { createCache } from '../cache.ts';
import { evictionNames } from './policies.ts';
import { FrequencySketch } from './sketch.ts';

/** The hit ratio in percent, if every miss is filled. */
async function hitRatio(
  eviction: (typeof evictionNames)[number],
  maxKeys: number,
  keys: readonly string[],
): Promise<number> {
  // The seed also determines the hashes of the keys.
  const cache = await createCache<number>({ eviction, maxKeys, random: new SeededRandom(1) });
  for (const key of keys) if (cache.get(key) === undefined) cache.set(key, 1);
  const { hits } = cache.stats();
  await cache.close();
  return (100 * hits) / keys.length;
}

for (const eviction of evictionNames) {
  test(`${eviction}: after any operation, the limit is observed and the entry that was just set exists`, async () => {
    const step = fc.record({ key: fc.nat(30), action: fc.constantFrom('set', 'set', 'get', 'get', 'delete') });
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 12 }), fc.array(step, { maxLength: 200 }), async (maxKeys, steps) => {
        const cache = await createCache<number>({ eviction, maxKeys });
        for (const { key, action } of steps) {
          if (action === 'get') cache.get(`${key}`);
          else if (action === 'delete') cache.delete(`${key}`);
          else assert.equal(cache.set(`${key}`, key).peek(`${key}`), key);
          const { keys } = cache.stats();
          assert.ok(keys <= maxKeys && keys === [...cache.keys()].length, `${keys} keys`);
        }
        await cache.close();
      }),
      { numRuns: 100 },
    );
  });
}

for (const eviction of evictionNames)
  test(`${eviction}: with maxBytes, the entry just written stays, also if it replaces a smaller one`, async () => {
    const step = fc.record({ key: fc.nat(12), length: fc.integer({ min: 0, max: 300 }), isRead: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), async (steps) => {
        const cache = await createCache<string>({ eviction, maxBytes: 1000 });
        for (const { key, length, isRead } of steps) {
          if (isRead) cache.get(`${key}`);
          assert.equal(cache.set(`${key}`, 'x'.repeat(length)).peek(`${key}`)?.length, length);
          assert.ok(cache.stats().bytes <= 1000);
        }
        await cache.close();
      }),
      { numRuns: 100 },
    );
  });

test('with maxBytes alone, a policy allocates no memory for missing entries', async () => {
  for (const eviction of evictionNames) {
    const before = process.memoryUsage().arrayBuffers;
    const cache = await createCache({ eviction, maxBytes: '64mb' });
    const takenBytes = process.memoryUsage().arrayBuffers - before;
    assert.ok(takenBytes < 8 * 1024 * 1024, `${eviction}: ${takenBytes}`);
    await cache.close();
  }
});

test('with maxBytes alone, a scan evicts the popular entries of lru, but not those of other policies', async () => {
  const ratios: Record<string, number> = {};
  for (const eviction of evictionNames) {
    const cache = await createCache<number>({ eviction, maxBytes: 20_000, random: new SeededRandom(1) });
    const use = (key: string): unknown => cache.get(key) ?? cache.set(key, 1);
    for (let round = 0; round < 60; round++) {
      for (let twice = 0; twice < 3; twice++) for (let i = 0; i < 500; i++) use(`hot${i}`);
      for (let i = 0; i < 4_000; i++) use(`scan${round}-${i}`);
    }
    ratios[eviction] = cache.stats().hits / 90_000;
    await cache.close();
  }
  for (const name of ['sieve', 's3fifo', 'w-tinylfu'])
    assert.ok(ratios[name]! > ratios['lru']! + 0.1, JSON.stringify(ratios));
});

test('sieve and s3fifo are at most 4 points below exact LRU when keys are abandoned', async () => {
  for (const [name, requests] of Object.entries(cacheWorkloads(500)))
    for (const eviction of ['sieve', 's3fifo'] as const) {
      const cache = await createCache<number>({ eviction, maxKeys: 500, random: new SeededRandom(1) });
      const ours = hitPercent(
        { get: (key) => cache.get(`${key}`) === 1, set: (key) => cache.set(`${key}`, 1) },
        requests,
      );
      await cache.close();
      assert.ok(ours >= hitPercent(exactLru(500), requests) - 4, `${eviction}, ${name}: ${ours}%`);
    }
});

test('s3fifo evicts abandoned sessions before sessions that it has just promoted', async () => {
  await using cache = await createCache<number>({ eviction: 's3fifo', maxKeys: 500, random: new SeededRandom(1) });
  let misses = 0;
  for (let i = 0; i < 10_000; i++) {
    cache.set(`${i}`, i);
    for (const age of [5, 175, 200, 225]) if (cache.get(`${i - age}`) === undefined && i >= 5_000) misses++;
  }
  assert.equal(misses, 0);
});

test('lru evicts exactly the least recently used entry', async () => {
  const cache = await createCache<number>({ maxKeys: 100 });
  const order: string[] = [];
  cache.on('evict', ({ key }) => order.push(key));
  for (let i = 0; i < 100; i++) cache.set(`k${i}`, i);
  const random = new SeededRandom(4);
  const uses = new Map<string, number>(Array.from({ length: 100 }, (_, i) => [`k${i}`, i]));
  for (let i = 0; i < 1000; i++) {
    const key = `k${random.below(100)}`;
    cache.get(key);
    uses.set(key, 1000 + i);
  }
  for (let i = 0; i < 100; i++) cache.set(`new${i}`, i);
  const expected = [...uses].sort((a, b) => a[1] - b[1]).map(([key]) => key);
  assert.deepEqual(order, expected);
  await cache.close();
});

test('a scan evicts the popular entries of lru, but not those of other policies', async () => {
  const keys: string[] = [];
  for (let round = 0; round < 60; round++) {
    for (let twice = 0; twice < 3; twice++) for (let i = 0; i < 50; i++) keys.push(`hot${i}`);
    for (let i = 0; i < 200; i++) keys.push(`scan${round}-${i}`);
  }
  const ratios = Object.fromEntries(
    await Promise.all(evictionNames.map(async (name) => [name, await hitRatio(name, 100, keys)] as const)),
  );
  for (const name of ['sieve', 's3fifo', 'w-tinylfu'])
    assert.ok(ratios[name]! > ratios['lru']! + 5, JSON.stringify(ratios));
});

test('w-tinylfu keeps a part of a loop that is larger than the cache, and adapts to workloads that favour recent keys', async () => {
  const loop = Array.from({ length: 60_000 }, (_, i) => `k${i % 300}`);
  const kept = await hitRatio('w-tinylfu', 150, loop);
  assert.ok(kept > 35, `${kept}`);
  assert.ok((await hitRatio('lru', 150, loop)) < 1);
  // Each group of keys is requested four times in a row, and then never again. Only a large window helps here.
  const recent: string[] = [];
  const random = new SeededRandom(7);
  for (let group = 0; recent.length < 120_000; group++) {
    const size = 4 + random.below(100);
    for (let round = 0; round < 4; round++) for (let i = 0; i < size; i++) recent.push(`g${group}-${i}`);
  }
  const followed = await hitRatio('w-tinylfu', 200, recent);
  // With its initial window of 1 %, the hit ratio would stay below 7 %.
  assert.ok(followed > 20, `${followed}`);
});

test('the sketch estimates frequencies, never too low before it ages, and halves them when it ages', () => {
  const sketch = new FrequencySketch(1000);
  for (let hash = 0; hash < 500; hash++)
    for (let i = 0; i < hash % 10; i++) sketch.increment(Math.imul(hash, 0x9e3779b1));
  let over = 0;
  for (let hash = 0; hash < 500; hash++) {
    const frequency = sketch.frequency(Math.imul(hash, 0x9e3779b1));
    assert.ok(frequency >= hash % 10);
    if (frequency > hash % 10) over++;
  }
  assert.ok(over < 100, `${over} of 500 counted too high`);
  for (let i = 0; i < 20_000; i++) sketch.increment(0x10000 + Math.imul(i, 0x85ebca6b));
  assert.ok(sketch.frequency(Math.imul(9, 0x9e3779b1)) < 9);
});
