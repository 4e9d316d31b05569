import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Copies, setBytes } from './copies.ts';

test('copies of any size are correct, and later copies do not change them', () => {
  const source = Uint8Array.from({ length: 100_000 }, (_, i) => i * 31);
  const copies = new Copies();
  const taken: { copy: Uint8Array; start: number; end: number }[] = [];
  for (const length of [0, 1, 47, 48, 49, 1_000, 8_191, 8_192, 8_193, 65_536, 65_537])
    for (let start = 0; start < 20; start++)
      taken.push({ copy: copies.take(source, start, start + length), start, end: start + length });
  const before = source.slice();
  source.fill(0);
  for (const { copy, start, end } of taken) assert.deepEqual(copy, before.subarray(start, end));
});

test('setBytes has the same result as set, also for shared memory and overlapping arrays', () => {
  const source = Uint8Array.from({ length: 30_000 }, (_, i) => i % 251);
  for (const Memory of [ArrayBuffer, SharedArrayBuffer])
    for (const length of [0, 8_191, 8_192, 20_001]) {
      const target = new Uint8Array<ArrayBufferLike>(new Memory(30_003), 3);
      const expected = new Uint8Array(target.length);
      const part = source.subarray(1, 1 + length);
      setBytes(target, 5, part);
      expected.set(part, 5);
      setBytes(target, 7, target.subarray(0, length));
      expected.copyWithin(7, 0, length);
      assert.equal(Buffer.compare(target, expected), 0, `${length} bytes`);
      assert.throws(() => setBytes(target, target.length - length + 1, part), RangeError);
    }
});
