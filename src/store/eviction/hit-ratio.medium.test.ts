import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import {
  adaptationWorkloads,
  type CacheRequest,
  cacheWorkloads,
  exactLru,
  GeneratedWorkload,
  generatedCacheBytes,
  hitPercent,
  lateReadWorkloads,
  seedCount,
} from '#testing';
import { Store } from '../store.ts';
import { measuredStore, minEntryBytes } from '../test/measured-store.ts';

/** The local history of evictions depends on the hash of the keys. */
const seed = 1;
const capacity = 1_000;
const maxBytes = capacity * minEntryBytes;
const workloads = cacheWorkloads(capacity);
const sessions = workloads['sessions']!;

const lateReads = lateReadWorkloads(capacity);
const adaptation = adaptationWorkloads(capacity, 12);

for (const eviction of ['s3fifo', 'volatile'] as const)
  test(`${eviction} stays close to exact LRU on generated workloads`, () => {
    const gains = Array.from({ length: seedCount(100, 3) }, (_, at) => {
      const { name, requests } = new GeneratedWorkload(at + 1);
      const ours = hitPercent(measuredStore(new Store({ seed, eviction, maxBytes: generatedCacheBytes })), requests);
      const gain = ours - hitPercent(exactLru(generatedCacheBytes), requests);
      assert.ok(gain > -15, `seed ${at + 1}, ${name}: ${gain} points`);
      return gain;
    });
    assert.ok(gains.filter((gain) => gain < -3).length <= Math.ceil(0.04 * gains.length), `${gains}`);
    const mean = gains.reduce((sum, gain) => sum + gain) / gains.length;
    assert.ok(mean > -0.5, `${gains}`);
  });

for (const eviction of ['s3fifo', 'volatile'] as const)
  test(`${eviction} keeps the sessions of active users if every new session is read once, unlike version 3`, () => {
    const requests = Array.from({ length: 8 * capacity }, (_, key): CacheRequest[] => {
      const returning = Array.from({ length: 12 }, (_, visit) => key - (visit * capacity) / 5);
      const reads = returning.filter((user) => user === key || (user >= 0 && user % 20 === 0));
      return [['set', key], ...reads.map((user) => ['get', user] as const)];
    }).flat();
    const percentOf = (evictionVersion: 3 | 4): number =>
      hitPercent(measuredStore(new Store({ seed, eviction, maxBytes, evictionVersion })), requests);
    assert.ok(percentOf(3) < 99);
    assert.equal(percentOf(4), 100);
  });

test('the default policy adapts quickly if only a few small entries miss', () => {
  for (const workloadSeed of [1314, 1891]) {
    const { name, requests } = new GeneratedWorkload(workloadSeed);
    const ours = hitPercent(measuredStore(new Store({ seed, maxBytes: generatedCacheBytes })), requests);
    assert.ok(ours > hitPercent(exactLru(generatedCacheBytes), requests) - 5, `${name}: ${ours}%`);
  }
});

test('with room for 40 entries and skewed keys, the default policy has as many hits as version 3', () => {
  const gains = Array.from({ length: 200 }, (_, at) => {
    const random = new SeededRandom(at + 1);
    const requests = Array.from({ length: 600 }, (): CacheRequest => {
      const key = Math.floor(400 ** random.next());
      return [random.next() < 0.5 ? 'get' : 'set', key, Math.round(500 * 20 ** random.next())];
    });
    const percentOf = (evictionVersion: 3 | 4): number =>
      hitPercent(measuredStore(new Store({ seed, maxBytes: 40 * 3_200, evictionVersion })), requests);
    return percentOf(4) - percentOf(3);
  });
  const mean = gains.reduce((sum, gain) => sum + gain) / gains.length;
  assert.ok(mean >= 0, `${mean} points`);
});

test('the default policy adapts to counters, which only writes look up', () => {
  const requests = lateReads['files']!.map(([kind, key]): CacheRequest => [kind === 'get' ? 'update' : kind, key]);
  assert.ok(hitPercent(measuredStore(new Store({ seed, maxBytes, evictionVersion: 3 })), requests) < 10);
  assert.ok(hitPercent(measuredStore(new Store({ seed, maxBytes })), requests) > 95);
});

for (const eviction of ['sieve', 's3fifo', 'volatile'] as const) {
  test(`${eviction} is at most 4 points below exact LRU if keys are read soon or often`, () => {
    for (const [name, requests] of Object.entries(workloads)) {
      const ours = hitPercent(measuredStore(new Store({ seed, eviction, maxBytes })), requests);
      const lru = hitPercent(exactLru(capacity), requests);
      assert.ok(ours >= lru - 4, `${name}: ${ours}% against ${lru}%`);
      if (eviction !== 'sieve') continue;
      const fixed = hitPercent(measuredStore(new Store({ seed, maxBytes }), 0, false), requests);
      // Large steps of the boundary cost up to a point on steady workloads, in exchange for a better worst case.
      assert.ok(ours >= fixed - 1, `${name}: ${ours}% against ${fixed}% with a small queue of a fixed size`);
    }
  });

  test(`${eviction} loses active sessions in version 1, and recovers with version 4`, () => {
    const store = new Store({ seed, eviction, maxBytes, evictionVersion: 1 });
    assert.ok(hitPercent(measuredStore(store), sessions) < 90);
    store.setEvictionVersion(4);
    assert.ok(hitPercent(measuredStore(store, 1e6), sessions) >= 97);
  });
}

const readOnce = { files: 95, batches: 96, tokens: 99 };
for (const [name, percent] of Object.entries(readOnce))
  test(`the default policy finds ${percent}% of ${name} that are read once, because misses enlarge the small queue`, () => {
    const ours = hitPercent(measuredStore(new Store({ seed, maxBytes })), lateReads[name]!);
    assert.ok(ours >= percent, `${ours}%`);
    assert.ok(hitPercent(measuredStore(new Store({ seed, maxBytes }), 0, false), lateReads[name]!) < percent - 3);
  });

for (const [name, requests] of Object.entries({ ...lateReads, ...adaptation }))
  if (!(name in readOnce))
    test(`${name}: the default policy is at most 5 points below exact LRU`, () => {
      const ours = hitPercent(measuredStore(new Store({ seed, maxBytes })), requests);
      const lru = hitPercent(exactLru(capacity), requests);
      assert.ok(ours >= lru - 5, `${ours}% against ${lru}%`);
    });

for (const eviction of ['s3fifo', 'volatile'] as const)
  test(`${eviction} evicts abandoned sessions before active ones, unlike version 2`, () => {
    const percentOf = (evictionVersion: 2 | 3): number =>
      hitPercent(
        measuredStore(new Store({ seed, eviction, maxBytes, evictionVersion }), 0, false),
        adaptation['second visits']!,
      );
    assert.ok(percentOf(2) < 95);
    assert.ok(percentOf(3) > 99);
  });

test('a few late reads do not displace a hot set', () => {
  const ours = hitPercent(measuredStore(new Store({ seed, maxBytes })), adaptation['hot set and late reads']!);
  assert.ok(ours >= 92, `${ours}%`);
});

test('when the batches stop, a hot set beside a crawler regains its hits', () => {
  const pages = workloads['pages and a crawler']!;
  const store = new Store({ seed, maxBytes });
  hitPercent(measuredStore(store), lateReads['batches']!);
  const grownBytes = store.extraSmallBytes;
  assert.ok(grownBytes > 0.2 * maxBytes);
  const meanwhile = hitPercent(measuredStore(store, 1e6), pages);
  assert.ok(meanwhile > hitPercent(exactLru(capacity), pages), `${meanwhile}%`);
  // Only misses of the main queue shrink the small queue, and this workload has few of them.
  const ours = hitPercent(measuredStore(store, 1e6), pages);
  const fixed = hitPercent(measuredStore(new Store({ seed, maxBytes }), 0, false), pages);
  assert.ok(ours >= fixed - 0.5, `${ours}% against ${fixed}%`);
  assert.ok(store.extraSmallBytes < grownBytes / 2, `${store.extraSmallBytes} of ${grownBytes}`);
});

test('volatile evicts the abandoned keys that S3-FIFO has left in its small queue', () => {
  const store = new Store({ seed, eviction: 's3fifo', maxBytes });
  const abandoned = measuredStore(store);
  for (let key = 0; key < capacity; key++) abandoned.set(key);
  store.setEviction('volatile');
  assert.ok(hitPercent(measuredStore(store, 1e6), sessions) >= 97);
});
