import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ClusterFault, faultSeenBy, findClusterFault, type ServerView } from './health.ts';

const voter = (id: string) => ({ id, voteStatus: 'Voter' as const });
const ids: Readonly<Record<string, number>> = { a: 1, b: 2, c: 3, d: 4 };
const member = (id: string) => ({ id, rpcAddr: '', isLeader: false, voteStatus: 'Voter' as const, raftId: ids[id]! });
const common = { cluster: 'c0ffee', appliedIndex: 9, servers: ['a', 'b', 'c'].map(member) };
const follower = (id: string): ServerView => ({ ...common, id, raftId: ids[id]!, role: 'follower' });
const leader = (id: string): ServerView => ({ ...common, id, raftId: ids[id]!, role: 'leader' });
/** A restarted server with another Raft id that has applied nothing. */
const anew = (id: string): ServerView => ({
  ...common,
  id,
  raftId: ids[id]! + 100,
  role: 'follower',
  appliedIndex: 0,
  servers: [],
});
const down = (id: string): ServerView => ({ id, error: 'no answer' });
const three = [voter('a'), voter('b'), voter('c')];

function faulty(fault: ClusterFault | undefined, message: RegExp, code = 'unavailable'): void {
  assert.match(fault?.message ?? 'no fault', message);
  assert.deepEqual([fault?.code, fault?.reason], [code, code === 'unavailable' ? 'no-leader' : undefined]);
}

test('a cluster is healthy while a leader and a majority of the voters answer', () => {
  assert.equal(findClusterFault(three, [leader('a'), follower('b'), follower('c')]), undefined);
  assert.equal(findClusterFault(three, [leader('a'), follower('b'), down('c')]), undefined);
  assert.equal(findClusterFault([voter('a')], [leader('a')]), undefined);
  const watched = [...three, { id: 'd', voteStatus: 'Nonvoter' as const }];
  assert.equal(findClusterFault(watched, [leader('a'), follower('b'), down('c'), down('d')]), undefined);
});

test('it is unhealthy without a majority, and servers without a vote do not count', () => {
  faulty(findClusterFault(three, [leader('a'), down('b'), down('c')]), /^only 1 of 3 voters responded/);
  faulty(findClusterFault(three, [down('a'), down('b'), down('c')]), /^only 0 of 3 voters responded/);
  faulty(findClusterFault([voter('a'), voter('b')], [leader('a'), down('b')]), /^only 1 of 2 voters responded/);
  const watched = [...three, { id: 'd', voteStatus: 'Nonvoter' as const }];
  faulty(
    findClusterFault(watched, [leader('a'), down('b'), down('c'), follower('d')]),
    /^only 1 of 3 voters responded/,
  );
});

test('it is unhealthy if no responding server is the leader, even if others still name one', () => {
  faulty(
    findClusterFault(three, [down('a'), follower('b'), follower('c')]),
    /^2 of 3 voters responded, but there is no leader/,
  );
});

test("the leader's assessment decides, even if the other servers cannot be asked", () => {
  const healthy = { toleratedFailures: 1, lostNodes: [] };
  assert.equal(findClusterFault(three, [{ ...leader('a'), faultTolerance: healthy }, down('b'), down('c')]), undefined);
  const faultTolerance = { ...healthy, outage: 'no room', isOutOfSpace: true };
  faulty(findClusterFault(three, [{ ...leader('a'), faultTolerance }, down('b'), down('c')]), /^no room$/, 'disk-full');
  faulty(faultSeenBy({ id: 'b', leader: 'a', faultTolerance }), /^no room$/, 'disk-full');
});

test('if a majority was restarted without its data, no leader can be elected, and the message says so', () => {
  const one = follower('c');
  const fault = findClusterFault(three, [anew('a'), anew('b'), one]);
  faulty(fault, /^a and b are no longer members of cluster c0ffee: they were restarted without their data/);
  faulty(
    fault,
    /the remaining nodes are not a majority of the 3 voters, so no leader can be elected until the lost voters restart with their original data \(docs\/operations\.md, Lost quorum\)$/,
  );
  faulty(
    findClusterFault([voter('a'), voter('c')], [anew('a'), one]),
    /^a is no longer a member .* not a majority of the 2 voters/,
  );
});

test('one of three servers that was restarted without its data does not count as the member, and the cluster remains healthy', () => {
  assert.equal(findClusterFault(three, [anew('a'), follower('b'), leader('c')]), undefined);
  const fault = findClusterFault(three, [anew('a'), down('b'), follower('c')]);
  faulty(fault, /^only 1 of 3 voters responded, which is not a majority; .*; a is no longer a member/);
  assert.doesNotMatch(fault?.message ?? '', /can be elected/);
});

test('the server with the highest applied index decides who is a member; missing Raft ids are ignored', () => {
  // The cluster has added the new servers since. The server that is behind knows only the old ones.
  const since = ['a', 'b', 'c'].map((id) => ({ ...member(id), raftId: ids[id]! + 100 }));
  const newer: ServerView = { ...leader('a'), raftId: 101, appliedIndex: 20, servers: since } as ServerView;
  assert.equal(
    findClusterFault(three, [newer, { ...newer, id: 'b', raftId: 102, role: 'follower' } as ServerView, down('c')]),
    undefined,
  );
  const lagging = follower('c');
  assert.equal(
    findClusterFault(three, [newer, { ...newer, id: 'b', raftId: 102, role: 'follower' } as ServerView, lagging]),
    undefined,
  );
  const silent = three.map(({ id }) => ({ id, rpcAddr: '', isLeader: false, voteStatus: 'Voter' as const }));
  const untold = ['a', 'b', 'c'].map((id) => ({ ...follower(id), servers: silent }) as ServerView);
  faulty(findClusterFault(three, untold), /^3 of 3 voters responded, but there is no leader/);
});

test('a message names a server that knows no members, and what to do', () => {
  faulty(findClusterFault([], [anew('a')]), /^a has not joined a cluster yet\. .*--addr.*Lost quorum/);
  faulty(findClusterFault([], [anew('a'), anew('b'), down('c')]), /^a and b have not joined a cluster yet/);
  faulty(findClusterFault([], [down('-')]), /^no server reported/);
});

test('if only one node can be asked, it must know a leader', () => {
  assert.equal(faultSeenBy({ id: 'a', leader: 'b' }), undefined);
  assert.equal(faultSeenBy({ id: 'a', leader: undefined })?.reason, 'no-leader');
});
