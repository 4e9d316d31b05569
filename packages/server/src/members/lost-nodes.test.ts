import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '@dcache/testing';
import { encodeTags, type PoolMember } from './announcement.js';
import { type GossipNode, LostNodes, nodesOf } from './lost-nodes.js';

/** A cluster of a, b and c, as a node sees it. */
function cluster(isVoter = true) {
  const clock = new HandClock();
  const gossip = new Map<string, GossipNode>();
  const members = new Set<string>();
  const announced: (readonly string[] | undefined)[] = [];
  const lost = new LostNodes({
    gossip: () => [...gossip.values()],
    members: () => [...members],
    isVoter: () => isVoter,
    announce: (names) => announced.push(names),
    clock,
  });
  let lastId = 0;
  const join = (name: string): void => {
    gossip.set(name, { name, raftId: ++lastId, status: 'alive' } as GossipNode);
    members.add(name);
    lost.onMembersChange();
  };
  const disconnect = (name: string): void => lost.onDisconnect(gossip.get(name)!.raftId);
  const remove = (name: string, status: GossipNode['status'] = 'failed'): void => {
    disconnect(name);
    gossip.set(name, { ...gossip.get(name)!, status });
    members.delete(name);
    lost.onMembersChange();
  };
  for (const name of 'abc') join(name);
  return { clock, gossip, lost, announced, join, disconnect, remove };
}

test('a node that has failed is lost after its removal, and one that has left is not', () => {
  const { gossip, lost, remove } = cluster();
  gossip.set('c', { ...gossip.get('c')!, status: 'failed' });
  assert.deepEqual(lost.list(), []);
  remove('c');
  remove('b', 'left');
  assert.deepEqual(lost.list(), ['c']);
});

test('a node lists what live nodes announce unless it knows the name, and announces only what it has seen', () => {
  const { gossip, lost, announced, remove } = cluster();
  gossip.set('b', { ...gossip.get('b')!, lostNodes: ['earlier', 'c'] });
  remove('c', 'left');
  assert.deepEqual([lost.list(), announced.at(-1)], [['earlier'], undefined]);
  remove('b');
  assert.deepEqual([lost.list(), announced.at(-1)], [['b'], ['b']]);
});

test('a node that does not vote announces nothing', () => {
  const { lost, announced, remove } = cluster(false);
  remove('c');
  assert.deepEqual([lost.list(), announced.at(-1)], [['c'], undefined]);
});

test('each new member replaces one lost node, and a node that returns replaces no other', () => {
  const { lost, join, remove } = cluster();
  join('d');
  for (const name of 'bcd') remove(name);
  join('c');
  assert.deepEqual(lost.list(), ['b', 'd']);
  join('e');
  assert.deepEqual(lost.list(), ['d']);
  remove('e');
  assert.deepEqual(lost.list(), ['d', 'e']);
});

test('a replacement may join before gossip has noticed the crash', () => {
  const { lost, join, disconnect, remove } = cluster();
  disconnect('c');
  join('d');
  remove('c');
  assert.deepEqual(lost.list(), []);
});

test('a node that only had no connection when another joined is lost if it dies later', () => {
  const { clock, gossip, lost, join, disconnect, remove } = cluster();
  disconnect('c');
  join('d');
  lost.onConnect(gossip.get('c')!.raftId);
  disconnect('b');
  clock.pass(30_000);
  join('e');
  for (const name of 'bc') remove(name);
  assert.deepEqual(lost.list(), ['b', 'c']);
});

test('a node that has started from a snapshot recognizes a replacement in its first change of the members', () => {
  const { clock, gossip, join, remove } = cluster();
  let members = ['a', 'b', 'c'];
  const restored = new LostNodes({
    gossip: () => [...gossip.values()],
    members: () => members,
    isVoter: () => true,
    announce() {},
    clock,
  });
  restored.onDisconnect(gossip.get('c')!.raftId);
  join('d');
  members = ['a', 'b', 'c', 'd'];
  restored.onMembersChange();
  remove('c');
  members = ['a', 'b', 'd'];
  restored.onMembersChange();
  assert.deepEqual(restored.list(), []);
});

test('the nodes of another cluster or of none do not count, although they share the gossip pool', () => {
  const pool = ['ours', 'theirs', undefined].map((cluster, at) => {
    const tags: PoolMember['tags'] = new Map(Object.entries(encodeTags({ raftId: at + 1, cluster, lostNodes: ['x'] })));
    return { name: `node${at + 1}`, status: 'alive', tags } as PoolMember;
  });
  assert.deepEqual(nodesOf('ours', pool), [{ name: 'node1', status: 'alive', raftId: 1, lostNodes: ['x'] }]);
  assert.deepEqual(nodesOf(undefined, pool), []);
});
