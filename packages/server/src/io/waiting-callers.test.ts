import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectionCaller } from '@dcache/base';
import { HandClock } from '@dcache/testing';
import { WaitingCallers } from './waiting-callers.js';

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
