import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause, realClock, startSystemTimer } from './clock.ts';
import { realTimers } from './real-timers.ts';

const options = { timeout: 60_000 };

test('a timer follows fake timers, and fires only once', options, async (t) => {
  t.mock.timers.enable();
  let count = 0;
  startSystemTimer(1, () => count++, /* keepsProcessAlive */ false);
  t.mock.timers.tick(1);
  assert.equal(count, 1);
  t.mock.timers.reset();
  await new Promise((resolve) => setTimeout(resolve, 30));
  assert.equal(count, 1);
});

test('a timer still fires after a test has removed its fake timers', options, async (t) => {
  t.mock.timers.enable();
  const { promise, cancel } = startTimer();
  t.after(cancel);
  t.mock.timers.reset();
  await promise;
});

test('the real timers fire while fake ones are installed', options, async (t) => {
  const keepAlive = setInterval(() => {}, 1_000);
  t.after(() => realTimers.clearInterval(keepAlive));
  t.mock.timers.enable();
  await new Promise((resolve) => realTimers.setImmediate(resolve));
  await pause(realClock, 1);
});

function startTimer(): { readonly promise: Promise<void>; readonly cancel: () => void } {
  let cancel!: () => void;
  const promise = new Promise<void>((resolve) => {
    cancel = startSystemTimer(1, resolve, /* keepsProcessAlive */ true);
  });
  return { promise, cancel };
}
