import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { until } from '#testing';
import { MessageType, makeMessage, noNode, Role } from '../core/message.ts';
import type { PeerStatus, Status } from '../core/ready.ts';
import { codeOf, TestCluster } from '../test/cluster.ts';
import { bestSuccessor, isNoOp, validateChange } from './membership.ts';

function peer(id: number, fields: Partial<PeerStatus> = {}): PeerStatus {
  return {
    id,
    state: 'replicate',
    matchIndex: 100,
    nextIndex: 101,
    isLearner: false,
    isPaused: false,
    pendingSnapshot: 0,
    recentActive: true,
    mayBeActive: true,
    isSilent: false,
    hasRoom: true,
    inflight: 0,
    isInflightFull: false,
    ...fields,
  };
}

/** The status of node 1, the leader of the voters 1, 2, 3 and the learner 4. */
function statusOf(peers: PeerStatus[]): Status {
  const confState = { voters: [1, 2, 3], learners: [4], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const hardState = { term: 1, vote: 1, commit: 100 };
  return {
    id: 1,
    leader: 1,
    role: Role.leader,
    ...hardState,
    applied: 100,
    lastIndex: 100,
    lastTerm: 1,
    leadTransferee: noNode,
    confState,
    forsaken: new Set(),
    peers,
  };
}

test('a learner is promoted only when it has caught up (pitfall 15; thesis §4.2.1)', () => {
  const promote = (fields: Partial<PeerStatus>): string | undefined =>
    validateChange({ type: 'promote', id: 4 }, statusOf([peer(1), peer(4, { isLearner: true, ...fields })]), 10)?.code;
  assert.equal(promote({}), undefined);
  assert.equal(promote({ matchIndex: 90 }), undefined);
  assert.equal(promote({ matchIndex: 89 }), 'not-caught-up');
  assert.equal(promote({ recentActive: false }), 'not-caught-up');
  assert.equal(promote({ state: 'snapshot' }), 'not-caught-up');
  assert.equal(promote({ state: 'probe', matchIndex: 99 }), 'not-caught-up');
});

test('a new node must start as a learner, a voter cannot become a learner, and the last voter cannot be removed', () => {
  const status = statusOf([peer(1), peer(2), peer(3), peer(4, { isLearner: true })]);
  const codes = (change: Parameters<typeof validateChange>[0], of = status): string | undefined =>
    validateChange(change, of, 10)?.code;
  assert.equal(codes({ type: 'promote', id: 9 }), 'refused');
  assert.equal(codes({ type: 'add-learner', id: 2 }), 'refused');
  assert.equal(codes({ type: 'update', id: 9 }), 'refused');
  assert.equal(codes({ type: 'add-learner', id: 2 ** 52 }), 'refused');
  assert.equal(codes({ type: 'remove', id: 1 }), undefined);
  const alone = { ...status, confState: { ...status.confState, voters: [1] } };
  assert.equal(codes({ type: 'remove', id: 1 }, alone), 'refused');
  assert.equal(codes({ type: 'demote', id: 1 }, alone), 'refused');
  assert.equal(codes({ type: 'demote', id: 9 }), 'refused');
  assert.equal(codes({ type: 'demote', id: 2 }), undefined);
});

test('a demoted voter still gets the log, reads through the leader, and can be promoted again', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  const other = cluster.node(leader.id === 3 ? 2 : 3);
  await leader.changeMembership({ type: 'demote', id: other.id });
  assert.deepEqual(leader.status().confState.learners, [other.id]);
  await leader.propose(utf8('a=1'));
  await other.readBarrier('linearizable');
  assert.equal(cluster.map(other.id).values.get('a'), '1');
  await leader.changeMembership({ type: 'promote', id: other.id });
  assert.equal(leader.status().confState.voters.length, 3);
});

test('a change that has no effect is skipped, unless it has a context', () => {
  const { confState } = statusOf([]);
  assert.equal(isNoOp({ type: 'promote', id: 2 }, confState), true);
  assert.equal(isNoOp({ type: 'remove', id: 9 }, confState), true);
  assert.equal(isNoOp({ type: 'demote', id: 4 }, confState), true);
  assert.equal(isNoOp({ type: 'demote', id: 2 }, confState), false);
  assert.equal(isNoOp({ type: 'add-learner', id: 4 }, confState), true);
  assert.equal(isNoOp({ type: 'add-learner', id: 4, context: utf8('new address') }, confState), false);
  assert.equal(isNoOp({ type: 'promote', id: 4 }, confState), false);
});

test('the best successor is the responding voter with the longest log', () => {
  const learner = peer(4, { isLearner: true, matchIndex: 100 });
  assert.equal(
    bestSuccessor(statusOf([peer(1), peer(2, { matchIndex: 50 }), peer(3, { matchIndex: 70 }), learner])),
    3,
  );
  const silent = { matchIndex: 99, recentActive: false };
  assert.equal(bestSuccessor(statusOf([peer(1), peer(2, { matchIndex: 50 }), peer(3, silent), learner])), 2);
  assert.equal(bestSuccessor(statusOf([peer(1), learner])), undefined);
});

test('a new node without data does not affect the quorum while it is a learner (pitfall 15)', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(1);
  // This node is never started. As a voter, it would block the cluster.
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await leader.propose(utf8('a=1'));
  assert.equal(await codeOf(leader.changeMembership({ type: 'promote', id: 2 })), 'not-caught-up');
  await leader.changeMembership({ type: 'remove', id: 2 });
  assert.deepEqual(leader.status().confState.learners, []);
});

test('one change is made at a time, and its context reaches every state machine', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  const first = leader.changeMembership({ type: 'update', id: 2, context: utf8('moved') });
  assert.equal(await codeOf(leader.changeMembership({ type: 'remove', id: 3 })), 'busy');
  await first;
  await until('all know the new address', () =>
    [1, 2, 3].every((id) => cluster.map(id).memberships.at(-1)?.context === 'moved'),
  );
  assert.equal(await codeOf(cluster.node(2).changeMembership({ type: 'remove', id: 3 })), 'not-leader');
});

test('while an earlier change cannot be committed, others are refused and add no entries to the log', async () => {
  await using cluster = new TestCluster({ proposalTimeoutMs: 200 });
  const leader = await cluster.bootstrap(3);
  // The followers behave as if their disks were full: they answer heartbeats and refuse entries.
  cluster.network.filter = (_from, _to, what) => !('from' in what && what.type === MessageType.appendResponse);
  const change = (id: number): Promise<string> => codeOf(leader.changeMembership({ type: 'add-learner', id }));
  assert.equal(await change(4), 'unknown-outcome');
  const { lastIndex } = leader.status();
  for (const id of [4, 5, 4, 5]) assert.equal(await change(id), 'busy');
  assert.equal(leader.status().lastIndex, lastIndex);
  cluster.network.filter = undefined;
  await until('the first change is made', () => leader.status().confState.learners.includes(4));
  assert.equal(await change(5), 'resolved');
});

test('a message is refused if its sender or receiver does not match the connection', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  // A message in the name of node 9 would get its response sent there. Here, the transport of node 2 sends in the name
  // of node 3.
  const before = leader.status().term;
  const forged = makeMessage(MessageType.appendResponse, 1, { from: 3, term: before + 50, index: 1 });
  const astray = makeMessage(MessageType.appendResponse, 9, { from: 2, term: before + 50, index: 1 });
  const transport = cluster.network.transport(2);
  // A snapshot message without its state would give the node a log that its state machine does not have.
  const metadata = { index: 1000, term: before + 50, confState: leader.status().confState };
  const snapshot = { metadata, data: new Uint8Array(0) };
  const bare = makeMessage(MessageType.snapshot, 1, { from: 2, term: before + 50, snapshot });
  transport.send(1, [forged, astray, bare]);
  await until('all three are refused', () => leader.stats().messagesRefused === 3);
  assert.equal(leader.status().term, before);
});
