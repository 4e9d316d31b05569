import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServingMonitor } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import { RequestWait } from './request-wait.ts';

test('a request stops waiting for a leader when the backup makes the node unavailable', async () => {
  const clock = new HandClock();
  const serving = new ServingMonitor({ clock, hasLeader: () => false });
  const wait = new RequestWait({ serving, clock, requestTimeoutMs: 5_000 });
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
