import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import { ENTRY_OVERHEAD_BYTES, type EvictionPolicy } from '../options.ts';
import { Store } from '../store.ts';
import { readSnapshot } from '../test/read-snapshot.ts';

/** A store of eviction version 1 with space for `count` entries, with one-letter keys and empty values. */
function storeOf(eviction: EvictionPolicy, count: number): { put: (keys: string) => void; store: Store } {
  const store = new Store({ eviction, evictionVersion: 1, maxBytes: count * (1 + ENTRY_OVERHEAD_BYTES) });
  let revision = 0;
  const put = (keys: string): void => {
    for (const key of keys) store.set(utf8(key), new Uint8Array(), { revision: ++revision });
  };
  return { put, store };
}

function keysOf(store: Store): string {
  return readSnapshot(store.snapshot().chunks())
    .entries.map(({ key }) => key)
    .join('');
}

function touch(store: Store, keys: string): void {
  for (const key of keys) store.touch(utf8(key));
}

test('SIEVE keeps entries that were accessed, and continues where it stopped (NSDI 2024, algorithm 1)', () => {
  const { put, store } = storeOf('sieve', 7);
  put('ABCDEFG');
  touch(store, 'ABG');
  put('H');
  assert.equal(keysOf(store), 'ABDEFGH', 'the hand spares A and B and takes C');
  touch(store, 'AD');
  put('I');
  assert.equal(keysOf(store), 'ABDFGHI', 'it goes on at D, which was visited, and takes E');
  put('J');
  assert.equal(keysOf(store), 'ABDGHIJ', 'F was never visited');
});

test('if the entry at the hand of SIEVE is deleted, the hand moves to the next newer one', () => {
  const { put, store } = storeOf('sieve', 4);
  put('ABCD');
  put('E');
  store.delete(utf8('B'));
  put('FG');
  assert.equal(keysOf(store), 'DEFG');
});

test('FIFO evicts the oldest entry, even if it was accessed or overwritten', () => {
  const { put, store } = storeOf('fifo', 3);
  put('ABC');
  put('A');
  touch(store, 'A');
  put('D');
  assert.equal(keysOf(store), 'BCD');
});

test('S3-FIFO keeps entries that were accessed twice during a scan, and recognizes evicted keys (SOSP 2023, algorithm 1)', () => {
  const { put, store } = storeOf('s3fifo', 10);
  put('ABCDEFGHIJ');
  touch(store, 'AABB');
  put('0123456789');
  assert.ok(keysOf(store).includes('A') && keysOf(store).includes('B'), 'A and B moved to the main queue');
  assert.ok(!keysOf(store).includes('C'));
  put('8abcdefgh');
  assert.ok(!keysOf(store).includes('0'));
  put('6');
  const { entries } = readSnapshot(store.snapshot().chunks());
  const six = entries.find(({ key }) => key === '6');
  assert.equal(six?.isSmall, false, 'a remembered key starts in the main queue');
});

test('after the switch to version 4, an accessed entry outlives abandoned entries that still have their marks', () => {
  const { put, store } = storeOf('sieve', 4);
  put('ABCD');
  touch(store, 'ABCD');
  store.setEvictionVersion(4);
  touch(store, 'A');
  put('E');
  assert.equal(keysOf(store), 'ECDA');
});

test('with the policy none, a write that does not fit is refused, and one that replaces a larger value succeeds', () => {
  const store = new Store({ eviction: 'none', maxBytes: 100 });
  assert.equal(store.set(utf8('a'), new Uint8Array(59), { revision: 1 }), 'stored');
  const before = store.stateHash();
  assert.equal(store.set(utf8('b'), new Uint8Array(0), { revision: 2 }), 'full');
  assert.equal(store.set(utf8('a'), new Uint8Array(60), { revision: 3 }), 'too-large');
  assert.equal(store.stateHash(), before);
  assert.equal(store.set(utf8('a'), new Uint8Array(18), { revision: 4 }), 'stored');
  assert.equal(store.set(utf8('b'), new Uint8Array(0), { revision: 5 }), 'stored');
  assert.equal(store.stats().liveBytes, 100);
  assert.equal(store.setMaxBytes(50), 0);
  assert.equal(store.set(utf8('b'), new Uint8Array(0), { revision: 6 }), 'full');
  assert.equal(store.stats().entries, 2);
});

test('one write skips at most 4,096 accessed entries', () => {
  for (const [eviction, version] of [
    ['sieve', 3],
    ['s3fifo', 3],
    ['s3fifo', 4],
  ] as const) {
    const store = new Store({ eviction, evictionVersion: 3, maxBytes: 6000 * (5 + ENTRY_OVERHEAD_BYTES) });
    const name = (i: number): Uint8Array => utf8(String(i).padStart(5, '0'));
    for (let i = 0; i < 6000; i++) store.set(name(i), new Uint8Array(), { revision: i + 1 });
    for (let i = 0; i < 6000; i++) for (let times = 0; times < 3; times++) store.touch(name(i));
    store.setEvictionVersion(version);
    store.set(name(9999), new Uint8Array(), { revision: 6001 });
    const present = new Set(readSnapshot(store.snapshot().chunks()).entries.map(({ key }) => key));
    const gone = Array.from({ length: 6000 }, (_, i) => fromUtf8(name(i))).filter((key) => !present.has(key));
    assert.deepEqual(gone, ['04096'], eviction);
  }
});

for (const eviction of ['sieve', 'volatile'] as const)
  test(`after the switch to version 2, ${eviction} keeps the entries that the hand has just spared`, () => {
    const store = new Store({ eviction, evictionVersion: 1, maxBytes: 8 * (1 + ENTRY_OVERHEAD_BYTES) });
    const put = (target: Store, keys: string): void => {
      for (const key of keys)
        target.set(utf8(key), new Uint8Array(), { revision: key.charCodeAt(0), expiresAtMs: 1e9 });
    };
    const copyOf = (): Store => {
      const copy = new Store();
      const restorer = copy.restore();
      for (const chunk of store.snapshot().chunks()) restorer.write(chunk);
      restorer.finish();
      return copy;
    };
    put(store, 'ABCDEFGH');
    touch(store, 'AB');
    put(store, 'I');
    store.setEvictionVersion(2);
    const replica = copyOf();
    const running = store.snapshot();
    put(store, 'JK');
    put(replica, 'JK');
    assert.ok(
      !readSnapshot(store.snapshot().chunks()).entries.some(({ isHand }) => isHand),
      'the hand is part of the state hash, and is used once',
    );
    // A snapshot begins with the small queue.
    assert.equal(keysOf(store), eviction === 'sieve' ? 'JKFGHIAB' : 'FGHIABJK');
    assert.equal(replica.stateHash(), store.stateHash());
    assert.equal(copyOf().stateHash(), store.stateHash(), 'the hash follows the new order');
    const earlier = readSnapshot(running.chunks()).entries.map(({ key }) => key);
    assert.equal(earlier.join(''), 'ABDEFGHI', 'a snapshot that has begun keeps its order');
  });

test('the first access after a switch from SIEVE makes its entry the newest one', () => {
  const { put, store } = storeOf('sieve', 5);
  put('ABCDE');
  touch(store, 'AB');
  put('F');
  store.setEvictionVersion(4);
  touch(store, 'E');
  assert.equal(keysOf(store), 'DFABE');
});

test('volatile does not move a key without a TTL when it is accessed', () => {
  const { put, store } = storeOf('volatile', 5);
  store.setEvictionVersion(4);
  put('AB');
  touch(store, 'A');
  assert.equal(keysOf(store), 'AB');
});
