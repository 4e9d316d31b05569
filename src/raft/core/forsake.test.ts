import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import { Network } from '../test/network.ts';
import { ConfChangeType } from './conf-change.ts';
import { MessageType, makeMessage, Role } from './message.ts';

const opening = utf8('opening');

/** Ends processes whose log was in memory: no message reaches them any more. */
function lose(network: Network, ...ids: readonly number[]): void {
  network.isolate(...ids);
}

test('a survivor leads once the voters without a log are excluded, and removes them by a normal change', () => {
  const network = new Network([1, 2, 3]);
  network.elect(2);
  network.node(2).propose(utf8('before'));
  network.settle();
  lose(network, 2, 3);
  network.tick(100, [1]);
  assert.notEqual(network.node(1).role, Role.leader, 'a majority is gone');
  network.node(1).forsake(new Set([2, 3]), opening);
  network.tick(25, [1]);
  assert.equal(network.node(1).role, Role.leader);
  assert.deepEqual([...network.node(1).status().forsaken], [2, 3]);
  for (const id of [2, 3]) {
    network.node(1).proposeConfChange({ type: ConfChangeType.removeNode, nodeId: id });
    network.settle();
  }
  assert.deepEqual(network.node(1).status().confState.voters, [1]);
  assert.deepEqual([...network.node(1).status().forsaken], []);
});

test('no read is answered before the opening is applied, and only the first leader appends one', () => {
  const network = new Network([1, 2, 3, 4, 5]);
  network.elect(3);
  lose(network, 3, 4, 5);
  network.tick(25, [1, 2]);
  for (const id of [1, 2]) network.node(id).forsake(new Set([3, 4, 5]), opening);
  network.tick(50, [1, 2]);
  const leader = network.node(1).role === Role.leader ? 1 : 2;
  assert.equal(network.node(leader).role, Role.leader);
  network.node(leader).readIndex(7);
  network.settle();
  const { reads, applied } = network.host(leader);
  assert.equal(reads.length, 1);
  const at = network.entries(leader).findIndex((entry) => entry.endsWith(':opening')) + 1;
  assert.ok(at > 0 && reads[0]!.index >= at, `read at ${reads[0]!.index}, opening at ${at}`);
  assert.ok(applied.length > 0);
  // The other survivor leads later. Its opening is void, because it would remove acknowledged writes.
  network.node(leader).propose(utf8('after'));
  network.settle();
  const other = leader === 1 ? 2 : 1;
  network.node(leader).transferLeader(other);
  network.settle();
  assert.equal(network.node(other).role, Role.leader);
  const openings = network.entries(other).filter((entry) => entry.endsWith(':opening'));
  assert.equal(openings.length, 1, fromUtf8(opening));
});

test('a heartbeat of another leader does not make the opening void, because it has no entry', () => {
  const network = new Network([1, 2, 3]);
  network.elect(2);
  lose(network, 2, 3);
  network.tick(25, [1]);
  const node = network.node(1);
  node.forsake(new Set([2, 3]), opening);
  node.step(makeMessage(MessageType.heartbeat, 1, { from: 2, term: node.term }));
  network.tick(25, [1]);
  assert.equal(node.role, Role.leader);
  assert.ok(network.entries(1).at(-1)!.endsWith(':opening'));
});

test('a survivor with an older log cannot win against one with a newer log', () => {
  const network = new Network([1, 2, 3, 4, 5]);
  network.elect(3);
  network.isolate(1);
  network.node(3).propose(utf8('acknowledged'));
  network.settle();
  lose(network, 3, 4, 5);
  network.tick(25, [1, 2]);
  for (const id of [1, 2]) network.node(id).forsake(new Set([3, 4, 5]), undefined);
  network.node(1).campaign();
  network.settle();
  assert.notEqual(network.node(1).role, Role.leader);
  network.tick(50, [1, 2]);
  assert.equal(network.node(2).role, Role.leader);
  assert.ok(network.entries(2).some((entry) => entry.endsWith(':acknowledged')));
});

test('nothing is excluded while there is a leader', () => {
  const network = new Network([1, 2, 3]);
  network.elect(2);
  for (const id of [1, 2]) {
    network.node(id).forsake(new Set([3]), opening);
    assert.deepEqual([...network.node(id).status().forsaken], []);
  }
});

test('a learner with the newest log leads with the votes of the remaining voters, and can become a voter', () => {
  const network = new Network([1, 2, 3, 4, 5], {}, [6]);
  network.elect(3);
  network.isolate(1, 2);
  network.node(3).propose(utf8('acknowledged'));
  network.settle();
  network.heal();
  lose(network, 3, 4, 5);
  network.tick(25, [1, 2, 6]);
  network.node(6).campaign();
  network.settle();
  assert.notEqual(network.node(6).role, Role.leader, 'a learner does not lead');
  network.node(6).forsake(new Set([3, 4, 5]), opening);
  network.tick(25, [6]);
  assert.equal(network.node(6).role, Role.leader);
  network.tick(25, [1, 2, 6]);
  assert.equal(network.node(6).role, Role.leader, 'the remaining voters answer, which is a quorum');
  network.node(6).proposeConfChange({ type: ConfChangeType.addNode, nodeId: 6 });
  network.settle();
  for (const id of [3, 4, 5]) {
    network.node(6).proposeConfChange({ type: ConfChangeType.removeNode, nodeId: id });
    network.settle();
  }
  assert.deepEqual(network.node(1).status().confState.voters, [1, 2, 6]);
  assert.ok(network.entries(1).some((entry) => entry.endsWith(':acknowledged')));
});

test('a learner without the vote of any remaining voter leads only if its log is as new as theirs', () => {
  const network = new Network([1, 2, 3], {}, [4]);
  network.elect(3);
  network.isolate(4);
  network.node(3).propose(utf8('acknowledged'));
  network.settle();
  network.heal();
  lose(network, 2, 3);
  network.tick(25, [1, 4]);
  network.node(4).forsake(new Set([2, 3]), opening);
  network.tick(50, [1, 4]);
  assert.notEqual(network.node(4).role, Role.leader);
});

test('if all voters have lost their log, one learner continues alone', () => {
  const network = new Network([1, 2, 3], {}, [4]);
  network.elect(2);
  network.node(2).propose(utf8('before'));
  network.settle();
  lose(network, 1, 2, 3);
  network.tick(25, [4]);
  network.node(4).forsake(new Set([1, 2, 3]), opening);
  network.tick(50, [4]);
  assert.equal(network.node(4).role, Role.leader);
  network.node(4).proposeConfChange({ type: ConfChangeType.addNode, nodeId: 4 });
  network.settle();
  for (const id of [1, 2, 3]) {
    network.node(4).proposeConfChange({ type: ConfChangeType.removeNode, nodeId: id });
    network.settle();
  }
  network.tick(50, [4]);
  assert.deepEqual(network.node(4).status().confState.voters, [4]);
  assert.equal(network.node(4).role, Role.leader);
});
