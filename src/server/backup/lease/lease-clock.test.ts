import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LeaseClock } from './lease-clock.ts';

function setUp() {
  const now = { monotonicMs: 0, wallMs: 1e12 };
  const time = new LeaseClock({ monotonicMs: () => now.monotonicMs, wallMs: () => now.wallMs }, 100);
  const tickAfter = (monotonicMs: number, wallMs = monotonicMs): number[] => {
    now.monotonicMs += monotonicMs;
    now.wallMs += wallMs;
    time.tick();
    return [time.nowMs(), time.steadyMs];
  };
  return tickAfter;
}

test('the steady time stands still during a pause, and catches up at twice the speed', () => {
  const tickAfter = setUp();
  assert.deepEqual(tickAfter(100), [100, 100]);
  assert.deepEqual(tickAfter(300), [400, 100]);
  assert.deepEqual(
    [100, 100, 100, 100].map((ms) => tickAfter(ms)[1]),
    [300, 500, 700, 800],
  );
});

test('a throttled process gains no steady time', () => {
  const tickAfter = setUp();
  for (let count = 1; count <= 10; count++) assert.deepEqual(tickAfter(250), [250 * count, 0]);
});

test('a suspension counts, although the monotonic clock has stopped', () => {
  assert.deepEqual(setUp()(100, 60_100), [60_100, 0]);
});

test('drift and a wall clock that is set back change nothing, and hide no later suspension', () => {
  const tickAfter = setUp();
  assert.deepEqual(tickAfter(100, 140), [100, 100]);
  assert.deepEqual(tickAfter(100, -60_000), [200, 200]);
  assert.deepEqual(tickAfter(0, 5_000), [5_200, 200]);
});
