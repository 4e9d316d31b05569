import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Overflow } from './overflow.ts';

test('the overflow keeps the highest version of a hash, in any order', () => {
  for (const stamps of [
    [5, 9],
    [9, 5],
    [5, 9, 7],
  ]) {
    const overflow = new Overflow();
    for (const stamp of stamps) overflow.add(1, stamp, 3);
    assert.deepEqual(
      [overflow.hasLater(1, 9, 2), overflow.hasLater(1, 9, 3), overflow.hasLater(2, 1, 0)],
      [true, false, false],
    );
  }
});

test('the overflow keeps colliding hashes while it grows', () => {
  const overflow = new Overflow();
  const added = new Map(Array.from({ length: 200 }, (_, i) => [i * 2 ** 32 + 15, i + 1]));
  for (const [hash, stamp] of added) overflow.add(hash, stamp, stamp);
  const visited = new Map<number, number>();
  overflow.forEach((hash, stamp) => void visited.set(hash, stamp));
  for (const [hash, stamp] of added) assert.ok(overflow.hasLater(hash, stamp, stamp - 1));
  assert.deepEqual(visited, added);
});

test('a full overflow rejects further tombstones', () => {
  const overflow = new Overflow();
  let count = 0;
  while (count < 2 ** 20 && overflow.add(count, 1, 0)) count++;
  assert.deepEqual([count, overflow.isFull], [786_432, true]);
});
