import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@dcache/base';
import { RecentStrings } from './recent-strings.js';

const bytes = new Uint8Array(128);
const words = new Int32Array(bytes.buffer);

test('a string that is repeated gets the same array', () => {
  const strings = new RecentStrings();
  bytes.fill(7);
  const [, second, third] = [0, 8, 16].map((start) => strings.take(bytes, words, start, 5, 1234));
  assert.equal(third, second);
});

test('each array has the bytes of its string and keeps them, even if all hashes are equal', () => {
  const strings = new RecentStrings();
  const random = new SeededRandom(1);
  const taken: [Uint8Array, Uint8Array][] = [];
  let length = 0;
  for (let count = 0; count < 20_000; count++) {
    // Often the next string differs in one byte, or only the bytes behind it differ.
    if (random.below(8) === 0) length = random.below(70);
    if (random.below(3) === 0) bytes[8 + random.below(length + 4)] = random.below(256);
    taken.push([strings.take(bytes, words, 8, length, -5), bytes.slice(8, 8 + length)]);
  }
  for (const [array, expected] of taken) assert.deepEqual(array, expected);
});
