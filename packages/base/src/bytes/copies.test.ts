import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Copies } from './copies.js';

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
