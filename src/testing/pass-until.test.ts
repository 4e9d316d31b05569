import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from './hand-clock.ts';
import { passUntil } from './pass-until.ts';

test('passUntil stops at the first step after which the condition holds', async () => {
  const clock = new HandClock(0);
  let isDone = false;
  clock.after(250, () => setImmediate(() => (isDone = true)));
  await passUntil(clock, 'the timer has run', () => isDone);
  assert.equal(clock.monotonicMs(), 300);
});

test('passUntil rejects when its virtual time is over', async () => {
  const clock = new HandClock(0);
  await assert.rejects(
    passUntil(clock, 'never', () => false, { limitMs: 500 }),
    /500 ms of virtual time: never/,
  );
  assert.equal(clock.monotonicMs(), 500);
});
