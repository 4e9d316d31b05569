import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { LogTime } from './log-time.ts';
import { suspendAwareClock } from './waking-clock.ts';

function machine() {
  const clock = new HandClock();
  const state = { suspendedMs: 0, readings: 0 };
  const uptimeMs = (): number => {
    state.readings++;
    return clock.monotonicMs() + state.suspendedMs;
  };
  return { clock, state, time: new LogTime(suspendAwareClock(clock, uptimeMs)) };
}

test('log time includes a suspension at once, and then runs at the speed of real time', () => {
  const { clock, state, time } = machine();
  const first = time.stamp();
  clock.wallAheadMs += 3_600_000;
  state.suspendedMs += 3_600_008;
  assert.equal(time.stamp(), first + 3_600_000);
  clock.pass(10_000);
  assert.equal(time.stamp(), first + 3_610_000);
  assert.equal(state.readings, 2);
});

test('a wall clock that is set is no suspension', () => {
  const { clock, time } = machine();
  const first = time.stamp();
  clock.wallAheadMs += 3_600_000;
  clock.pass(10);
  assert.equal(time.stamp(), first + 20);
});
