import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRY_OVERHEAD_BYTES, type StoreOptions } from '../options.ts';
import { SharedReader } from '../shared-reader.ts';
import { type SharingMessage, StoreSharing } from '../sharing/sharing.ts';
import { Store } from '../store.ts';

/** A power of two, because the store remembers those sizes exactly. */
const entryBytes = 64;
/** By how much a miss of such an entry moves the boundary. */
const stepBytes = 2 * entryBytes;
/** The step after many misses of the same queue. */
const maxStepBytes = 34 * entryBytes;
/** The step in a store of 100 entries, where it is limited to 1% of the memory. */
const limitedStepBytes = entryBytes;
const keyOf = (key: number): Uint8Array => new Uint8Array(Uint32Array.of(key).buffer);

function write(store: Store, from: number, count = 1, bytes = entryBytes): void {
  const value = new Uint8Array(bytes - 4 - ENTRY_OVERHEAD_BYTES);
  for (let key = from; key < from + count; key++) store.set(keyOf(key), value, { revision: 1 });
}

/** Three quarters of the memory have keys that were read. Of the keys from 0 on, those below `capacity - 1` were evicted unread. */
function agedStore(capacity = 100, options: StoreOptions = {}): Store {
  const store = new Store({ maxBytes: capacity * entryBytes, seed: 1, ...options });
  write(store, 1e6, 0.75 * capacity);
  for (let key = 0; key < 0.75 * capacity; key++) store.touch(keyOf(1e6 + key));
  write(store, 0, 1.25 * capacity);
  return store;
}

/** `evicted` lists the keys that the main queue has evicted, oldest first. */
function storeWithMainEvictions(): { store: Store; evicted: Uint8Array[] } {
  const store = new Store({ maxBytes: 4_000 * entryBytes, seed: 1 });
  for (let key = 0; key < 8_000; key++) for (const _ of ['write', 'access']) write(store, key);
  write(store, 10_000, 1_000);
  const evicted = Array.from({ length: 8_000 }, (_, key) => keyOf(key)).filter((key) => !store.has(key));
  return { store, evicted };
}

function sharedStore(capacity: number): { store: Store; reader: SharedReader } {
  const sharing = new StoreSharing();
  const store = agedStore(capacity, { sharing });
  const messages: SharingMessage[] = [];
  const reader = new SharedReader(sharing.open({ postMessage: (one) => messages.push(one) }), () => messages.shift());
  return { store, reader };
}

test('a miss asks for the size of its entry once, whether or not the key is refilled', () => {
  const store = agedStore();
  const hash = store.stateHash();
  for (const key of [98, 98, 97]) store.noteMiss(keyOf(key));
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [2 * limitedStepBytes, 3]);
  assert.equal(store.stateHash(), hash);
  write(store, 98);
  assert.equal(store.takeMissedBytes(), 0);
  write(store, 96);
  assert.equal(store.takeMissedBytes(), limitedStepBytes, 'a write without a read is a miss too');
  store.delete(keyOf(96));
  store.noteMiss(keyOf(96));
  assert.equal(store.takeMissedBytes(), 0, 'the deletion is the cause of this miss');
});

test('a read that was counted with the weight of a sample is taken back in full by its refill', () => {
  const store = agedStore(10_000);
  for (let key = 6_000; key < 8_000; key++) store.noteMiss(keyOf(key));
  const counted = store.takeMissedBytes(false);
  write(store, 6_000, 2_000);
  assert.ok(counted > 1_500 * maxStepBytes);
  assert.ok(Math.abs(store.takeMissedBytes(false) / counted + 1) < 0.1);
});

test('a raised memory limit does not multiply the misses of earlier evictions', () => {
  const store = agedStore();
  store.setMaxBytes(2 ** 30);
  store.noteMiss(keyOf(98));
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [stepBytes, 1]);
});

test('a miss of the main queue shrinks the small queue, if that memory would have kept the key', () => {
  const { store, evicted } = storeWithMainEvictions();
  store.noteMiss(evicted.at(-1_600)!);
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [0, 1]);
  store.noteMiss(evicted.at(-10)!);
  assert.equal(store.takeMissedBytes(), -stepBytes);
});

test('the step grows if only the main queue causes misses', () => {
  const { store, evicted } = storeWithMainEvictions();
  for (const key of evicted.slice(-20)) store.noteMiss(key);
  assert.ok(store.takeMissedBytes() < (-20 * maxStepBytes) / 2);
});

test('the step stays small while both queues cause misses', () => {
  const { store, evicted } = storeWithMainEvictions();
  write(store, 20_000, 1_200);
  for (const [index, key] of evicted.slice(-10).entries()) {
    store.noteMiss(key);
    assert.equal(store.takeMissedBytes(), -stepBytes);
    store.noteMiss(keyOf(10_400 + index));
    assert.equal(store.takeMissedBytes(), stepBytes);
  }
});

for (const [queue, sign] of [
  ['small', 1],
  ['main', -1],
] as const)
  test(`the step for misses of the ${queue} queue stays small while another replica reports the opposite`, () => {
    const lastStep = (reportedBytes: number): number => {
      const { store, evicted } = storeWithMainEvictions();
      write(store, 20_000, 1_200);
      let bytes = 0;
      for (const [index, key] of evicted.slice(-12).entries()) {
        store.noteMiss(queue === 'main' ? key : keyOf(10_400 + index));
        bytes = store.takeMissedBytes();
        assert.equal(store.takeMissedBytes(), 0);
        store.resizeSmallQueue(reportedBytes);
      }
      return sign * bytes;
    };
    assert.equal(lastStep(-sign), stepBytes);
    assert.ok(lastStep(0) > 5 * stepBytes);
    assert.equal(lastStep(sign), lastStep(0), "the replica's own report must not count twice");
  });

test('the step also grows if evicted keys are written again without a read', () => {
  const store = agedStore(4_000);
  write(store, 3_900, 50);
  assert.equal(store.takeMissedBytes(), 50 * maxStepBytes);
});

test('the step stays small while the main queue is still filling', () => {
  const store = new Store({ maxBytes: 1_000 * entryBytes, seed: 1 });
  for (const _ of ['write', 'access']) write(store, 1e6, 400);
  write(store, 0, 700);
  for (let key = 0; key < 50; key++) store.noteMiss(keyOf(key));
  assert.equal(store.takeMissedBytes(), 50 * stepBytes);
});

test('an inspection marks no key in any thread, but its misses count', () => {
  const { store, reader } = sharedStore(100);
  store.inspect(() => [store.view(keyOf(124)), store.noteMiss(keyOf(98))]);
  reader.inspect(() => [reader.view(keyOf(124)), reader.view(keyOf(97))]);
  store.noteMisses(reader.takeMisses()!);
  assert.deepEqual([store.takeTouched(), reader.takeReads()], [[], undefined]);
  assert.equal(store.takeMissedBytes(), 2 * limitedStepBytes);
});

test('keys that never existed, were deleted, or are read without touches change nothing', () => {
  const store = agedStore();
  store.delete(keyOf(124));
  for (let key = 124; key < 50_000; key++) store.noteMiss(keyOf(key));
  assert.equal(store.takeMissedBytes(), 0);
  store.withoutTouches(() => store.noteMiss(keyOf(98)));
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [0, 0]);
});

test('a key that the largest small queue would have lost counts only in the statistics', () => {
  const store = agedStore();
  store.noteMiss(keyOf(20));
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [0, 1]);
});

test('a large entry among small ones asks for its own size', () => {
  const store = agedStore(20_000);
  write(store, 2e6, 1, 4_096);
  write(store, 3e6, 6_000);
  store.noteMiss(keyOf(2e6));
  assert.equal(store.takeMissedBytes(), 2 * 4_096);
});

test('a miss moves the boundary by at most 1% of the memory, also if only one queue causes misses', () => {
  for (const capacity of [40, 200, 1_000]) {
    const store = agedStore(capacity);
    for (let key = capacity - 22; key < capacity - 2; key++) store.noteMiss(keyOf(key));
    assert.equal(store.takeMissedBytes(), (20 * capacity * entryBytes) / 100);
  }
});

test('the limit of the step follows the size of the entries that were missed recently', () => {
  const store = agedStore(4_000);
  write(store, 2e6, 1, 16_384);
  write(store, 3e6, 1_500);
  store.noteMiss(keyOf(2e6));
  assert.equal(store.takeMissedBytes(), (4_000 * entryBytes) / 100);
  for (let key = 0; key < 100; key++) store.noteMiss(keyOf(3e6 + key));
  assert.equal(store.takeMissedBytes(), 100 * maxStepBytes);
});

test('many misses are estimated from a sample', () => {
  // The larger store also records only a sample of its evictions.
  for (const capacity of [20_000, 140_000]) {
    const store = agedStore(capacity);
    for (let key = capacity / 2; key < capacity; key++) store.noteMiss(keyOf(key));
    for (const count of [store.takeMissedBytes() / maxStepBytes, store.stats().evictedMisses])
      assert.ok(Math.abs(count / (capacity / 2) - 1) < 0.1, `${count} of ${capacity / 2}`);
  }
});

test('the small queue stays within its bounds, also after a lower limit, and survives a new seed', () => {
  const store = agedStore();
  store.resizeSmallQueue(-1e9);
  assert.equal(store.extraSmallBytes, -15 * entryBytes);
  store.resizeSmallQueue(1e9);
  store.reseed(7);
  assert.equal(store.extraSmallBytes, 70 * entryBytes);
  store.setMaxBytes(10 * entryBytes, 0);
  assert.equal(store.extraSmallBytes, 7 * entryBytes);
});

test('a miss in another thread counts after its refill, but not if its key was evicted only afterwards', () => {
  const { store, reader } = sharedStore(100);
  for (const key of [98, 5_000]) assert.equal(reader.view(keyOf(key)), undefined);
  write(store, 98);
  write(store, 5_000, 90);
  assert.equal(store.has(keyOf(5_000)), false);
  store.noteMisses(reader.takeMisses()!);
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [limitedStepBytes, 1]);
  assert.equal(reader.takeMisses(), undefined);
});

test('after a restore, misses in another thread count from the next eviction on, and the statistics continue', () => {
  const { store, reader } = sharedStore(20);
  store.noteMiss(keyOf(18));
  const restorer = store.restore();
  for (const chunk of agedStore().snapshot().chunks()) restorer.write(chunk);
  restorer.finish();
  write(store, 200, 5);
  assert.equal(reader.view(keyOf(100)), undefined);
  store.noteMisses(reader.takeMisses()!);
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [limitedStepBytes, 2]);
});

test('only version 2 shrinks the small queue with each eviction, and keeps it at a quarter or more', () => {
  for (const evictionVersion of [2, 3] as const) {
    const store = agedStore(100, { evictionVersion });
    store.resizeSmallQueue(500);
    write(store, 1_000, 10);
    assert.equal(store.extraSmallBytes < 500, evictionVersion === 2);
    store.resizeSmallQueue(-1_000);
    assert.equal(store.extraSmallBytes, evictionVersion === 2 ? 0 : -500);
  }
});
