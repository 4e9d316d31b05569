import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectionCaller } from '#base';
import { HandClock } from '#testing';
import { WaitingCallers } from './waiting-callers.ts';

test('a client that leaves while its write is pending is reported once, however long it has waited', () => {
  const clock = new HandClock();
  const reports: [requestId: number, waitedMs: number][] = [];
  const callers = new WaitingCallers(clock, (...report) => reports.push(report));
  const caller = new ConnectionCaller({ destroyed: false }, clock);
  callers.add(1, caller);
  callers.add(2, caller);
  clock.pass(1_000);
  callers.end(1, /* hasSucceeded */ true);
  caller.end();
  clock.pass(1_000);
  assert.deepEqual(reports, [[2, 1_000]]);
});

test('only a write that succeeds while its client is connected counts as a check of the connection', () => {
  for (const outcome of ['succeeded', 'failed', 'left']) {
    const clock = new HandClock();
    const callers = new WaitingCallers(clock, () => {});
    const caller = new ConnectionCaller({ destroyed: false }, clock);
    callers.add(1, caller);
    clock.pass(1_000);
    if (outcome === 'left') caller.end();
    callers.end(1, /* hasSucceeded */ outcome !== 'failed');
    assert.equal(callers.add(2, caller), outcome === 'succeeded' ? 0 : 1_000, outcome);
  }
});
