import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { encodeTags, type PoolMember } from '../gossip/announcement.ts';
import { DownList } from './down-list.ts';
import { elasticReportMs, type GossipNode, LostNodes, nodesOf } from './lost-nodes.ts';

/** A cluster of a, b and c, as its leader sees it. `observer` creates another node, which does not lead at first. */
function cluster() {
  const clock = new HandClock();
  const gossip = new Map<string, GossipNode>();
  const members = new Set<string>();
  const nodes: LostNodes[] = [];
  const observer = (cluster = 'c') => {
    const state = { isLeading: false, isElastic: false };
    const lost = new LostNodes({
      down: new DownList(() => cluster),
      gossip: () => [...gossip.values()],
      members: () => [...members],
      isLeading: () => state.isLeading,
      isElastic: () => state.isElastic,
      clock,
    });
    nodes.push(lost);
    lost.poll();
    return { lost, state };
  };
  const { lost, state } = observer();
  state.isLeading = true;
  let lastId = 0;
  const join = (name: string): void => {
    gossip.set(name, { name, raftId: ++lastId, status: 'alive' });
    members.add(name);
    for (const node of nodes) node.onMembersChange();
  };
  const disconnect = (name: string): void => lost.onDisconnect(gossip.get(name)!.raftId);
  const report = (name: string, status: string): void => {
    gossip.set(name, { ...gossip.get(name)!, status });
    for (const node of nodes) node.poll();
  };
  const drop = (name: string): void => {
    members.delete(name);
    for (const node of nodes) node.onMembersChange();
  };
  const remove = (name: string, status = 'failed'): void => {
    disconnect(name);
    report(name, status);
    drop(name);
  };
  for (const name of 'abc') join(name);
  return { clock, gossip, lost, state, observer, join, disconnect, report, drop, remove };
}

test('a node that has failed is lost after its removal, and one that has left is not', () => {
  const { lost, report, remove } = cluster();
  report('c', 'failed');
  assert.deepEqual(lost.list(), []);
  remove('c');
  remove('b', 'left');
  assert.deepEqual(lost.list(), ['c']);
});

test('each new member replaces one lost node, and a node that returns replaces no other', () => {
  const { gossip, lost, join, remove } = cluster();
  join('d');
  for (const name of 'bcd') remove(name);
  gossip.delete('c');
  lost.onMembersChange();
  join('c');
  assert.deepEqual(lost.list(), ['b', 'd']);
  join('e');
  assert.deepEqual(lost.list(), ['d']);
  remove('e');
  assert.deepEqual(lost.list(), ['d', 'e']);
});

test('a rolling restart neither raises nor clears the warning', () => {
  const { lost, join, remove } = cluster();
  remove('c');
  remove('b', 'left');
  join('b');
  assert.deepEqual(lost.list(), ['c']);
});

test('a member that has announced its shutdown is not lost, even if the next leader has never seen it', () => {
  const { gossip, lost, state, observer, report, drop } = cluster();
  report('c', 'left');
  gossip.delete('c');
  state.isLeading = false;
  const next = observer();
  next.lost.down.merge(lost.down.record, true);
  next.state.isLeading = true;
  next.lost.poll();
  drop('c');
  assert.deepEqual(next.lost.down.record.nodes, []);
});

test('a member that keeps running after it has announced its shutdown is lost if it dies later', () => {
  const { lost, report, remove } = cluster();
  report('c', 'left');
  report('c', 'alive');
  remove('c');
  assert.deepEqual(lost.list(), ['c']);
});

test('many members that stop together do not displace a lost node from the list', () => {
  const { lost, join, report, remove } = cluster();
  const names = Array.from({ length: 70 }, (_, at) => `node${at}`);
  for (const name of names) join(name);
  remove('c');
  for (const name of names) report(name, 'left');
  const { version } = lost.down.record;
  lost.poll();
  assert.deepEqual([lost.list(), lost.down.record.version], [['c'], version]);
});

test('a replacement may join before gossip has noticed the crash, and the next leader knows that', () => {
  const { lost, state, observer, join, disconnect, report, drop } = cluster();
  disconnect('c');
  join('d');
  report('c', 'failed');
  const next = observer();
  next.lost.down.merge(lost.down.record, true);
  state.isLeading = false;
  next.state.isLeading = true;
  drop('c');
  assert.deepEqual([lost.list(), next.lost.list(), next.lost.down.record.nodes], [[], [], []]);
});

test('a node that only had no connection when another joined is lost if it dies later', () => {
  const { clock, gossip, lost, join, disconnect, remove } = cluster();
  disconnect('c');
  join('d');
  lost.onConnect(gossip.get('c')!.raftId);
  lost.poll();
  disconnect('b');
  clock.pass(30_000);
  join('e');
  for (const name of 'bc') remove(name);
  assert.deepEqual(lost.list(), ['b', 'c']);
});

test('a member is lost if it is removed before gossip notices its crash, or if gossip never knew it', () => {
  const { gossip, lost, report, drop } = cluster();
  drop('c');
  report('c', 'failed');
  gossip.delete('b');
  lost.poll();
  drop('b');
  assert.deepEqual(lost.list(), ['c', 'b']);
});

test('a node that an operator removes is not lost, before or after the leader has removed it', () => {
  const { lost, report, drop, remove } = cluster();
  remove('c');
  lost.forget('c');
  report('b', 'failed');
  lost.forget('b');
  drop('b');
  assert.deepEqual(lost.down.record.nodes, []);
});

test('a leader that has started after the loss learns it from a follower, and recognizes a replacement', () => {
  const { gossip, lost, state, observer, join, remove } = cluster();
  remove('c');
  gossip.delete('c');
  state.isLeading = false;
  const next = observer();
  next.state.isLeading = true;
  next.lost.down.merge(lost.down.record, false);
  assert.deepEqual(next.lost.list(), ['c']);
  join('d');
  next.lost.down.merge(lost.down.record, false);
  lost.down.merge(next.lost.down.record, true);
  assert.deepEqual([lost.list(), next.lost.list()], [[], []]);
});

test('a lost node expires only in a cluster whose size varies', () => {
  const { clock, gossip, lost, state, remove } = cluster();
  remove('c');
  gossip.delete('c');
  clock.pass(48 * elasticReportMs);
  lost.poll();
  remove('b');
  assert.deepEqual(lost.list(), ['c', 'b']);
  state.isElastic = true;
  lost.poll();
  assert.deepEqual(lost.list(), ['b']);
  clock.pass(elasticReportMs);
  lost.poll();
  assert.deepEqual(lost.list(), []);
});

test('the list survives a restart and a full disk, and a damaged or foreign file is ignored', async () => {
  const { lost, observer, remove } = cluster();
  const disk = { text: '', isFull: true };
  const replace = async (text: string): Promise<void> => {
    if (disk.isFull) throw new Error('the disk is full');
    disk.text = text;
  };
  await lost.down.load({ read: async () => '', replace });
  remove('c');
  await turn();
  disk.isFull = false;
  lost.poll();
  await turn();
  const loaded = async (text: string, cluster?: string): Promise<string[]> => {
    const restarted = observer(cluster).lost;
    await restarted.down.load({ read: async () => text, replace });
    return restarted.list();
  };
  assert.deepEqual(await loaded(disk.text), ['c']);
  assert.deepEqual(await loaded(disk.text, 'other'), []);
  for (const text of [disk.text.slice(0, 20), 'null', '{"cluster":"c","version":1,"nodes":[7]}'])
    assert.deepEqual(await loaded(text), []);
});

test('the nodes of another cluster or of none do not count, although they share the gossip pool', () => {
  const pool = ['ours', 'theirs', undefined].map((cluster, at) => {
    const tags: PoolMember['tags'] = new Map(Object.entries(encodeTags({ raftId: at + 1, cluster })));
    return { name: `node${at + 1}`, status: 'alive', tags } as PoolMember;
  });
  assert.deepEqual(nodesOf('ours', pool), [{ name: 'node1', status: 'alive', raftId: 1 }]);
  assert.deepEqual(nodesOf(undefined, pool), []);
});

test('a follower changes nothing in the list', () => {
  const { lost, observer, join, remove } = cluster();
  const follower = observer().lost;
  remove('c');
  follower.down.merge(lost.down.record, true);
  const { record } = follower.down;
  join('d');
  remove('b');
  assert.equal(follower.down.record, record);
});

test('a node that is already replaced does not use up the next new member', () => {
  const { lost, join, report, drop, remove } = cluster();
  report('c', 'failed');
  join('d');
  remove('b');
  join('e');
  drop('c');
  assert.deepEqual(lost.list(), []);
});

test('a member that returns is taken off the list, and a removed node that gossip still sees is not lost', () => {
  const { lost, report, drop } = cluster();
  report('c', 'failed');
  report('c', 'alive');
  drop('b');
  report('b', 'left');
  assert.deepEqual(lost.down.record.nodes, []);
});

test('a node that has announced its shutdown counts as having left, even after it has failed', () => {
  const tags: PoolMember['tags'] = new Map(
    Object.entries(encodeTags({ raftId: 1, cluster: 'c', isTerminating: true })),
  );
  assert.equal(nodesOf('c', [{ name: 'a', status: 'failed', tags } as PoolMember])[0]!.status, 'left');
});
