import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GossipMember, MembershipView } from './membership-view.ts';
import { nextChange } from './reconcile.ts';

const member = (raftId: number, status: GossipMember['status'] = 'alive', name = `n${raftId}`): GossipMember => ({
  name,
  status,
  sinceMs: 0,
  raftId,
  cluster: 'c',
  rpcAddr: `127.0.0.1:${raftId}`,
  zone: '',
  mayVote: true,
  voterLimit: 5,
});

function view(change: Partial<MembershipView> & { voters?: number[]; learners?: number[] }): MembershipView {
  return {
    selfId: 1,
    cluster: 'c',
    confState: {
      voters: change.voters ?? [1],
      learners: change.learners ?? [],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    },
    forsaken: new Set(),
    identityOf: (id) =>
      [...(change.voters ?? [1]), ...(change.learners ?? [])].includes(id)
        ? { name: `n${id}`, rpcAddr: `127.0.0.1:${id}` }
        : undefined,
    gossip: [member(1)],
    authenticated: new Set(change.gossip),
    relocated: change.authenticated ?? new Set(change.gossip),
    caughtUp: new Set(),
    active: new Set(change.voters ?? []),
    // By default, an inactive member has been silent for some time.
    silent: new Set(change.active ? (change.voters ?? []).filter((id) => !change.active!.has(id)) : []),
    unfit: new Set(),
    unchangedMs: 60_000,
    leaving: new Set(),
    confirmed: new Set([1, 2, 3, 4, 5, 6, 7]),
    isDurable: false,
    hasStopped: () => false,
    voterLimit: 5,
    nowMs: 1000,
    missingSinceMs: () => 0,
    removeFailedAfterMs: 500,
    ...change,
  };
}

test('a new node first becomes a learner, and a voter when it has caught up', () => {
  const gossip = [member(1), member(2)];
  assert.deepEqual(nextChange(view({ gossip })), {
    type: 'add-learner',
    id: 2,
    identity: { name: 'n2', rpcAddr: '127.0.0.1:2' },
  });
  assert.equal(nextChange(view({ gossip, learners: [2] })), undefined);
  assert.deepEqual(nextChange(view({ gossip, learners: [2], caughtUp: new Set([2]) })), { type: 'promote', id: 2 });
});

test('a node that has not proved its identity is neither added nor moved', () => {
  const gossip = [member(1), member(2), member(3)];
  const change = nextChange(view({ gossip, authenticated: new Set([gossip[2]!]) }));
  assert.equal(change?.type === 'add-learner' && change.id, 3, 'the one that has is not kept waiting');
  const elsewhere = [member(1), { ...member(2), rpcAddr: '127.0.0.1:99' }];
  assert.equal(nextChange(view({ voters: [1, 2], gossip: elsewhere, authenticated: new Set() })), undefined);
  assert.equal(nextChange(view({ voters: [1, 2], gossip: elsewhere, relocated: new Set() })), undefined, 'not there');
});

test("a claim to a member's Raft id under another name has no effect on the member", () => {
  const voters = [1, 2, 3];
  const active = new Set([1, 3]);
  const own = [member(1), member(2), member(3)];
  for (const id of voters)
    for (const claim of [
      { ...member(id, 'alive', 'evil'), rpcAddr: '66.6.6.6:9200' },
      member(id, 'left', 'evil'),
      member(id, 'failed', 'evil'),
    ])
      for (const gossip of [
        [claim, ...own],
        [...own, claim],
      ])
        assert.equal(nextChange(view({ voters, active, gossip, authenticated: new Set(gossip) })), undefined);
  const learner = { voters: [1], learners: [2], caughtUp: new Set([2]), active: new Set([1, 2]) };
  assert.equal(nextChange(view({ ...learner, gossip: [member(1), member(2, 'alive', 'evil')] })), undefined);
});

test('a node with the name of a member replaces it only after it has proved this name', () => {
  const gossip = [member(1), member(9, 'alive', 'n2'), member(3)];
  const claimed = { voters: [1, 2, 3], gossip, active: new Set([1, 2, 3]), nowMs: 1 };
  assert.equal(nextChange(view({ ...claimed, authenticated: new Set([gossip[2]!]) })), undefined);
  assert.equal(nextChange(view(claimed))?.type, 'remove');
});

test('a silent member is removed when its name is alive in another cluster, because clients would be sent there', () => {
  const gossip = [member(1), { ...member(9, 'alive', 'n2'), cluster: 'other' }, member(3)];
  const silent = {
    voters: [1, 2, 3],
    gossip,
    active: new Set([1, 3]),
    nowMs: 1,
    authenticated: new Set<GossipMember>(),
  };
  assert.deepEqual(nextChange(view(silent)), { type: 'remove', id: 2, why: 'it was restarted without its data' });
  assert.equal(nextChange(view({ ...silent, active: new Set([1, 2, 3]) })), undefined, 'it answers');
  assert.equal(nextChange(view({ ...silent, active: new Set([1]) })), undefined, 'too few are left');
});

test('a member without a response since the last quorum check does not count as silent, whatever gossip reports', () => {
  const voters = [1, 2, 3];
  const just = {
    voters,
    active: new Set([1, 3]),
    silent: new Set<number>(),
    authenticated: new Set<GossipMember>(),
    nowMs: 9_999,
  };
  for (const claim of [[member(2, 'left')], [member(2, 'failed')], [member(9, 'alive', 'n2')], []])
    assert.equal(nextChange(view({ ...just, gossip: [member(1), ...claim, member(3)] })), undefined);
});

test('a node of another cluster, or without a cluster, is not added', () => {
  assert.equal(nextChange(view({ gossip: [member(1), { ...member(2), cluster: 'other' }] })), undefined);
  assert.equal(nextChange(view({ gossip: [member(1), { ...member(2), cluster: '' }] })), undefined);
});

test('a member that left is removed when it is silent; a failed one after the grace time, unless it still answers', () => {
  const voters = [1, 2, 3];
  const left = { voters, gossip: [member(1), member(2, 'left'), member(3)], active: new Set([1, 3]) };
  assert.deepEqual(nextChange(view(left)), { type: 'remove', id: 2, why: 'it left' });
  assert.equal(nextChange(view({ ...left, active: new Set(voters) })), undefined, 'that somebody else has said');
  const failed = { voters, gossip: [member(1), member(2, 'failed'), member(3)], active: new Set([1, 3]) };
  assert.equal(nextChange(view({ ...failed, nowMs: 499 })), undefined);
  assert.equal(nextChange(view({ ...failed, nowMs: 500 }))?.type, 'remove');
  assert.equal(nextChange(view({ ...failed, active: new Set([1, 2, 3]) })), undefined);
});

test('the grace time also applies to a member that gossip has never reported', () => {
  const gone = { voters: [1, 2, 3], gossip: [member(1), member(3)], active: new Set([1, 3]) };
  assert.equal(nextChange(view({ ...gone, missingSinceMs: () => 900 })), undefined);
  assert.equal(nextChange(view({ ...gone, missingSinceMs: () => 100 }))?.type, 'remove');
});

test('a node that returned with a new id replaces the old one', () => {
  const gossip = [member(1), member(9, 'alive', 'n2'), member(3)];
  const first = nextChange(view({ voters: [1, 2, 3], gossip, active: new Set([1, 3]), nowMs: 1 }));
  assert.deepEqual(first, { type: 'remove', id: 2, why: 'it was restarted without its data' });
  const second = nextChange(view({ voters: [1, 3], gossip, active: new Set([1, 3]), nowMs: 1 }));
  assert.equal(second?.type, 'add-learner');
});

test('a voter is removed only if the responding ones are a quorum of the rest', () => {
  const gossip = [member(1), member(2, 'failed'), member(3, 'failed'), member(4, 'failed'), member(5)];
  assert.equal(nextChange(view({ voters: [1, 2, 3, 4, 5], gossip, active: new Set([1, 5]) })), undefined);
  const change = nextChange(view({ voters: [1, 2, 3, 4, 5], gossip, active: new Set([1, 5, 4]) }));
  assert.equal(change?.type === 'remove' && change.id, 2);
});

test('the leader never removes itself, and makes no changes in a joint configuration', () => {
  assert.equal(nextChange(view({ gossip: [member(1, 'left')] })), undefined);
  const joint = view({ gossip: [member(1), member(2)] });
  assert.equal(nextChange({ ...joint, confState: { ...joint.confState, votersOutgoing: [1] } }), undefined);
});

test('the new address of a member is written to the log', () => {
  const gossip = [member(1), { ...member(2), rpcAddr: '127.0.0.1:99' }];
  assert.deepEqual(nextChange(view({ voters: [1, 2], gossip })), {
    type: 'update',
    id: 2,
    identity: { name: 'n2', rpcAddr: '127.0.0.1:99' },
  });
});

test('a voter with a disk leaves only if a majority of the others has stored an entry since its request', () => {
  const next = (voters: number[], leaving: number[], confirmed: number[], learners: number[] = []) => {
    const gossip = [...voters, ...learners].map((id) => member(id));
    const asked = { leaving: new Set(leaving), confirmed: new Set(confirmed), isDurable: true };
    const change = nextChange(view({ voters, learners, gossip, caughtUp: new Set(confirmed), ...asked }));
    return change && `${change.type} ${change.id}`;
  };
  assert.equal(next([1, 2], [2], []), 'remove 2');
  assert.equal(next([1, 2, 3], [2], [3]), 'remove 2');
  assert.equal(next([1, 2, 3], [2], [2]), undefined, 'although node 3 still counts as active');
  assert.equal(next([1, 2, 3, 4, 5], [2, 3, 4], [2, 3, 4]), 'remove 2');
  assert.equal(next([1, 3, 4, 5], [3, 4], [3, 4]), 'remove 3');
  assert.equal(next([1, 4, 5], [4], [4]), undefined);
  assert.equal(next([1, 2, 3], [2, 3], [2]), 'remove 3', 'the silent one has asked, too');
  assert.equal(next([1, 2, 3], [2], [2, 4], [4]), 'promote 4');
  assert.equal(next([1, 2, 3, 4, 5, 6], [6], []), undefined, 'although there are too many voters');
  assert.equal(next([1, 2, 3], [2, 4], [2], [4]), 'remove 4');
});

test('a voter in memory leaves only when the silent voters that would prevent a majority have lost their vote', () => {
  const next = (isDurable: boolean, silent: number[]) => {
    const asked = { leaving: new Set([2]), confirmed: new Set([2]), silent: new Set(silent), isDurable };
    const change = nextChange(view({ voters: [1, 2, 3], gossip: [1, 2, 3].map((id) => member(id)), ...asked }));
    return change && `${change.type} ${change.id}`;
  };
  assert.equal(next(false, []), undefined, 'node 3 may only be late');
  assert.equal(next(false, [3]), 'demote 3');
  assert.equal(next(true, [3]), undefined);
});
