import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@dcache/base';
import { Scheduler } from '../scheduler.js';
import { VirtualProcess } from './process.js';

test('a pause lasts its whole time, also if an earlier one was cut short', () => {
  const scheduler = new Scheduler(new SeededRandom(1));
  const process = new VirtualProcess(scheduler, 1, 0);
  process.pause(100);
  process.resume();
  process.pause(1_000);
  while (process.isPaused && scheduler.step(Number.POSITIVE_INFINITY));
  assert.deepEqual([process.isPaused, scheduler.nowMs], [false, 1_000]);
});
