import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { ServingMonitor } from './serving-monitor.ts';

test('a request stops waiting for a leader when the backup makes the node unavailable', async () => {
  const clock = new HandClock();
  const serving = new ServingMonitor({ clock, hasLeader: () => false });
  const wait = serving.createRequestWait({ clock, requestTimeoutMs: 5_000 });
  let message = 'waiting';
  wait.beforeRetry(wait.deadlineOf({}, clock.monotonicMs())).catch((error: Error) => {
    message = error.message;
  });
  serving.setAvailability({ kind: 'electing' });
  await turn();
  assert.equal(message, 'waiting');
  serving.setAvailability({ kind: 'unavailable', reason: 'the cluster is failing over' });
  await turn();
  assert.equal(message, 'the cluster is failing over; nothing was done');
});
