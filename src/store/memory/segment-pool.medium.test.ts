import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, utf8 } from '#base';
import { Store } from '../store.ts';
import { SegmentPool } from './segment-pool.ts';

const mebibyte = 2 ** 20;

test('scattered segments move together, and keep their content', () => {
  const pool = new SegmentPool(mebibyte, 4 * mebibyte);
  const segments = new Map<number, Uint8Array>();
  const owner = { canMove: false, onMoved: (segment: number, bytes: Uint8Array) => void segments.set(segment, bytes) };
  const buffers = (): number => new Set([...segments.values()].map(({ buffer }) => buffer)).size;
  for (let i = 0; i < 72; i++) segments.set(i, pool.allocate(owner, i).fill(i));
  for (const [i, bytes] of segments) if ((i < 8 || i % 4 !== 0) && segments.delete(i)) pool.free(bytes);
  pool.compact(100);
  assert.equal(buffers(), 16, 'not while a view is open');
  owner.canMove = true;
  pool.compact(100);
  assert.ok(buffers() <= 5 && pool.freeBytes <= 4 * mebibyte, `${buffers()} slabs, ${pool.freeBytes} bytes free`);
  for (const [i, bytes] of segments) assert.deepEqual([bytes[0], bytes.at(-1)], [i, i]);
});

test('a large store returns its slabs after deletions, while a snapshot and its entries stay the same', () => {
  const store = new Store();
  const value = (i: number): Uint8Array => new Uint8Array(20_000).fill(i);
  const count = 6_000;
  for (let i = 0; i < count; i++)
    if (i % 2 === 0) store.set(utf8(`${i}`), value(i), { revision: 1 });
    else store.edit(utf8(`${i}`), CollectionType.hash, 1, (draft) => draft.put(item(utf8('f'), value(i))));
  const [hash, snapshot] = [store.stateHash(), store.snapshot()];
  for (let i = 0; i < count; i++) if (i % 200 >= 30) store.delete(utf8(`${i}`));
  for (let i = 0; i < 1_000; i++) store.set(utf8(`new ${i}`), value(255), { revision: 2 });
  for (let i = 0; i < 50; i++) store.tidy();
  const copy = new Store();
  const restorer = copy.restore();
  for (const chunk of snapshot.chunks()) restorer.write(chunk);
  restorer.finish();
  snapshot.close();
  assert.equal(copy.stateHash(), hash);
  const after = store.stateHash();
  for (let i = 0; i < 500; i++) store.tidy();
  assert.equal(store.stateHash(), after);
  const { allocatedBytes, liveBytes } = store.stats();
  assert.ok(allocatedBytes < 1.2 * liveBytes + 40 * mebibyte, `${allocatedBytes} bytes for ${liveBytes}`);
  for (let i = 0; i < count; i++) {
    const entry = store.get(utf8(`${i}`));
    assert.deepEqual(entry?.collection?.at(0)?.value ?? entry?.value, i % 200 < 30 ? value(i) : undefined);
  }
});

test('the buffer of a large value is freed without a garbage collection, unless a snapshot reads it', () => {
  const store = new Store();
  const [key, value] = [utf8('large'), new Uint8Array(mebibyte).fill(7)];
  store.set(key, value, { revision: 1 });
  const frozen = store.freeze();
  store.set(key, value, { revision: 2 });
  const { buffer } = store.view(key)!.bytes;
  store.delete(key);
  // The first call keeps it for further writes.
  store.tidy();
  store.tidy();
  assert.equal(buffer.byteLength, 0);
  assert.equal(Buffer.compare([...frozen][0]!.value, value), 0);
  frozen.close();
});
