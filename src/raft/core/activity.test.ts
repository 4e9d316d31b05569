import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network } from '../test/network.ts';
import { Role } from './message.ts';
import type { RawNode } from './raw-node.ts';
import { Tracker } from './tracker.ts';

/** More than two checks of the quorum. */
const manyTicks = 35;

function withoutFollowers(): { readonly network: Network; readonly leader: RawNode } {
  const network = new Network([1, 2, 3], { checkQuorum: true });
  const leader = network.elect(1);
  network.isolate(2, 3);
  return { network, leader };
}

const followersOf = (leader: RawNode) => leader.status().peers.filter(({ id }) => id !== 1);

test('a leader that excuses silence stays, but counts no silent member as active', () => {
  const { network, leader } = withoutFollowers();
  leader.setSilenceExcused(true);
  network.tick(manyTicks, [1]);
  assert.equal(leader.role, Role.leader);
  for (const { recentActive, mayBeActive, isSilent } of followersOf(leader))
    assert.deepEqual(
      { recentActive, mayBeActive, isSilent },
      { recentActive: false, mayBeActive: false, isSilent: true },
    );
  leader.setSilenceExcused(false);
  network.tick(manyTicks, [1]);
  assert.notEqual(leader.role, Role.leader);
});

test('a large message in transit keeps the leader, but is no response', () => {
  const { network, leader } = withoutFollowers();
  for (let left = manyTicks; left > 0; left--) {
    network.tick(1, [1]);
    leader.excuseSilenceOf(2);
  }
  assert.equal(leader.role, Role.leader);
  assert.deepEqual(
    followersOf(leader).map(({ recentActive }) => recentActive),
    [false, false],
  );
  network.tick(manyTicks, [1]);
  assert.notEqual(leader.role, Role.leader);
});

test('a new member counts for the next check of the quorum, but has not responded', () => {
  const tracker = new Tracker(16, 1_024);
  tracker.switchTo({ configuration: { ...tracker.configuration, voters: [2] }, left: new Set() }, 1);
  assert.equal(tracker.isQuorumActive(), true);
  assert.equal(tracker.get(2)!.recentActive, false);
});
