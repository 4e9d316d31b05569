import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { Breaker } from './breaker.ts';

const cause = new Error('the connection was lost');

test('failures of calls that began before the breaker opened do not extend the pause', () => {
  const clock = new HandClock();
  const told: string[] = [];
  const breaker = new Breaker({ clock, onOpen: () => told.push('down'), onClose: () => told.push('back') });
  const calls = Array.from({ length: 100 }, () => breaker.tryAdmit()!);
  for (const as of calls) breaker.recordFailure(cause, as);
  assert.equal(breaker.waitMs, 500);
  assert.equal(breaker.tryAdmit(), undefined);
  clock.pass(500);
  assert.equal(breaker.tryAdmit(), 'trial');
  assert.equal(breaker.tryAdmit(), undefined, 'one at a time');
  breaker.recordFailure(cause, 'call');
  assert.equal(breaker.tryAdmit(), undefined, 'the trial is still under way');
  breaker.recordFailure(cause, 'trial');
  assert.equal(breaker.waitMs, 1_000);
  clock.pass(1_000);
  assert.equal(breaker.tryAdmit(), 'trial');
  breaker.recordSuccess();
  assert.equal(breaker.tryAdmit(), 'call');
  assert.deepEqual(told, ['down', 'back']);
});
