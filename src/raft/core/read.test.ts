import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network, proposeText } from '../test/network.ts';
import { ConfChangeType, Transition } from './conf-change.ts';
import { MessageType, makeMessage, Role } from './message.ts';

/** A cluster of three. Node 1 leads and has committed an entry in its term. */
function started(options: ConstructorParameters<typeof Network>[1] = {}): Network {
  const network = new Network([1, 2, 3], options);
  network.elect(1);
  return network;
}

test('the leader answers a read with the commit index after a quorum confirmed its leadership (thesis §6.4)', () => {
  const network = started();
  proposeText(network.node(1), 'a');
  network.settle();
  assert.equal(network.node(1).readIndex(7), 'requested');
  assert.deepEqual(network.host(1).reads, []);
  network.settle();
  assert.deepEqual(network.host(1).reads, [{ index: 3, context: 7 }]);
});

test('a follower answers a read after one round trip to the leader (thesis §6.4)', () => {
  const network = started();
  assert.equal(network.node(2).readIndex(9), 'requested');
  network.settle();
  assert.deepEqual(network.host(2).reads, [{ index: 2, context: 9 }]);
  assert.deepEqual(network.host(1).reads, []);
});

test('a read without a known leader returns no-leader', () => {
  const network = new Network([1, 2, 3]);
  assert.equal(network.node(2).readIndex(1), 'no-leader');
});

test('a deposed leader cannot answer a read (pitfall 8)', () => {
  const network = started({ checkQuorum: false });
  network.isolate(1);
  network.elect(2);
  proposeText(network.node(2), 'newer');
  network.settle();
  assert.equal(network.node(1).role, Role.leader);
  network.node(1).readIndex(5);
  network.tick(5, [1]);
  assert.deepEqual(network.host(1).reads, []);
  network.heal();
  network.tick(1);
  assert.deepEqual(network.host(1).reads, []);
  assert.equal(network.node(1).role, Role.follower);
});

test('a new leader answers reads only after a commit in its own term (pitfall 9)', () => {
  const network = started();
  proposeText(network.node(1), 'a');
  network.settle();
  network.lose(MessageType.appendResponse);
  network.node(2).transferLeader(2);
  network.settle();
  const leader = network.node(2);
  assert.equal(leader.role, Role.leader);
  leader.readIndex(3);
  network.tick(1, [2]);
  assert.deepEqual(network.host(2).reads, []);
  network.heal();
  network.tick(2, [2]);
  assert.deepEqual(network.host(2).reads, [{ index: 4, context: 3 }]);
});

test('a single voter that restarts answers reads only after it knows its last commit again (pitfall 9)', () => {
  const network = new Network([1], { preVote: false });
  network.elect(1);
  proposeText(network.node(1), 'a');
  network.settle();
  // The stored commit index may be old: only the term, the vote and entries must be durable.
  network.host(1).log.hardState = { ...network.host(1).log.hardState, commit: 1 };
  network.restart(1);
  network.node(1).campaign();
  network.process(1);
  assert.equal(network.node(1).role, Role.leader);
  network.node(1).readIndex(4);
  assert.deepEqual(network.process(1)?.readStates, []);
  network.settle();
  assert.deepEqual(network.host(1).reads, [{ index: 4, context: 4 }]);
});

test('a single voter with a commit in its term answers at once', () => {
  const network = new Network([1]);
  network.elect(1);
  network.node(1).readIndex(4);
  assert.deepEqual(network.node(1).ready().readStates, [{ index: 2, context: 4 }]);
});

test('a removed leader does not count itself as the only remaining voter', () => {
  const network = new Network([1, 2], { stepDownOnRemoval: false, checkQuorum: false, preVote: false });
  network.elect(1);
  network.node(1).proposeConfChange({ type: ConfChangeType.removeNode, nodeId: 1 });
  network.settle();
  assert.deepEqual(network.node(1).status().confState.voters, [2]);
  assert.equal(network.node(1).role, Role.leader);
  network.isolate(1);
  network.elect(2);
  network.node(1).readIndex(6);
  network.settle();
  assert.deepEqual(network.host(1).reads, []);
});

test('a response to an earlier read does not confirm a later one with the same context (pitfall 10)', () => {
  const network = started();
  const leader = network.node(1);
  network.lose(MessageType.heartbeatResponse);
  leader.readIndex(8);
  network.settle();
  const late = network.sent.filter(({ type, context }) => type === MessageType.heartbeatResponse && context === 1);
  assert.equal(late.length, 2);
  proposeText(leader, 'a');
  network.settle();
  leader.readIndex(8);
  for (const message of late) leader.step(message);
  // The first read is confirmed with the commit index of its arrival. The second still waits.
  assert.deepEqual(leader.ready().readStates, [{ index: 2, context: 8 }]);
  leader.advance();
});

test('a response to a heartbeat of an earlier leadership confirms nothing (pitfall 10)', () => {
  const network = started({ preVote: false, checkQuorum: false });
  network.lose(MessageType.heartbeatResponse);
  network.node(1).readIndex(1);
  network.settle();
  const late = network.sent.filter(({ type, context }) => type === MessageType.heartbeatResponse && context > 0);
  network.heal();
  network.elect(2);
  network.elect(1);
  network.lose(MessageType.heartbeat);
  network.node(1).readIndex(2);
  network.settle();
  for (const message of late) network.node(1).step(message);
  network.settle();
  assert.deepEqual(network.host(1).reads, []);
});

test('a leader that is elected again does not answer reads from its earlier term, because their index may be too old (pitfall 10)', () => {
  const network = started({ preVote: false, checkQuorum: false });
  network.isolate(1);
  network.elect(2);
  proposeText(network.node(2), 'newer');
  network.settle();
  network.node(1).readIndex(1);
  network.settle();
  network.heal();
  network.tick(2);
  network.elect(1);
  network.node(1).readIndex(2);
  network.tick(2, [1]);
  const { commit } = network.node(1).basicStatus();
  assert.deepEqual(network.host(1).reads, [{ index: commit, context: 2 }]);
});

test('a confirmation with a future sequence number does not confirm the next read', () => {
  const network = started();
  network.node(1).readIndex(1);
  network.settle();
  const confirm = (from: number, context: number): void => {
    network.node(1).step(makeMessage(MessageType.heartbeatResponse, 1, { from, term: 2, context }));
  };
  network.isolate(1);
  confirm(2, 99);
  network.node(1).readIndex(2);
  confirm(3, 1);
  network.settle();
  assert.deepEqual(
    network.host(1).reads.map(({ context }) => context),
    [1],
  );
});

test('a confirmation also confirms all earlier reads, each with its own index', () => {
  const network = started();
  const leader = network.node(1);
  network.lose(MessageType.heartbeatResponse);
  leader.readIndex(1);
  network.settle();
  network.heal();
  proposeText(leader, 'a');
  network.settle();
  leader.readIndex(2);
  network.settle();
  assert.deepEqual(network.host(1).reads, [
    { index: 2, context: 1 },
    { index: 3, context: 2 },
  ]);
});

test('if the heartbeat of a read is lost, the next periodic one confirms the read', () => {
  const network = started();
  network.lose(MessageType.heartbeat);
  network.node(1).readIndex(1);
  network.settle();
  assert.deepEqual(network.host(1).reads, []);
  network.heal();
  network.tick(1, [1]);
  assert.equal(network.host(1).reads.length, 1);
});

for (const [half, absent] of [
  ['incoming', [4, 5]],
  ['outgoing', [2, 3]],
] as const)
  test(`in a joint configuration, a read also needs a majority of the ${half} half (thesis §4.3, §6.4)`, () => {
    const network = started();
    for (const id of [4, 5]) network.addEmpty(id);
    const changes = [
      { type: ConfChangeType.addNode, nodeId: 4 },
      { type: ConfChangeType.addNode, nodeId: 5 },
      { type: ConfChangeType.removeNode, nodeId: 2 },
      { type: ConfChangeType.removeNode, nodeId: 3 },
    ];
    network.node(1).proposeConfChange({ transition: Transition.jointExplicit, changes });
    network.settle();
    network.isolate(...absent);
    network.node(1).readIndex(1);
    network.tick(2, [1]);
    assert.deepEqual(network.host(1).reads, []);
    network.heal();
    network.tick(1, [1]);
    assert.equal(network.host(1).reads.length, 1);
  });

test('a waiting read is answered when the leader becomes the only voter', () => {
  const network = new Network([1, 2], { checkQuorum: false });
  network.elect(1);
  network.lose(MessageType.heartbeat);
  network.node(1).proposeConfChange({ type: ConfChangeType.removeNode, nodeId: 2 });
  network.node(1).readIndex(1);
  network.settle();
  assert.deepEqual(network.node(1).status().confState.voters, [1]);
  assert.deepEqual(network.host(1).reads, [{ index: 2, context: 1 }]);
});

test('with a lease, the leader answers at once, but only after a commit in its term (thesis §6.4.1)', () => {
  const network = started({ readOnly: 'lease' });
  network.node(1).readIndex(1);
  assert.deepEqual(network.node(1).ready().readStates, [{ index: 2, context: 1 }]);
  network.node(1).advance();
  network.lose(MessageType.appendResponse);
  network.node(1).transferLeader(2);
  network.settle();
  network.node(2).readIndex(2);
  network.settle();
  assert.deepEqual(network.host(2).reads, []);
  network.heal();
  network.tick(2, [2]);
  assert.deepEqual(network.host(2).reads, [{ index: 3, context: 2 }]);
});

test('with a lease, a follower refuses to forget its leader, because it could then vote for another', () => {
  const network = started({ readOnly: 'lease' });
  network.node(2).forgetLeader();
  assert.equal(network.node(2).leader, 1);
});

test('above maxPendingReads, the leader returns busy', () => {
  const network = started({ maxPendingReads: 2 });
  network.isolate(1);
  const leader = network.node(1);
  assert.deepEqual([leader.readIndex(1), leader.readIndex(2), leader.readIndex(3)], ['requested', 'requested', 'busy']);
});

test('a response from a node that is not a member is refused', () => {
  const network = started();
  const forged = makeMessage(MessageType.heartbeatResponse, 1, { from: 9, term: 2, context: 1 });
  assert.equal(network.node(1).step(forged), 'unknown-peer');
});
