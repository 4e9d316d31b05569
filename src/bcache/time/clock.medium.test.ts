import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '#base';
import { createCachedClock } from './clock.ts';

/** Simulates the fake timers of a test library: time and timers advance only when the test says so. */
function withFakeTime(run: (pass: (ms: number) => void) => void): void {
  const real = { performance: globalThis.performance, setTimeout: globalThis.setTimeout };
  let nowMs = 0;
  const timer = { unref: () => timer };
  Object.assign(globalThis, { performance: { now: () => nowMs }, setTimeout: () => timer });
  try {
    run((ms) => {
      nowMs += ms;
    });
  } finally {
    Object.assign(globalThis, real);
  }
}

test('reads use fake time while a test has installed it, and the real time after that', () => {
  const { now, set } = createCachedClock(systemClock);
  for (let round = 0; round < 3; round++) {
    withFakeTime((pass) => {
      set(systemClock.monotonicMs());
      for (let i = 1; i < 40; i++) {
        pass(1_000);
        assert.equal(now(), i * 1_000);
      }
    });
    const pollIntervalMs = performance.now();
    assert.ok(now() >= pollIntervalMs);
  }
});
