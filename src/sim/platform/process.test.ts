import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { Scheduler } from '../scheduler.ts';
import { VirtualProcess } from './process.ts';

test('a pause lasts its whole time, also if an earlier one was cut short', () => {
  const scheduler = new Scheduler(new SeededRandom(1));
  const process = new VirtualProcess(scheduler, 1, 0);
  process.pause(100);
  process.resume();
  process.pause(1_000);
  while (process.isPaused && scheduler.step(Number.POSITIVE_INFINITY));
  assert.deepEqual([process.isPaused, scheduler.nowMs], [false, 1_000]);
});

test('a timer advances the clock, even if its delay is a rounding error', () => {
  const scheduler = new Scheduler(new SeededRandom(1));
  const { clock } = new VirtualProcess(scheduler, 1, 0);
  scheduler.run(100_000);
  let firedAtMs = 0;
  clock.after(2e-12, () => (firedAtMs = clock.monotonicMs()));
  scheduler.run(100_001);
  assert.ok(firedAtMs > 100_000);
});
