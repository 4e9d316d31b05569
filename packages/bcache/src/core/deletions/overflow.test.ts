import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Overflow } from './overflow.js';

test('the overflow keeps the highest stamp of a hash, in any order', () => {
  for (const stamps of [
    [5, 9],
    [9, 5],
    [5, 9, 7],
  ]) {
    const overflow = new Overflow();
    for (const stamp of stamps) overflow.add(1, stamp);
    assert.deepEqual([overflow.stampOf(1), overflow.stampOf(2)], [9, 0]);
  }
});

test('the overflow keeps colliding hashes while it grows', () => {
  const overflow = new Overflow();
  const added = new Map(Array.from({ length: 200 }, (_, i) => [i * 2 ** 32 + 15, i + 1]));
  for (const [hash, stamp] of added) overflow.add(hash, stamp);
  const visited = new Map<number, number>();
  overflow.forEach((hash) => void visited.set(hash, overflow.stampOf(hash)));
  assert.deepEqual(visited, added);
});

test('a full overflow rejects further tombstones', () => {
  const overflow = new Overflow();
  let count = 0;
  while (count < 2 ** 20 && overflow.add(count, 1)) count++;
  assert.deepEqual([count, overflow.isFull], [786_432, true]);
});
