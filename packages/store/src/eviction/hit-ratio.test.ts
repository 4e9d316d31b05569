import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cacheWorkloads, exactLru, hitPercent, type MeasuredCache } from '@dcache/testing';
import { ENTRY_OVERHEAD_BYTES } from '../options.js';
import { Store } from '../store.js';

const capacity = 1_000;
const maxBytes = capacity * (4 + ENTRY_OVERHEAD_BYTES);
const workloads = cacheWorkloads(capacity);
const sessions = workloads['sessions']!;

/** Uses a store as the server does: reads count late, in batches. */
function cacheOf(store: Store, firstKey = 0): MeasuredCache {
  const keyOf = (key: number): Uint8Array => new Uint8Array(Uint32Array.of(firstKey + key).buffer);
  let revision = firstKey;
  return {
    get: (key) => store.get(keyOf(key)) !== undefined,
    set(key) {
      store.set(keyOf(key), new Uint8Array(), { revision: ++revision, expiresAtMs: 1e9 });
      if (revision % (capacity / 100) === 0) for (const read of store.takeTouched()) store.touch(read);
    },
  };
}

for (const eviction of ['sieve', 's3fifo', 'volatile'] as const) {
  test(`${eviction} is at most 4 points below exact LRU in its worst workload`, () => {
    for (const [name, requests] of Object.entries(workloads)) {
      const ours = hitPercent(cacheOf(new Store({ eviction, maxBytes })), requests);
      const lru = hitPercent(exactLru(capacity), requests);
      assert.ok(ours >= lru - 4, `${name}: ${ours}% against ${lru}%`);
    }
  });

  test(`${eviction} loses active sessions in version 1, and recovers with version 2`, () => {
    const store = new Store({ eviction, maxBytes, evictionVersion: 1 });
    assert.ok(hitPercent(cacheOf(store), sessions) < 90);
    store.setEvictionVersion(2);
    assert.ok(hitPercent(cacheOf(store, 1e6), sessions) >= 97);
  });
}

test('volatile evicts the abandoned keys that S3-FIFO has left in its small queue', () => {
  const store = new Store({ eviction: 's3fifo', maxBytes });
  const abandoned = cacheOf(store);
  for (let key = 0; key < capacity; key++) abandoned.set(key);
  store.setEviction('volatile');
  assert.ok(hitPercent(cacheOf(store, 1e6), sessions) >= 97);
});
