import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { HandClock } from '@dcache/testing';
import { checkMs } from './disk-check.js';
import { PauseGuard } from './pause-guard.js';

test('after a long pause, commands wait for the object store, but only for a limited time', async () => {
  const clock = new HandClock();
  const changes: boolean[] = [];
  let answer = (): void => {};
  const guard: PauseGuard = new PauseGuard({
    clock,
    timing: { pollMs: 1_000, takeoverMs: 10_000 },
    isAtRisk: () => true,
    confirm: () => new Promise<void>((resolve) => (answer = resolve)),
    onChange: () => changes.push(guard.isConfirming),
  });
  guard.start(new AbortController().signal);
  clock.pass(60_000);
  clock.pause(2_000);
  assert.equal(changes.length, 0);
  for (const end of [() => answer(), () => clock.pass(checkMs)]) {
    clock.pause(10_000);
    await turn();
    assert.deepEqual(changes, [true]);
    end();
    await turn();
    assert.deepEqual(changes.splice(0), [true, false]);
  }
});
