import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type HostOptions, Network, proposeText } from '../test/network.ts';
import { ConfChangeType, Transition } from './conf-change.ts';
import { MessageType, Role } from './message.ts';
import { Tracker } from './tracker.ts';

/** A cluster led by node 1, which knows that the nodes in `full` have a full disk. */
function started(full: readonly number[], learners: readonly number[] = [], options: HostOptions = {}): Network {
  const network = new Network([1, 2, 3], options, learners);
  network.elect(1);
  for (const id of full) network.node(id).setFull(true);
  network.tick(1);
  return network;
}

/** The free disk space of the members, as the leader knows it. */
function room(network: Network): readonly (boolean | undefined)[] {
  return network
    .node(1)
    .status()
    .peers.map(({ hasRoom }) => hasRoom);
}

test('a follower with a full disk campaigns after the others, even if its election timeout ends first', () => {
  for (const full of [2, 3]) {
    const network = started([full]);
    const other = 5 - full;
    // A long time with a leader does not shorten the wait.
    network.tick(50);
    network.node(full).setRandomizedElectionTicks(10);
    network.node(other).setRandomizedElectionTicks(19);
    network.isolate(1);
    network.tick(20, [2, 3]);
    assert.deepEqual([network.node(other).role, network.node(full).role], [Role.leader, Role.follower]);
  }
});

test('a node with a full disk becomes leader if no other can win because its log is ahead', () => {
  const network = started([2]);
  network.isolate(3);
  proposeText(network.node(1), 'a');
  network.settle();
  network.isolate(1);
  network.tick(100, [2, 3]);
  assert.equal(network.node(2).role, Role.leader);
  assert.deepEqual(network.host(3).applied, ['a']);
});

test('if all disks are full, a leader is still elected, so that reads work', () => {
  const network = started([1, 2, 3]);
  network.isolate(1);
  network.tick(100, [2, 3]);
  assert.equal([2, 3].filter((id) => network.node(id).role === Role.leader).length, 1);
});

test('a heartbeat response tells whether the disk has room, and the leader checks this for a quorum', () => {
  const network = started([]);
  assert.deepEqual([room(network), network.node(1).room], [[true, true, true], 'won']);
  network.node(2).setFull(true);
  network.tick(1);
  assert.deepEqual([room(network), network.node(1).room], [[true, false, true], 'won']);
  network.node(1).setFull(true);
  assert.deepEqual([room(network), network.node(1).room], [[false, false, true], 'lost']);
  network.node(2).setFull(false);
  network.tick(1);
  assert.deepEqual([room(network), network.node(1).room], [[false, true, true], 'won']);
});

test('a change is reported at once, not only with the next heartbeat', () => {
  const network = started([]);
  network.node(2).setFull(true);
  network.settle();
  assert.deepEqual(room(network), [true, false, true]);
  network.node(2).setFull(false);
  network.settle();
  assert.deepEqual(room(network), [true, true, true]);
});

test('apart from the heartbeat response, a full disk changes no messages', () => {
  const network = started([2]);
  const flagged = network.sent.filter(({ reject }) => reject);
  assert.ok(flagged.length > 0);
  for (const { type, from, to } of flagged) assert.deepEqual([type, from, to], [MessageType.heartbeatResponse, 2, 1]);
});

test('a new leader knows the free space of others only after they responded to it', () => {
  const network = started([3]);
  assert.deepEqual(room(network), [true, true, false]);
  // Node 1 also forgets what it knew as the previous leader.
  network.node(1).transferLeader(2);
  network.settle();
  network.node(2).transferLeader(1);
  network.settle();
  assert.deepEqual([room(network), network.node(1).room], [[true, undefined, undefined], 'pending']);
  network.tick(1);
  assert.deepEqual([room(network), network.node(1).room], [[true, true, false], 'won']);
});

test('a member that is silent for an election timeout counts as full until it is heard again', () => {
  const network = started([2]);
  network.isolate(3);
  assert.equal(network.node(1).room, 'won');
  // The member must be silent for the whole time between two quorum checks.
  network.tick(20, [1, 2]);
  assert.equal(network.node(1).role, Role.leader);
  assert.equal(network.node(1).room, 'lost');
  network.heal();
  network.tick(1);
  assert.equal(network.node(1).room, 'won');
});

test('silence alone is no full disk, so writes are not refused for this reason', () => {
  const tracker = new Tracker(1, 1);
  const configuration = { voters: [1, 2, 3], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  tracker.switchTo({ configuration, left: new Set() }, 1);
  for (const id of [2, 3])
    Object.assign(tracker.get(id)!, { wasSilent: true, recentActive: false, hasDiskSpace: undefined });
  assert.equal(tracker.diskSpaceQuorum(1, false), 'pending');
  assert.equal(tracker.diskSpaceQuorum(1, true), 'lost');
  Object.assign(tracker.get(2)!, { recentActive: true, hasDiskSpace: false });
  assert.equal(tracker.diskSpaceQuorum(1, false), 'lost');
});

test('a quorum check does not make a member silent that responds to every heartbeat', () => {
  const network = started([]);
  for (let i = 0; i < 30; i++) {
    network.node(1).tick();
    assert.equal(network.node(1).room, 'won');
    network.settle();
  }
});

test('learners do not count, and in a joint configuration both halves must have room', () => {
  const network = started([4], [4, 5]);
  assert.equal(network.node(1).room, 'won');
  network.node(2).setFull(true);
  network.tick(1);
  const { addNode, removeNode } = ConfChangeType;
  // From voters 1, 2, 3 to 1, 4, 5. One disk is full in each half.
  const changes = [
    { type: removeNode, nodeId: 2 },
    { type: removeNode, nodeId: 3 },
    { type: addNode, nodeId: 4 },
    { type: addNode, nodeId: 5 },
  ];
  network.node(1).proposeConfChange({ transition: Transition.jointExplicit, changes });
  network.settle();
  network.tick(1);
  assert.deepEqual(network.node(1).status().confState.votersOutgoing, [1, 2, 3]);
  assert.equal(network.node(1).room, 'won');
  network.node(5).setFull(true);
  network.tick(1);
  assert.equal(network.node(1).room, 'lost');
});

test('a node with a full disk campaigns even if a node that cannot win keeps starting new terms', () => {
  const network = started([2], [], { preVote: false, checkQuorum: false });
  network.isolate(3);
  proposeText(network.node(1), 'a');
  network.settle();
  network.isolate(1);
  // Node 2 campaigns before the full node would time out by `electionElapsed`, which needs three election timeouts
  // between two terms.
  network.tick(200, [2, 3]);
  assert.equal(network.node(2).leader, 2);
});
