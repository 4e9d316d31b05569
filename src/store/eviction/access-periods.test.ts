import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { utf8 } from '#base';
import { ENTRY_OVERHEAD_BYTES } from '../options.ts';
import { Store } from '../store.ts';

const entryBytes = 100;
const capacity = 320;
const keyOf = (key: number): Uint8Array => utf8(String(key).padStart(4, '0'));

function write(store: Store, from: number, count: number, { bytes = entryBytes, expiresAtMs = 1e9 } = {}): void {
  const value = new Uint8Array(bytes - 4 - ENTRY_OVERHEAD_BYTES);
  for (let key = from; key < from + count; key++) store.set(keyOf(key), value, { revision: key, expiresAtMs });
}

/** Reads the keys, applies the resulting touches, and returns their number. */
function reportedReads(store: Store, from: number, count = 1): number {
  for (let key = from; key < from + count; key++) assert.ok(store.view(keyOf(key)), `key ${key} exists`);
  return store.takeTouched().map((key) => store.touch(key)).length;
}

for (const eviction of ['s3fifo', 'volatile'] as const)
  describe(`reported reads with ${eviction}`, () => {
    const storeWith = (count: number): Store => {
      const store = new Store({ eviction, maxBytes: capacity * entryBytes });
      write(store, 0, count);
      return store;
    };

    test('repeated reads are not reported while nothing is written', () => {
      const store = storeWith(capacity);
      assert.deepEqual([reportedReads(store, 0, capacity), reportedReads(store, 0, capacity)], [capacity, 0]);
    });

    const changes = {
      'new entries': (store: Store) => write(store, 1_000, 20),
      'a growing entry': (store: Store) => write(store, 1, 1, { bytes: 20 * entryBytes }),
      'a lowered limit': (store: Store) => store.setMaxBytes(250 * entryBytes),
    };
    for (const [name, change] of Object.entries(changes))
      test(`a key is reported again after ${name}`, () => {
        const store = storeWith(300);
        reportedReads(store, 0);
        change(store);
        assert.equal(reportedReads(store, 0), 1);
      });

    test('the first read of a key is reported before the reads of recently moved keys', () => {
      const store = storeWith(300);
      reportedReads(store, 0, 100);
      reportedReads(store, 101, 100);
      write(store, 1_000, 20);
      for (let key = 0; key <= 200; key++) store.view(keyOf(key));
      assert.deepEqual(store.takeTouched(1), [keyOf(100)]);
      assert.equal(store.takeTouched().length, 200);
    });

    test('a key is reported less often in a cache that is far from full', () => {
      const store = storeWith(1);
      reportedReads(store, 0);
      write(store, 1_000, 40);
      assert.equal(reportedReads(store, 0), 0);
    });

    test('a read is not reported if a write has moved its entry meanwhile', () => {
      const store = storeWith(2);
      store.view(keyOf(0));
      write(store, 0, 1);
      assert.deepEqual(store.takeTouched(), []);
    });

    test('the first read of a new entry is reported, although it reuses the id of an accessed entry', () => {
      const store = storeWith(1);
      reportedReads(store, 0);
      store.delete(keyOf(0));
      write(store, 1, 1);
      assert.equal(reportedReads(store, 1), 1);
    });

    for (const passes of [1, 2, 6])
      for (const isHotDuringJob of [true, false].slice(0, passes > 2 ? 1 : 2))
        test(`a large write keeps keys that are popular ${isHotDuringJob ? 'during' : 'after'} ${passes} reads of all keys`, () => {
          const store = storeWith(capacity);
          for (let key = 0; key < passes * capacity; key += 10) {
            reportedReads(store, key % capacity, 10);
            if (isHotDuringJob) reportedReads(store, 0, 10);
          }
          for (let round = 0; round < 3; round++) reportedReads(store, 0, 10);
          write(store, 1_000, 1, { bytes: 40 * entryBytes });
          // This fails if a key is missing.
          reportedReads(store, 0, 10);
        });

    test('each period has its own limit on repeated reports', () => {
      const store = storeWith(300);
      const threeReads = (): number[] => [1, 2, 3].map(() => reportedReads(store, 0, 300));
      assert.deepEqual(threeReads(), [300, 0, 300]);
      write(store, 1_000, 20);
      assert.ok(threeReads()[2]! > 0);
    });

    test('reads of all keys stop being reported while nothing is written', () => {
      const store = storeWith(capacity);
      for (let key = 0; key < 5 * capacity; key += 10) reportedReads(store, key % capacity, 10);
      assert.equal(reportedReads(store, 0, capacity), 0);
    });

    test('after a job has read all keys, the first eviction lets the keys in use move again', () => {
      const store = storeWith(capacity);
      reportedReads(store, 0, capacity);
      for (let key = 1_000; key < 1_020; key++) {
        write(store, key, 1);
        reportedReads(store, 1, 5);
      }
    });
  });

test('volatile keeps a key in use if keys without a TTL take nearly all memory, and does not report those', () => {
  const store = new Store({ eviction: 'volatile', maxBytes: capacity * entryBytes });
  write(store, 0, capacity - 5, { expiresAtMs: 0 });
  assert.equal(reportedReads(store, 0, 10), 0);
  for (let key = 1_000; key < 1_050; key++) {
    write(store, key, 1);
    reportedReads(store, 1_000);
  }
});

test('a recently moved key is not reported if it was deleted after its read', () => {
  const store = new Store({ maxBytes: capacity * entryBytes });
  write(store, 0, 300);
  reportedReads(store, 0, 2);
  write(store, 1_000, 20);
  for (const key of [0, 1]) store.view(keyOf(key));
  store.delete(keyOf(0));
  assert.deepEqual(store.takeTouched(), [keyOf(1)]);
});

test('each of thousands of keys is reported only once', () => {
  const store = new Store();
  write(store, 0, 2_000);
  assert.deepEqual([reportedReads(store, 0, 2_000), reportedReads(store, 0, 2_000)], [2_000, 0]);
});
