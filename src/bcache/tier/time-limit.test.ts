import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { TimeLimit } from './time-limit.ts';

test('a call ends after the limit, whenever it has begun, unless it has ended before', () => {
  const clock = new HandClock();
  const limit = new TimeLimit(100, clock);
  const over: string[] = [];
  limit.begin(() => over.push('a'));
  const endB = limit.begin(() => over.push('b'));
  clock.pass(60);
  const endC = limit.begin(() => over.push('c'));
  assert.equal(endB(), true);
  clock.pass(40);
  assert.deepEqual(over, ['a']);
  clock.pass(59);
  assert.deepEqual(over, ['a']);
  clock.pass(1);
  assert.deepEqual([over, endC()], [['a', 'c'], false]);
  clock.pass(1_000);
  limit.begin(() => over.push('d'));
  clock.pass(100);
  assert.deepEqual(over, ['a', 'c', 'd']);
});

test('if fake timers remove the timer, later calls still end', () => {
  const clock = new HandClock();
  let areLost = true;
  const after: HandClock['after'] = (ms, run) => (areLost ? () => {} : clock.after(ms, run));
  const { wallMs, monotonicMs, every } = clock;
  const limit = new TimeLimit(100, {
    after,
    every: every.bind(clock),
    wallMs: wallMs.bind(clock),
    monotonicMs: monotonicMs.bind(clock),
  });
  const over: string[] = [];
  limit.begin(() => over.push('a'));
  areLost = false;
  clock.pass(100);
  limit.begin(() => over.push('b'));
  clock.pass(100);
  assert.deepEqual(over, ['a', 'b']);
});
