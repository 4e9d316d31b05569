import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PacedQueue } from './paced-queue.ts';

const turn = () => new Promise(setImmediate);

test('items beyond the limit of a turn wait in their order, unless they need too much memory', async () => {
  const handled: number[] = [];
  const queue = new PacedQueue<number>((item) => handled.push(item), 3, 70);
  for (let item = 0; item < 8; item++) queue.add(item, 10);
  assert.equal(handled.length, 3);
  await turn();
  queue.add(8, 10);
  assert.equal(handled.length, 6);
  queue.add(9, 60);
  assert.equal(handled.length, 8);
  await turn();
  queue.add(10, 10);
  assert.deepEqual(handled, [...Array(11).keys()]);
});
