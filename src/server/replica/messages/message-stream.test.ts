import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { raftStatus } from '../../test/raft-status.ts';
import { MessageStream } from './message-stream.ts';

// The simulation checks the order and the completeness of messages: `sim/nodes/messages.ts`.
test('a new leader whose log has refused its first barrier still delivers the message of its first script', async () => {
  const clock = new HandClock();
  const log = {
    id: 1,
    isLeader: true,
    isSettled: false,
    leaderTerm: 2,
    leader: () => 1,
    settled: () => (log.isSettled ? undefined : Promise.reject(new Error('too many barriers'))),
    status: () => raftStatus({ voters: [1], learners: [2] }),
  };
  const stream = new MessageStream({
    log,
    links: { sendFrame: () => 'sent', sendInOrder: () => 'sent' },
    backlogBytes: 1_048_576,
    requestTimeoutMs: 5_000,
    clock,
  });
  const delivered: number[] = [];
  stream.listener = { ...stream.listener, deliver: (body) => void delivered.push(...body) };
  stream.onLeaderChange();
  await turn();
  log.isSettled = true;
  stream.onReceiptApplied(stream.receipt, 10);
  stream.sendCommitted([Uint8Array.of(7)]);
  // The learner reports no backlog, so the leader begins a new stream after its wait.
  for (let tick = 0; tick < 25; tick++) {
    clock.pass(100);
    await turn();
  }
  assert.deepEqual(delivered, [7]);
});
