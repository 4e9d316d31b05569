import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Announcement, encodeTags, type PoolMember } from '../../cluster/gossip/announcement.ts';
import { raftStatus } from '../../test/raft-status.ts';
import { unknownSuccessor } from '../lease/possible-successors.ts';
import { checkFollowers, leaderReportOf } from './followers.ts';

const healthy = { status: 'alive' as PoolMember['status'], isInGossip: true, isActive: true, isConnected: true };

/** Node 1 of two. The arguments describe node 2, which has a backup by default. */
function contextOf(facts: Partial<typeof healthy>, announcement: Partial<Announcement> = {}) {
  const { status, isInGossip, isActive, isConnected } = { ...healthy, ...facts };
  const tags = new Map(Object.entries(encodeTags({ raftId: 2, hasWitness: true, ...announcement })));
  const members = () => (isInGossip ? [{ name: 'n2', address: 'n2', port: 1, status, tags }] : []);
  const own = { id: 1, isLearner: false, matchIndex: 0, state: 'replicate', hasRoom: true, isActive: true } as const;
  const raft = raftStatus({ voters: [1, 2] }, { progress: [own, { ...own, id: 2, isActive }] });
  const log = { id: 1, leader: () => 2, status: () => raft };
  return {
    replica: {
      log,
      nameOf: () => 'n2',
      links: { ensureConnected: () => isConnected },
      ensureLeaderConnected: () => isConnected,
    },
    localNode: {
      openLog: { cluster: 'c' },
      membersOf: members,
      serf: { members, localMember: () => ({ tags: new Map() }) },
    },
  };
}

test('a member is accounted for while it answers, and after it has left', () => {
  const follower = { id: 2, address: 'n2:1', isAccountedFor: true, mayFailOver: true };
  assert.deepEqual(checkFollowers(contextOf({})), [follower]);
  for (const fault of [{ isActive: false, status: 'failed' }, { isConnected: false }] as const)
    assert.deepEqual(checkFollowers(contextOf(fault)), [{ ...follower, isAccountedFor: false }]);
  const left = { ...follower, address: undefined, mayFailOver: false };
  assert.deepEqual(checkFollowers(contextOf({ isActive: false, status: 'left' })), [left]);
});

test('a member may fail over unless its tags rule that out', () => {
  assert.equal(checkFollowers(contextOf({}, { disk: 'volume' }))[0]!.mayFailOver, false);
  assert.equal(checkFollowers(contextOf({}, { hasWitness: false }))[0]!.mayFailOver, false);
  assert.equal(checkFollowers(contextOf({ isInGossip: false }))[0]!.mayFailOver, true);
});

test('a follower copies the missing members from a leader that it reaches, except itself', () => {
  assert.deepEqual(leaderReportOf(contextOf({}, { missing: [1, 3] })), { missing: [3], alive: [2] });
  assert.equal(leaderReportOf(contextOf({ isConnected: false })), undefined);
  for (const storeAccess of ['confirming', 'expired'] as const)
    assert.deepEqual(leaderReportOf(contextOf({}, { storeAccess }))?.missing, [unknownSuccessor]);
});

test('a follower remembers only the members that may fail over', () => {
  for (const announcement of [{ hasWitness: false }, { disk: 'volume' }] as const)
    assert.deepEqual(leaderReportOf(contextOf({}, announcement))?.alive, []);
});
