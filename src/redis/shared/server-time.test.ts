import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServerTime } from './server-time.ts';

const startMs = 1_700_000_000_000;

test('the time has the microseconds of the wall clock, although that clock has whole milliseconds', () => {
  let passedMs = 0;
  const time = new ServerTime({ monotonicMs: () => passedMs, wallMs: () => startMs + Math.floor(passedMs + 0.5) });
  for (; passedMs < 3; passedMs += 0.125) time.nextUs(startMs);
  passedMs = 3.25;
  assert.equal(time.nextUs(startMs + 3), 1_000 * startMs + 3_750);
});

test('each time is higher than the one before, and follows log time if the wall clock is wrong', () => {
  const time = new ServerTime({ monotonicMs: () => 0, wallMs: () => startMs + 60_000 });
  assert.deepEqual(
    [0, 0, 2, 1].map((ms) => time.nextUs(startMs + ms) - 1_000 * startMs),
    [0, 1, 2_000, 2_001],
  );
});
