import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { MessageChannel, Worker } from 'node:worker_threads';
import { CollectionType, item, SeededRandom } from '#base';
import type { EvictionPolicy } from './options.ts';
import { SharedReader } from './shared-reader.ts';
import { type SharingMessage, StoreSharing } from './sharing/sharing.ts';
import { Store } from './store.ts';
import { applyToStore, keyOf, randomOperation, valueFor } from './test/operation.ts';
import { readerOf } from './test/read-shared.ts';
import type { ReadReport } from './test/read-worker.ts';

const segmentBytes = 16_384;

/** Checks that the reader returns the same as the store, or leaves a large value to the store. */
function assertSame(reader: SharedReader, store: Store, key: Uint8Array, max: number): void {
  const entry = store.get(key);
  const found = reader.view(key);
  if (found === 'ask') {
    assert.ok(entry && entry.valueBytes > max, 'the reader must read small values itself');
    return;
  }
  const seen = found && {
    revision: found.revision,
    expiresAtMs: found.expiresAtMs,
    flags: found.flags,
    valueBytes: found.length,
    value: found.bytes.slice(found.at, found.at + found.length),
  };
  assert.deepEqual(seen, entry);
}

for (const eviction of ['sieve', 's3fifo', 'fifo', 'none'] satisfies readonly EvictionPolicy[])
  test(`a reader returns the same as a store with ${eviction} after any operation`, () => {
    const random = new SeededRandom(7);
    const sharing = new StoreSharing();
    const maxBytes = 200_000;
    const store = new Store({ maxBytes, eviction, segmentBytes, sharing });
    const reader = readerOf(sharing);
    for (let revision = 1; revision <= 20_000; revision++) {
      const operation = randomOperation(random, 2_000, maxBytes);
      applyToStore(store, operation, revision);
      if ('key' in operation) assertSame(reader, store, keyOf(operation.key), segmentBytes / 4);
      if (revision % 2_000 === 0)
        for (let key = 0; key < 2_000; key++) assertSame(reader, store, keyOf(key), segmentBytes / 4);
    }
  });

test('a reader finds all of 200,000 entries while the index grows, and none after they are deleted', () => {
  const sharing = new StoreSharing();
  const store = new Store({ sharing });
  const reader = readerOf(sharing);
  const value = valueFor(1, 20);
  for (let key = 0; key < 200_000; key++) {
    store.set(keyOf(key), value, { revision: key + 1 });
    if (key % 7 === 0) assertSame(reader, store, keyOf(Math.floor(key / 2)), 0);
  }
  for (let key = 0; key < 200_000; key++)
    assert.equal((reader.view(keyOf(key)) as { revision: number }).revision, key + 1);
  for (let key = 0; key < 200_000; key++) store.delete(keyOf(key));
  for (let key = 0; key < 200_000; key++) assert.equal(reader.view(keyOf(key)), undefined);
});

test('a reader works after a snapshot, a clear, an exchange of groups, and with a new store', () => {
  const sharing = new StoreSharing();
  const groupOf = (bytes: Uint8Array, at: number): number => Number(bytes[at] === 0x62);
  const store = new Store({ sharing, groupOf });
  const reader = readerOf(sharing);
  const key = (text: string): Uint8Array => new TextEncoder().encode(text);
  store.set(key('a1'), valueFor(1, 30), { revision: 1, expiresAtMs: 900 });
  const snapshot = store.snapshot();
  store.exchange([0, 1], (old) => key(`b${new TextDecoder().decode(old.subarray(1))}`));
  assertSame(reader, store, key('a1'), 0);
  assertSame(reader, store, key('b1'), 0);
  store.clear();
  assert.equal(reader.view(key('b1')), undefined);
  const restorer = store.restore();
  for (const chunk of snapshot.chunks()) restorer.write(chunk);
  assert.equal(reader.view(key('a1')), undefined);
  restorer.finish();
  assert.equal((reader.view(key('a1')) as { expiresAtMs: number }).expiresAtMs, 900);
  store.advance(900, 0);
  assert.equal(reader.view(key('a1')), undefined);
  const other = new Store({ sharing, groupOf, eviction: 'fifo' });
  other.set(key('c'), valueFor(2, 3), { revision: 2 });
  assertSame(reader, other, key('c'), 0);
  assert.equal(reader.view(key('a1')), undefined);
});

test('keys with the same hash are distinguished, and numbers that do not fit into the index are left to the store', () => {
  const sharing = new StoreSharing();
  const store = new Store({ sharing });
  const reader = readerOf(sharing);
  // Among 300,000 keys, about ten pairs have the same hash.
  for (let number = 0; number < 300_000; number++) store.set(keyOf(number), valueFor(number, 4), { revision: number });
  for (let number = 0; number < 300_000; number++) assertSame(reader, store, keyOf(number), 0);
  store.set(keyOf(1), valueFor(1, 4), { revision: 2 ** 52 });
  store.set(keyOf(2), valueFor(1, 4), { revision: 300_001, expiresAtMs: 2 ** 52 });
  assert.equal(reader.view(keyOf(1)), 'ask');
  assert.equal(reader.view(keyOf(2)), 'ask');
  store.expire(keyOf(2), { revision: 300_002, expiresAtMs: 2 ** 40 });
  assertSame(reader, store, keyOf(2), 0);
});

test('reads in other threads prevent eviction after the store has noted them', () => {
  const sharing = new StoreSharing();
  const store = new Store({ sharing });
  const reader = readerOf(sharing);
  for (let key = 20; key < 30; key++) store.set(keyOf(key), valueFor(key, 4), { revision: key });
  reader.view(keyOf(22));
  reader.view(keyOf(25));
  reader.view(keyOf(99));
  store.noteReads(reader.takeReads()!);
  assert.equal(reader.takeReads(), undefined);
  const touched = store.takeTouched().map((key) => Buffer.from(key).toString());
  assert.deepEqual(touched.sort(), ['key:22', 'key:25']);
});

test('reads of several keys are valid if they saw one state of the store', () => {
  const sharing = new StoreSharing();
  const store = new Store({ sharing });
  const reader = readerOf(sharing);
  const set = (key: number, revision: number): void => void store.set(keyOf(key), valueFor(revision, 4), { revision });
  for (let key = 0; key < 5_000; key++) set(key, key + 1);
  const readAnd = (change: () => void) =>
    reader.together(() => {
      const first = reader.view(keyOf(1)) as { revision: number };
      const { revision } = first;
      change();
      return [revision, (reader.view(keyOf(2)) as { revision: number } | undefined)?.revision];
    });
  assert.deepEqual(
    readAnd(() => {}),
    { result: [2, 3] },
  );
  assert.equal(
    readAnd(() => set(1, 6_000)),
    undefined,
  );
  assert.equal(
    readAnd(() => store.clear()),
    undefined,
  );
});

test('a reader finds the entries after the store has got another seed', () => {
  const sharing = new StoreSharing();
  const messages: SharingMessage[] = [];
  const store = new Store({ sharing });
  const start = sharing.open({ postMessage: (message) => messages.push(message) });
  const reader = new SharedReader(start, () => messages.shift());
  const key = Uint8Array.of(1);
  store.set(key, key, { revision: 7 });
  for (const seed of [1, 2]) {
    store.reseed(seed);
    assert.equal((reader.view(key) as { revision: number }).revision, 7);
  }
  assert.throws(() => new Store({ sharing, hash: () => 0 }), /hash cannot be combined with sharing/);
});

/** Two threads read the store while it grows, evicts, compacts, expires and is cleared. */
async function readWhileWriting(maxBytes: number, keys: number, writes: number): Promise<readonly ReadReport[]> {
  const sharing = new StoreSharing();
  const store = new Store({ maxBytes, segmentBytes: 65_536, sharing });
  const stop = new Int32Array(new SharedArrayBuffer(4));
  const readers = [0, 1].map(() => {
    const { port1, port2 } = new MessageChannel();
    const workerData = { start: sharing.open(port1), port: port2, keys, stop };
    return new Worker(new URL(import.meta.resolve('./test/read-worker.ts')), { workerData, transferList: [port2] });
  });
  const reports = readers.map(async (reader) => (await once(reader, 'message'))[0] as ReadReport);
  await Promise.all(readers.map((reader) => once(reader, 'online')));
  const random = new SeededRandom(3);
  for (let revision = 1; revision <= writes; revision++) {
    applyToStore(store, randomOperation(random, keys, maxBytes), revision);
    if (revision % 5_000 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  Atomics.store(stop, 0, 1);
  return Promise.all(reports);
}

for (const [name, maxBytes, keys] of [
  ['that evicts', 300_000, 5_000],
  ['that grows', 100_000_000, 50_000],
  ['with few keys', 100_000, 60],
] as const)
  test(`other threads never read a partially written or outdated value from a store ${name}`, async () => {
    const reports = await readWhileWriting(maxBytes, keys, 300_000);
    for (const { hits, faults } of reports) {
      assert.deepEqual(faults, []);
      assert.ok(hits > 1_000, `${hits} values were read`);
    }
  });

test('a reader leaves every collection to the store', () => {
  const sharing = new StoreSharing();
  const store = new Store({ sharing });
  const reader = readerOf(sharing);
  const key = keyOf(1);
  for (const count of [1, 500]) {
    store.edit(key, CollectionType.set, count, (draft) => {
      for (let i = 0; i < count; i++) draft.put(item(valueFor(i, 10)));
      return true;
    });
    assert.equal(reader.view(key), 'ask');
    assert.equal(reader.view(keyOf(2)), undefined);
  }
  store.set(key, valueFor(1, 20), { revision: 1_000 });
  assertSame(reader, store, key, 0);
});
