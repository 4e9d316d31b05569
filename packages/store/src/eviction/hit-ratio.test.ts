import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  adaptationWorkloads,
  cacheWorkloads,
  exactLru,
  hitPercent,
  lateReadWorkloads,
  type MeasuredCache,
} from '@dcache/testing';
import { ENTRY_OVERHEAD_BYTES } from '../options.js';
import { Store } from '../store.js';

/** The local history of evictions depends on the hash of the keys. */
const seed = 1;
const capacity = 1_000;
const maxBytes = capacity * (4 + ENTRY_OVERHEAD_BYTES);
const workloads = cacheWorkloads(capacity);
const sessions = workloads['sessions']!;

const lateReads = lateReadWorkloads(capacity);
const adaptation = adaptationWorkloads(capacity, 12);

/** Uses a store as the server does: reads and misses count late, in batches. */
function cacheOf(store: Store, firstKey = 0, countsMisses = true): MeasuredCache {
  const keyOf = (key: number): Uint8Array => new Uint8Array(Uint32Array.of(firstKey + key).buffer);
  let revision = firstKey;
  return {
    get(key) {
      const isHit = store.get(keyOf(key)) !== undefined;
      if (!isHit && countsMisses) store.noteMiss(keyOf(key));
      return isHit;
    },
    set(key) {
      // Before the write, so that a batch can have a miss without its refill.
      if (revision % (capacity / 100) === 0) store.resizeSmallQueue(store.takeMissedBytes());
      store.set(keyOf(key), new Uint8Array(), { revision: ++revision, expiresAtMs: 1e9 });
      if (revision % (capacity / 100) === 0) for (const read of store.takeTouched()) store.touch(read);
    },
  };
}

for (const eviction of ['sieve', 's3fifo', 'volatile'] as const) {
  test(`${eviction} is at most 4 points below exact LRU if keys are read soon or often`, () => {
    for (const [name, requests] of Object.entries(workloads)) {
      const ours = hitPercent(cacheOf(new Store({ seed, eviction, maxBytes })), requests);
      const lru = hitPercent(exactLru(capacity), requests);
      assert.ok(ours >= lru - 4, `${name}: ${ours}% against ${lru}%`);
      if (eviction !== 'sieve') continue;
      const fixed = hitPercent(cacheOf(new Store({ seed, maxBytes }), 0, false), requests);
      assert.ok(ours >= fixed - 0.5, `${name}: ${ours}% against ${fixed}% with a small queue of a fixed size`);
    }
  });

  test(`${eviction} loses active sessions in version 1, and recovers with version 3`, () => {
    const store = new Store({ seed, eviction, maxBytes, evictionVersion: 1 });
    assert.ok(hitPercent(cacheOf(store), sessions) < 90);
    store.setEvictionVersion(3);
    assert.ok(hitPercent(cacheOf(store, 1e6), sessions) >= 97);
  });
}

const readOnce = { files: 95, batches: 96, tokens: 94 };
for (const [name, percent] of Object.entries(readOnce))
  test(`the default policy finds ${percent}% of ${name} that are read once, because misses enlarge the small queue`, () => {
    const ours = hitPercent(cacheOf(new Store({ seed, maxBytes })), lateReads[name]!);
    assert.ok(ours >= percent, `${ours}%`);
    assert.ok(hitPercent(cacheOf(new Store({ seed, maxBytes }), 0, false), lateReads[name]!) < 70);
  });

for (const [name, requests] of Object.entries({ ...lateReads, ...adaptation }))
  if (!(name in readOnce))
    test(`${name}: the default policy is at most 5 points below exact LRU`, () => {
      const ours = hitPercent(cacheOf(new Store({ seed, maxBytes })), requests);
      const lru = hitPercent(exactLru(capacity), requests);
      assert.ok(ours >= lru - 5, `${ours}% against ${lru}%`);
    });

for (const eviction of ['s3fifo', 'volatile'] as const)
  test(`${eviction} evicts abandoned sessions before active ones, unlike version 2`, () => {
    const percentOf = (evictionVersion: 2 | 3): number =>
      hitPercent(
        cacheOf(new Store({ seed, eviction, maxBytes, evictionVersion }), 0, false),
        adaptation['second visits']!,
      );
    assert.ok(percentOf(2) < 95);
    assert.ok(percentOf(3) > 99);
  });

test('a few late reads do not displace a hot set', () => {
  const ours = hitPercent(cacheOf(new Store({ seed, maxBytes })), adaptation['hot set and late reads']!);
  assert.ok(ours >= 92, `${ours}%`);
});

test('when the batches stop, a hot set beside a crawler regains its hits', () => {
  const pages = workloads['pages and a crawler']!;
  const store = new Store({ seed, maxBytes });
  hitPercent(cacheOf(store), lateReads['batches']!);
  const grownBytes = store.extraSmallBytes;
  assert.ok(grownBytes > 0.2 * maxBytes);
  const meanwhile = hitPercent(cacheOf(store, 1e6), pages);
  assert.ok(meanwhile > hitPercent(exactLru(capacity), pages), `${meanwhile}%`);
  // Only misses of the main queue shrink the small queue, and this workload has few of them.
  const ours = hitPercent(cacheOf(store, 1e6), pages);
  const fixed = hitPercent(cacheOf(new Store({ seed, maxBytes }), 0, false), pages);
  assert.ok(ours >= fixed - 0.5, `${ours}% against ${fixed}%`);
  assert.ok(store.extraSmallBytes < grownBytes / 2, `${store.extraSmallBytes} of ${grownBytes}`);
});

test('volatile evicts the abandoned keys that S3-FIFO has left in its small queue', () => {
  const store = new Store({ seed, eviction: 's3fifo', maxBytes });
  const abandoned = cacheOf(store);
  for (let key = 0; key < capacity; key++) abandoned.set(key);
  store.setEviction('volatile');
  assert.ok(hitPercent(cacheOf(store, 1e6), sessions) >= 97);
});
