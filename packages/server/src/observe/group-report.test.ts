import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn } from '@dcache/testing';
import { faultToleranceOf, readinessOf } from './group-report.js';

test('a follower that has applied all that it has is ready only after a read has succeeded in time', async () => {
  const confState = { voters: [1], learners: [2], votersOutgoing: [] };
  const gossip = [{ raftId: 1, status: 'alive' }];
  let nowMs = 0;
  const log = { isLeader: false, readBarrier: (): Promise<unknown> => Promise.reject(new Error('timeout')) };
  const group = {
    log,
    status: () => ({ id: 2, leader: 1, isReadable: true, appliedIndex: 5, commitIndex: 5, confState }),
    membership: { standing: { selfId: 2, leader: 1, confState, gossip, isConnected: () => true } },
  };
  const isReady = readinessOf(group as never, () => true, { monotonicMs: () => nowMs } as never);
  for (const readMs of [60_000, 10, 10]) {
    assert.equal(isReady(), false);
    await turn();
    log.readBarrier = async () => {
      nowMs += readMs;
    };
  }
  assert.equal(isReady(), true);
});

test('a voter that has failed, has no connection to the leader or has a full disk adds no fault tolerance', () => {
  const tolerated = ({ role = 'leader', status = 'alive', isConnected = true, hasRoom = true, isDiskFull = false }) => {
    const gossip = [2, 3].map((raftId) => ({ raftId, status: raftId === 3 ? status : 'alive' }));
    const standing = { gossip, isConnected: ({ raftId }: { raftId: number }) => raftId === 2 || isConnected };
    const group = { membership: { standing }, lostNodes: { list: () => [] } };
    const confState = { voters: [1, 2, 3], votersOutgoing: [] };
    const raft = { id: 1, role, confState, progress: [{ id: 3, hasRoom }], isDiskFull };
    return faultToleranceOf(group as never, raft as never, false)?.toleratedFailures;
  };
  assert.equal(tolerated({}), 1);
  assert.equal(tolerated({ role: 'follower', isConnected: false }), 1, 'followers need no connection to each other');
  for (const facts of [{ status: 'failed' }, { isConnected: false }, { hasRoom: false }, { isDiskFull: true }])
    assert.equal(tolerated(facts), 0, JSON.stringify(facts));
});
