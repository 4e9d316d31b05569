import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { ENTRY_OVERHEAD_BYTES } from './options.ts';
import { Store } from './store.ts';
import { keyOf, valueFor } from './test/operation.ts';

const segmentBytes = 16_384;

/** Checks the memory limit: 1.5 bytes for each live byte, a few half-empty segments, and the rows for `maxEntries`. */
function assertCompact(store: Store, maxEntries: number, what: string): void {
  const { allocatedBytes, liveBytes, entries } = store.stats();
  const max =
    1.5 * (liveBytes - entries * ENTRY_OVERHEAD_BYTES) + maxEntries * 26 + entries * 15 + 8 * segmentBytes + 60_000;
  assert.ok(allocatedBytes < max, `${what}: ${allocatedBytes} bytes are allocated for ${liveBytes}, at most ${max}`);
}

test('many writes with different sizes need little more memory than the live entries, and all values stay correct', () => {
  const random = new SeededRandom(1);
  const store = new Store({ segmentBytes });
  const written = new Map<number, { revision: number; bytes: number }>();
  for (let revision = 1; revision <= 40_000; revision++) {
    const key = random.below(3000);
    const bytes = random.below(20) === 0 ? random.below(9000) : random.below(900);
    store.set(keyOf(key), valueFor(revision, bytes), { revision });
    written.set(key, { revision, bytes });
    if (revision % 1000 === 0) assertCompact(store, 3000, `after ${revision} writes`);
  }
  for (const [key, { revision, bytes }] of written)
    assert.deepEqual(store.get(keyOf(key))!.value, valueFor(revision, bytes));
});

test('deletes free memory without further writes', () => {
  const store = new Store({ segmentBytes });
  for (let i = 0; i < 20_000; i++) store.set(keyOf(i), valueFor(i, 300), { revision: i });
  const full = store.stats().allocatedBytes;
  for (let i = 0; i < 20_000; i++) if (i % 10 !== 0) store.delete(keyOf(i));
  assertCompact(store, 20_000, 'after nine of ten were deleted');
  assert.ok(store.stats().allocatedBytes < full / 3);
  for (let i = 0; i < 20_000; i += 10) assert.deepEqual(store.get(keyOf(i))!.value, valueFor(i, 300));
});

test('expiry frees memory', () => {
  const store = new Store({ segmentBytes });
  for (let i = 0; i < 20_000; i++)
    store.set(keyOf(i), valueFor(i, 300), { revision: i, expiresAtMs: i % 10 === 0 ? 0 : 1 + (i % 997) });
  for (let nowMs = 0; nowMs < 1000; nowMs++) while (store.advance(nowMs, 7) > 0);
  assert.equal(store.stats().entries, 2000);
  assertCompact(store, 20_000, 'after nine of ten expired');
});

test('an idle store frees the memory of many deleted entries without another write', () => {
  for (const left of [0, 500]) {
    const store = new Store({ segmentBytes });
    for (let i = 0; i < 50_000; i++) store.set(keyOf(i), valueFor(i, 300), { revision: i });
    for (let i = 0; i < 50_000; i++) if (i % 100 !== 0 || left === 0) store.delete(keyOf(i));
    const before = store.stats().allocatedBytes;
    const hash = store.stateHash();
    for (let calls = 0; calls < 100; calls++) store.tidy();
    const { allocatedBytes, entries } = store.stats();
    assert.equal(entries, left);
    assert.ok(allocatedBytes < before / 2, `${allocatedBytes} of ${before} bytes are left`);
    assert.equal(store.stateHash(), hash);
    for (let i = 0; i < 50_000 && left > 0; i += 100) assert.deepEqual(store.get(keyOf(i))!.value, valueFor(i, 300));
  }
});

test('a scan continues at its position after an idle store has moved its entries', () => {
  const store = new Store({ segmentBytes });
  for (let i = 0; i < 50_000; i++) store.set(keyOf(i), valueFor(i, 300), { revision: i });
  for (let i = 500; i < 50_000; i++) store.delete(keyOf(i));
  const seen = new Set<string>();
  let cursor: string | undefined;
  do {
    const page = store.scan({ limit: 7, ...(cursor === undefined ? {} : { cursor }) });
    for (const { key } of page.entries) seen.add(Buffer.from(key).toString('hex'));
    cursor = page.cursor;
    store.tidy();
  } while (cursor !== undefined);
  assert.equal(seen.size, 500);
});

test('after many entries have expired at once, later calls free their memory', () => {
  const store = new Store({ segmentBytes });
  for (let i = 0; i < 20_000; i++)
    store.set(keyOf(i), valueFor(i, 300), { revision: i, expiresAtMs: i % 10 === 0 ? 0 : 50 });
  assert.equal(store.advance(50), 18_000);
  for (let calls = 0; calls < 20; calls++) store.advance(50);
  assertCompact(store, 20_000, 'after nine of ten expired at once');
});

test('an open snapshot at most doubles the memory, and closing it frees the memory', () => {
  const store = new Store({ segmentBytes });
  const fill = (from: number): void => {
    for (let i = 0; i < 10_000; i++) store.set(keyOf(i), valueFor(i, 200 + (from % 7)), { revision: from + i });
  };
  fill(1);
  const before = store.stats().allocatedBytes;
  const snapshot = store.snapshot();
  for (let round = 1; round < 6; round++) fill(round * 10_000 + round);
  assert.ok(store.stats().allocatedBytes < before * 1.6, 'the store itself holds no more than usual');
  snapshot.close();
  for (let round = 6; round < 9; round++) fill(round * 10_000 + round);
  assertCompact(store, 10_000, 'after the snapshot was closed');
});
