import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network, proposeText } from '../test/network.ts';
import { ConfChangeType, Transition } from './conf-change.ts';
import { MessageType, Role } from './message.ts';

/** Node 1 has led, and is cut off. Node 2 has stored its own vote for the returned term. */
function candidate() {
  const network = new Network([1, 2]);
  proposeText(network.elect(1), 'before');
  network.settle();
  network.isolate(1);
  assert.equal(network.node(2).standBeforeWitness(), undefined, 'the vote is not durable yet');
  network.settle();
  return { network, node: network.node(2), term: network.node(2).standBeforeWitness()! };
}

test('the vote of a witness elects one of two voters, whose first entry demotes the other', () => {
  const { network, node, term } = candidate();
  assert.equal(node.leadWithWitness(term), true);
  proposeText(node, 'after');
  network.settle();
  const { confState, commit, lastIndex } = node.status();
  assert.deepEqual([node.role, confState.voters, confState.learners, commit], [Role.leader, [2], [1], lastIndex]);
  network.heal();
  network.tick(5);
  assert.deepEqual(network.entries(1), network.entries(2));
  assert.equal(network.node(1).partner, undefined);
});

test('the vote is void in another term, and counts once', () => {
  const { node, term } = candidate();
  assert.deepEqual(
    [term - 1, term + 1, term, term].map((one) => node.leadWithWitness(one)),
    [false, false, true, false],
  );
});

test('a node has no partner if a quorum can exist without it, also by a pending change', () => {
  assert.equal(new Network([1]).node(1).partner, undefined);
  assert.equal(new Network([1, 2, 3]).node(1).partner, undefined);
  for (const change of [
    { changes: [{ type: ConfChangeType.addNode, nodeId: 3 }] },
    { changes: [{ type: ConfChangeType.addLearner, nodeId: 1 }] },
    { changes: [{ type: ConfChangeType.addLearner, nodeId: 2 }], transition: Transition.jointImplicit },
  ]) {
    const network = new Network([1, 2], {}, [3]);
    const leader = network.elect(1);
    assert.deepEqual([leader.partner, network.node(3).partner], [2, undefined]);
    network.isolate(1);
    leader.proposeConfChange(change);
    network.settle();
    assert.equal(leader.partner, undefined, JSON.stringify(change));
  }
});

test('a change is no longer pending while the rest of its batch is being applied', () => {
  const network = new Network([1], {}, [2]);
  const leader = network.elect(1);
  const apply = leader.applyConfEntry.bind(leader);
  const pending: unknown[] = [];
  leader.applyConfEntry = (entry) => {
    const before = leader.pendingMembers();
    const members = apply(entry);
    assert.deepEqual(before, [members]);
    pending.push(leader.pendingMembers());
    return members;
  };
  const changes = [{ type: ConfChangeType.addNode, nodeId: 2 }];
  leader.proposeConfChange({ changes, transition: Transition.jointImplicit });
  network.settle();
  assert.deepEqual(pending, [[], []]);
});

test('a change is pending behind a snapshot that is not stored yet', () => {
  const network = new Network([1], {}, [2]);
  const leader = network.elect(1);
  network.isolate(2);
  leader.proposeConfChange({ changes: [{ type: ConfChangeType.addLearner, nodeId: 3 }] });
  network.settle();
  network.compact(1);
  const { log } = network.host(1);
  const { index, term } = log.base.metadata;
  leader.proposeConfChange({ changes: [{ type: ConfChangeType.addLearner, nodeId: 4 }] });
  network.settle();
  const append = network.sent.findLast(({ type, to }) => type === MessageType.append && to === 2)!;
  const entries = log.entries(index + 1, index + 2, Number.POSITIVE_INFINITY)!;
  const follower = network.node(2);
  follower.step({ ...append, type: MessageType.snapshot, entries: [], snapshot: log.base });
  follower.step({ ...append, index, logTerm: term, entries, commit: index });
  assert.deepEqual(follower.pendingMembers(), [leader.status().confState]);
});
