import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cacheWorkloads, exactLru, hitPercent, lateReadWorkloads, type MeasuredCache } from '@dcache/testing';
import { ENTRY_OVERHEAD_BYTES } from '../options.js';
import { Store } from '../store.js';

const capacity = 1_000;
const maxBytes = capacity * (4 + ENTRY_OVERHEAD_BYTES);
const workloads = cacheWorkloads(capacity);
const sessions = workloads['sessions']!;

const lateReads = lateReadWorkloads(capacity);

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
      const ours = hitPercent(cacheOf(new Store({ eviction, maxBytes })), requests);
      const lru = hitPercent(exactLru(capacity), requests);
      assert.ok(ours >= lru - 4, `${name}: ${ours}% against ${lru}%`);
      if (eviction !== 'sieve') continue;
      const fixed = hitPercent(cacheOf(new Store({ maxBytes }), 0, false), requests);
      assert.ok(ours >= fixed - 0.5, `${name}: ${ours}% against ${fixed}% with a small queue of a fixed size`);
    }
  });

  test(`${eviction} loses active sessions in version 1, and recovers with version 2`, () => {
    const store = new Store({ eviction, maxBytes, evictionVersion: 1 });
    assert.ok(hitPercent(cacheOf(store), sessions) < 90);
    store.setEvictionVersion(2);
    assert.ok(hitPercent(cacheOf(store, 1e6), sessions) >= 97);
  });
}

for (const [name, percent] of Object.entries({ files: 95, batches: 96, tokens: 94 }))
  test(`the default policy finds ${percent}% of ${name} that are read once, because misses enlarge the small queue`, () => {
    const ours = hitPercent(cacheOf(new Store({ maxBytes })), lateReads[name]!);
    assert.ok(ours >= percent, `${ours}%`);
    assert.ok(hitPercent(cacheOf(new Store({ maxBytes }), 0, false), lateReads[name]!) < 70);
  });

for (const [name, percent] of Object.entries({ 'warm-up': 66, loop: 33 }))
  test(`${name}: a key that is refilled loses at most one of three reads against LRU`, () => {
    const ours = hitPercent(cacheOf(new Store({ maxBytes })), lateReads[name]!);
    assert.ok(ours >= percent, `${ours}%`);
  });

test('when the batches stop, a hot set beside a crawler regains its hits', () => {
  const pages = workloads['pages and a crawler']!;
  const store = new Store({ maxBytes });
  hitPercent(cacheOf(store), lateReads['batches']!);
  assert.ok(store.extraSmallBytes > 0.2 * maxBytes);
  const ours = hitPercent(cacheOf(store, 1e6), pages);
  const fixed = hitPercent(cacheOf(new Store({ maxBytes }), 0, false), pages);
  assert.ok(ours >= fixed - 0.5, `${ours}% against ${fixed}%`);
  assert.ok(store.extraSmallBytes < 0.01 * maxBytes);
});

test('volatile evicts the abandoned keys that S3-FIFO has left in its small queue', () => {
  const store = new Store({ eviction: 's3fifo', maxBytes });
  const abandoned = cacheOf(store);
  for (let key = 0; key < capacity; key++) abandoned.set(key);
  store.setEviction('volatile');
  assert.ok(hitPercent(cacheOf(store, 1e6), sessions) >= 97);
});
