import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { Network } from '../test/network.ts';
import { compactionFloor } from './compaction-floor.ts';

test('a lagging follower keeps its entries while it is silent, until it needs a snapshot anyway', () => {
  const network = new Network([1, 2, 3], { checkQuorum: true });
  const leader = network.elect(1);
  const follower = () => leader.status().peers.find(({ id }) => id === 3)!;
  const floor = (trailingFrom: number, firstIndex = 1) =>
    compactionFloor(leader.status(), undefined, trailingFrom, firstIndex, () => false);
  const { matchIndex } = follower();
  network.isolate(3);
  for (let at = 0; at < 5; at++) leader.propose(utf8('x'));
  network.settle();
  while (follower().mayBeActive) network.tick(1, [1]);
  assert.deepEqual([floor(0), floor(matchIndex + 2)], [matchIndex, matchIndex + 2]);
  network.tick(35, [1]);
  assert.equal(floor(0, matchIndex + 1), matchIndex);
  assert.equal(floor(0, matchIndex + 2), matchIndex + 5);
});

test('nothing is kept for a member that has exited, but only once it is inactive', () => {
  const network = new Network([1, 2, 3], { checkQuorum: true });
  const leader = network.elect(1);
  const follower = () => leader.status().peers.find(({ id }) => id === 3)!;
  const floor = () => compactionFloor(leader.status(), undefined, 0, 1, (id) => id === 3);
  const { matchIndex } = follower();
  network.isolate(3);
  leader.propose(utf8('x'));
  network.settle();
  assert.equal(floor(), matchIndex);
  while (follower().mayBeActive) network.tick(1, [1]);
  assert.equal(floor(), matchIndex + 1);
});
