import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENTRY_OVERHEAD_BYTES, type StoreOptions } from '../options.js';
import { SharedReader } from '../shared-reader.js';
import { type SharingMessage, StoreSharing } from '../sharing/sharing.js';
import { Store } from '../store.js';

/** A power of two, because the store remembers those sizes exactly. */
const entryBytes = 64;
const keyOf = (key: number): Uint8Array => new Uint8Array(Uint32Array.of(key).buffer);

function write(store: Store, from: number, count = 1, bytes = entryBytes): void {
  const value = new Uint8Array(bytes - 4 - ENTRY_OVERHEAD_BYTES);
  for (let key = from; key < from + count; key++) store.set(keyOf(key), value, { revision: 1 });
}

/** Three quarters of the memory have keys that were read. Of the keys from 0 on, those below `capacity - 1` were evicted unread. */
function agedStore(capacity = 100, options: StoreOptions = {}): Store {
  const store = new Store({ maxBytes: capacity * entryBytes, ...options });
  write(store, 1e6, 0.75 * capacity);
  for (let key = 0; key < 0.75 * capacity; key++) store.touch(keyOf(1e6 + key));
  write(store, 0, 1.25 * capacity);
  return store;
}

test('a miss asks for the size of its entry once, and a refill takes that back', () => {
  const store = agedStore();
  const hash = store.stateHash();
  for (const key of [98, 98, 97]) store.noteMiss(keyOf(key));
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [2 * entryBytes, 3]);
  assert.equal(store.stateHash(), hash);
  write(store, 98);
  write(store, 96);
  assert.equal(store.takeMissedBytes(), -entryBytes);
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
  const store = agedStore(1_000);
  write(store, 2e6, 1, 4_096);
  write(store, 3e6, 300);
  store.noteMiss(keyOf(2e6));
  assert.equal(store.takeMissedBytes(), 4_096);
});

test('a replica from a snapshot assumes the mean size', () => {
  const store = new Store();
  const restorer = store.restore();
  for (const chunk of agedStore().snapshot().chunks()) restorer.write(chunk);
  restorer.finish();
  store.noteMiss(keyOf(98));
  assert.equal(store.takeMissedBytes(), entryBytes);
});

test('many misses are estimated from a sample, and their refills take back the same amount', () => {
  const store = agedStore(20_000);
  for (let key = 14_000; key < 19_000; key++) store.noteMiss(keyOf(key));
  const bytes = store.takeMissedBytes();
  assert.ok(bytes > 4_900 * entryBytes && bytes < 6_000 * entryBytes, `${bytes}`);
  assert.ok(Math.abs(store.stats().evictedMisses - 5_000) < 61);
  write(store, 14_000, 5_000);
  assert.equal(store.takeMissedBytes(), -bytes);
});

test('the small queue stays within its bounds, also after a lower limit, and survives a new seed', () => {
  const store = agedStore();
  store.resizeSmallQueue(-1);
  assert.equal(store.extraSmallBytes, 0);
  store.resizeSmallQueue(1e9);
  store.reseed(7);
  assert.equal(store.extraSmallBytes, 70 * entryBytes);
  store.setMaxBytes(10 * entryBytes, 0);
  assert.equal(store.extraSmallBytes, 7 * entryBytes);
});

test('a miss in another thread counts, unless its key was evicted only afterwards', () => {
  const sharing = new StoreSharing();
  const store = agedStore(100, { sharing });
  const messages: SharingMessage[] = [];
  const reader = new SharedReader(sharing.open({ postMessage: (one) => messages.push(one) }), () => messages.shift());
  for (const key of [98, 5_000]) assert.equal(reader.view(keyOf(key)), undefined);
  write(store, 5_000, 30);
  assert.equal(store.has(keyOf(5_000)), false);
  store.noteMisses(reader.takeMisses()!);
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [entryBytes, 1]);
  assert.equal(reader.takeMisses(), undefined);
});

test('after a restore, misses in another thread count at once, and the statistics continue', () => {
  const sharing = new StoreSharing();
  const store = agedStore(20, { sharing });
  const messages: SharingMessage[] = [];
  const reader = new SharedReader(sharing.open({ postMessage: (one) => messages.push(one) }), () => messages.shift());
  store.noteMiss(keyOf(18));
  const restorer = store.restore();
  for (const chunk of agedStore().snapshot().chunks()) restorer.write(chunk);
  restorer.finish();
  assert.equal(reader.view(keyOf(98)), undefined);
  store.noteMisses(reader.takeMisses()!);
  assert.deepEqual([store.takeMissedBytes(), store.stats().evictedMisses], [entryBytes, 2]);
});
