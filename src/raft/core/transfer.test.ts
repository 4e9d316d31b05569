import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network, proposeText } from '../test/network.ts';
import { ConfChangeType } from './conf-change.ts';
import { MessageType, makeMessage, Role } from './message.ts';

function started(learners: readonly number[] = []): Network {
  const network = new Network([1, 2, 3], {}, learners);
  network.elect(1);
  return network;
}

test('a transfer to a follower with the complete log is immediate, despite lease and pre-vote (thesis §3.10)', () => {
  const network = started();
  network.node(1).transferLeader(2);
  network.settle();
  assert.deepEqual([network.node(2).role, network.node(1).leader], [Role.leader, 2]);
});

test('a follower can ask the leader for a transfer (thesis §3.10)', () => {
  const network = started();
  network.node(2).transferLeader(2);
  network.settle();
  assert.equal(network.node(2).role, Role.leader);
});

test('a follower that is behind catches up first, and the leader drops proposals during that time (thesis §3.10)', () => {
  const network = started();
  network.isolate(3);
  proposeText(network.node(1), 'a');
  network.settle();
  network.node(1).transferLeader(3);
  network.settle();
  assert.deepEqual(proposeText(network.node(1), 'b'), { status: 'dropped', reason: 'transferring' });
  network.heal();
  network.tick(2, [1]);
  assert.equal(network.node(3).role, Role.leader);
  assert.deepEqual(network.host(3).applied, ['a']);
});

test('a transfer that takes longer than an election timeout is cancelled, and the leader accepts proposals again', () => {
  const network = started();
  network.isolate(3);
  network.node(1).transferLeader(3);
  network.settle();
  assert.equal(proposeText(network.node(1), 'a').status, 'dropped');
  network.tick(10, [1]);
  assert.equal(network.node(1).basicStatus().leadTransferee, 0);
  assert.equal(proposeText(network.node(1), 'a').status, 'appended');
});

test('a transfer gets a whole election timeout, whenever it starts', () => {
  const network = started();
  network.isolate(3);
  network.tick(9, [1]);
  network.node(1).transferLeader(3);
  network.tick(9, [1]);
  assert.equal(network.node(1).basicStatus().leadTransferee, 3);
  network.tick(1, [1]);
  assert.equal(network.node(1).basicStatus().leadTransferee, 0);
});

test('a transfer to the leader itself, to a learner or to an unknown node is ignored', () => {
  const network = started([4]);
  for (const to of [1, 4, 9]) {
    network.node(1).transferLeader(to);
    network.settle();
    assert.deepEqual([network.node(1).role, network.node(1).basicStatus().leadTransferee], [Role.leader, 0]);
  }
});

test('a second transfer replaces the first', () => {
  const network = started();
  network.isolate(2, 3);
  proposeText(network.node(1), 'a');
  network.node(1).transferLeader(2);
  network.node(1).transferLeader(3);
  assert.equal(network.node(1).basicStatus().leadTransferee, 3);
});

test('removing the target cancels the transfer', () => {
  const network = started();
  network.node(1).proposeConfChange({ type: ConfChangeType.removeNode, nodeId: 3 });
  network.filter = ({ to }) => to !== 3;
  network.node(1).transferLeader(3);
  network.settle();
  assert.equal(network.node(1).basicStatus().leadTransferee, 0);
});

test('a learner that is asked to campaign does not campaign', () => {
  const network = started([4]);
  network.node(4).step(makeMessage(MessageType.timeoutNow, 4, { from: 1, term: network.node(4).term }));
  assert.equal(network.node(4).role, Role.follower);
});
