import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { type Clock, callAt, inTime, pause } from './clock.ts';

/** A clock whose timers fire when the test calls them. */
function manualTimers(): { readonly timers: Set<() => void>; readonly clock: Pick<Clock, 'after'> } {
  const timers = new Set<() => void>();
  const after: Clock['after'] = (_, run) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  return { timers, clock: { after } };
}

test('a pause ends after its time or with a signal, and leaves no timer or listener', async () => {
  const { timers, clock } = manualTimers();
  const over = pause(clock, 5);
  for (const run of timers) run();
  await over;
  const ending = new AbortController();
  const aborted = pause(clock, 5, undefined, ending.signal);
  assert.equal(timers.size, 1);
  ending.abort();
  await aborted;
  await pause(clock, 5, ending.signal);
  assert.equal(timers.size, 0);
});

test('a promise that takes too long is given up, and others leave no timer', async () => {
  const { timers, clock } = manualTimers();
  const late = (): Error => new Error('late');
  assert.equal(await inTime(clock, 5, Promise.resolve(1), late), 1);
  await assert.rejects(inTime(clock, 5, Promise.reject(new Error('failed')), late), { message: 'failed' });
  assert.equal(timers.size, 0);
  const endless = inTime(clock, 5, new Promise(() => {}), late);
  for (const run of timers) run();
  await assert.rejects(endless, { message: 'late' });
});

test('a timer that was already queued when the promise settled causes no unhandled rejection', async () => {
  const { timers, clock } = manualTimers();
  const result = inTime(clock, 5, Promise.resolve(1), () => new Error('late'));
  const [queued] = timers;
  await result;
  queued!();
  await setImmediate();
  assert.equal(await result, 1);
});

test('a call at a certain time is not late if the process stops before its timer begins', () => {
  let nowMs = 1_000;
  const pausesMs = [30, 20, 0];
  const timers: number[] = [];
  const clock: Pick<Clock, 'after' | 'monotonicMs'> = {
    monotonicMs: () => nowMs,
    after(delayMs) {
      nowMs += pausesMs.shift()!;
      const place = timers.push(nowMs + delayMs) - 1;
      return () => void delete timers[place];
    },
  };
  callAt(clock, 1_100, () => {});
  assert.deepEqual(Object.values(timers), [1_100]);
});
