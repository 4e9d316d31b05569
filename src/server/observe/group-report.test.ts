import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn } from '#testing';
import { createReadinessCheck } from './group-report.ts';

test('a follower that has applied all that it has is ready only after a read has succeeded in time', async () => {
  const confState = { voters: [1], learners: [2], votersOutgoing: [] };
  const gossip = [{ raftId: 1, status: 'alive' }];
  let nowMs = 0;
  const log = { isLeader: false, readBarrier: (): Promise<unknown> => Promise.reject(new Error('timeout')) };
  const group = {
    log,
    status: () => ({ id: 2, leader: 1, isReadable: true, appliedIndex: 5, commitIndex: 5, confState }),
    membership: { observeVoters: () => ({ selfId: 2, leader: 1, confState, gossip, ensureConnected: () => true }) },
  };
  const isReady = createReadinessCheck(group as never, () => true, { monotonicMs: () => nowMs } as never);
  for (const readMs of [60_000, 10, 10]) {
    assert.equal(isReady(), false);
    await turn();
    log.readBarrier = async () => {
      nowMs += readMs;
    };
  }
  assert.equal(isReady(), true);
});
