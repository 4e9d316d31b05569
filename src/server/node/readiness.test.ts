import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '#base';
import type { RaftStatus } from '#raft';
import { turn } from '#testing';
import { raftStatus } from '../test/raft-status.ts';
import { createReadinessCheck, isReady } from './readiness.ts';

const confState = { voters: [1, 2], learners: [3], votersOutgoing: [], learnersNext: [], autoLeave: false };
const yes = (): boolean => true;
const raft = (changes: Partial<RaftStatus>): RaftStatus =>
  raftStatus(confState, { leader: 2, commitIndex: 500, appliedIndex: 500, ...changes });

test('a node is ready when it is a voter with a leader and has applied all entries that it knows to be committed', () => {
  assert.equal(isReady(raft({}), false, false, yes), true);
  for (const changes of [{ id: 9 }, { id: 3 }, { leader: undefined }, { isReadable: false }, { appliedIndex: 499 }])
    assert.equal(isReady(raft(changes), false, false, yes), false, JSON.stringify(changes));
  assert.equal(isReady(undefined, false, false, yes), false);
  assert.equal(isReady(raft({}), true, false, yes), false, 'not while it stops');
});

test('a ready node stays ready with unapplied entries', () => {
  assert.equal(isReady(raft({ commitIndex: 5_000 }), false, true, yes), true);
  assert.equal(isReady(raft({ leader: undefined }), false, true, yes), false);
});

test('a learner is ready when it has caught up, unless it will become a voter', () => {
  assert.equal(
    isReady(raft({ id: 3 }), false, false, () => false),
    true,
  );
  assert.equal(
    isReady(raft({ id: 9 }), false, false, () => false),
    false,
    'no member',
  );
  assert.equal(
    isReady(raft({ id: 3, appliedIndex: 499 }), false, false, () => false),
    false,
  );
  assert.equal(isReady(raft({ id: 3 }), false, true, yes), true, 'a ready node still serves clients when it is needed');
});

test('a follower that has applied all that it has is ready only after a read has succeeded in time', async () => {
  const confState = { voters: [1], learners: [2], votersOutgoing: [] };
  const voter = { name: 'n1', raftId: 1, cluster: 'c', rpcAddr: 'n1:9200', zone: '', mayVote: true };
  const gossip = [{ ...voter, status: 'alive', sinceMs: 0, voterLimit: undefined }] as const;
  let nowMs = 0;
  const log = { isLeader: false, readBarrier: (): Promise<void> => Promise.reject(new Error('timeout')) };
  const replica = {
    log,
    status: () => raftStatus(confState, { id: 2, leader: 1, appliedIndex: 5, commitIndex: 5 }),
    cluster: {
      membership: {
        isNeededAsVoter: false,
        observeVoters: () => ({ selfId: 2, leader: 1, confState, gossip, ensureConnected: () => true }),
      },
    },
  };
  const isReady = createReadinessCheck(replica, () => true, { ...systemClock, monotonicMs: () => nowMs });
  for (const readMs of [60_000, 10, 10]) {
    assert.equal(isReady(), false);
    await turn();
    log.readBarrier = async () => {
      nowMs += readMs;
    };
  }
  assert.equal(isReady(), true);
});
