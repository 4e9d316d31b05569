import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Timers } from './timers.ts';

test('calls run in the order of their time, then of scheduling, and not after they were cancelled', () => {
  const timers = new Timers();
  const ran: string[] = [];
  const at = (atMs: number, name: string) => timers.at(atMs, () => void ran.push(name));
  at(20, 'c');
  at(10, 'a');
  const cancelled = at(10, 'never');
  at(10, 'b');
  at(30, 'd');
  timers.cancel(cancelled);
  timers.run(20);
  assert.deepEqual(ran, ['a', 'b', 'c']);
  assert.equal(timers.nextDueAtMs, 30);
});

test('a cancelled call does not wake the process', () => {
  const timers = new Timers();
  const [first, second] = [10, 20].map((atMs) => timers.at(atMs, () => {}));
  timers.at(30, () => {});
  timers.cancel(second);
  assert.equal(timers.nextDueAtMs, 10);
  timers.cancel(first);
  assert.equal(timers.nextDueAtMs, 30);
  const last = timers.at(40, () => {});
  timers.cancel(last);
  timers.run(30);
  assert.equal(timers.nextDueAtMs, Number.POSITIVE_INFINITY);
  assert.equal(timers.size, 0);
});
