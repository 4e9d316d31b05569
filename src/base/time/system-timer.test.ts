import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { startSystemTimer, systemClock } from './clock.ts';
import { realTimers } from './real-timers.ts';

/** Installs fake timers. The returned function runs the real timers that watch for their removal. */
function installFakeTimers(t: TestContext): () => void {
  const checks = new Map<object, () => void>();
  t.mock.method(realTimers, 'setInterval', (check: () => void) => {
    const timer = { unref() {} };
    checks.set(timer, check);
    return timer;
  });
  t.mock.method(realTimers, 'clearInterval', (timer: object) => checks.delete(timer));
  t.mock.timers.enable();
  return () => {
    for (const check of [...checks.values()]) check();
  };
}

test('a timer fires once, with the fake timers or after their removal, unless it is cancelled', (t) => {
  const check = installFakeTimers(t);
  const fired: string[] = [];
  const start = (name: string, delayMs: number) =>
    startSystemTimer(delayMs, () => fired.push(name), /* keepsProcessAlive */ false);
  start('early', 10);
  start('late', 20);
  start('cancelled', 10)();
  t.mock.timers.tick(10);
  check();
  assert.deepEqual(fired, ['early']);
  t.mock.timers.reset();
  check();
  check();
  assert.deepEqual(fired, ['early', 'late']);
});

test('a periodic timer follows fake timers until it is cancelled', (t) => {
  installFakeTimers(t);
  let count = 0;
  const cancel = systemClock.every(10, () => count++);
  for (let i = 0; i < 3; i++) t.mock.timers.tick(10);
  cancel();
  t.mock.timers.tick(10);
  assert.equal(count, 3);
});
