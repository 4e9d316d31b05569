import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { MemoryWatch } from './memory-watch.ts';

test('a cache is full from its first rejected write until it has space again', () => {
  const clock = new HandClock();
  const watch = new MemoryWatch(clock);
  const isFull = (keptBytes: number, refusals: number) => watch.checkFull({ keptBytes, maxBytes: 100, refusals });
  assert.deepEqual([isFull(99, 0), isFull(99, 1)], [false, true]);
  clock.pass(3_600_000);
  assert.deepEqual([isFull(99, 1), isFull(90, 1), isFull(99, 1)], [true, false, false]);
  assert.deepEqual([isFull(99, 2), isFull(0, 2)], [true, false]);
  assert.equal(isFull(70, 3), true, 'a large value was rejected');
  clock.pass(60_000);
  assert.equal(isFull(70, 3), false);
});
