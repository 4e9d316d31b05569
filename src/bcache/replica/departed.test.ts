// The writes of a node that has died or restarted reach all nodes, even if an earlier write of it is lost.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../test/pool.ts';

/** Nodes a, b and c. No other node has received the last write of a. Its next writes reach only c. */
function withGap(): Pool {
  const pool = new Pool(['a', 'b', 'c']);
  pool.set('a', 'k', 'old');
  pool.deliver();
  pool.loses = () => true;
  pool.set('a', 'lost', 1);
  pool.collect();
  pool.loses = (from, to) => (from === 'a' || to === 'a') && to !== 'c';
  return pool;
}

function kill(pool: Pool, node: string): void {
  pool.replicas.delete(node);
  pool.meet();
  pool.loses = (_, to) => to === node;
}

function add(pool: Pool, node: string): void {
  const replica = pool.now(node);
  replica.increment(replica.store.space(''), 'n', 1, Number.POSITIVE_INFINITY);
}

test('a write that has expired since then still removes the value before it', () => {
  const pool = withGap();
  pool.set('a', 'k', 'new', 500);
  pool.deliver();
  assert.deepEqual(pool.values('k'), ['new', 'old', 'new']);
  kill(pool, 'a');
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('k'), [undefined, undefined]);
});

test('counts of the node are not lost if others have counted since then', () => {
  const pool = withGap();
  add(pool, 'a');
  pool.deliver();
  pool.nowMs += 10;
  add(pool, 'b');
  pool.deliver();
  assert.deepEqual(pool.values('n'), [1, 1, 2]);
  kill(pool, 'a');
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('n'), [2, 2]);
});

test('writes that the node made after an earlier absence are not lost', () => {
  const pool = withGap();
  pool.set('a', 'second', 2);
  pool.deliver();
  for (const [node, other] of ['bc', 'cb']) pool.get(node!).replicator.setPeers([other!]);
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('second'), [2, 2, 2]);
  pool.meet();
  pool.set('a', 'third', 3);
  pool.deliver();
  assert.deepEqual(pool.values('third'), [3, undefined, 3]);
  kill(pool, 'a');
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('third'), [3, 3]);
});

test('writes from before a restart are not lost, even if the node makes no further ones', () => {
  const pool = withGap();
  pool.set('a', 'second', 2);
  pool.deliver();
  assert.deepEqual(pool.values('second'), [2, undefined, 2]);
  kill(pool, 'a');
  pool.add('a', { incarnation: 9 });
  pool.meet();
  // The node takes its state from b, which does not have the write.
  pool.loses = (from, to) => from === 'c' && to === 'a';
  pool.connect('a', 'b');
  pool.deliver();
  pool.loses = () => false;
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('second'), [2, 2, 2]);
});

test('writes of a node that died in a partition reach the other side after any time', () => {
  const options = { deletionDelayMs: 10_000 };
  const pool = new Pool(['a', 'b', 'c', 'd', 'e'], options);
  pool.pass(2_000);
  const isLeft = (name: string): boolean => name === 'b' || name === 'c';
  pool.loses = (from, to) => isLeft(from) !== isLeft(to);
  pool.set('d', 'other', 1);
  pool.set('a', 'k', 'last');
  pool.deliver();
  pool.replicas.delete('a');
  for (const [name, { replicator }] of pool.replicas)
    replicator.setPeers([...pool.replicas.keys()].filter((other) => other !== name && isLeft(other) === isLeft(name)));
  pool.pass(60_000, 500);
  assert.deepEqual(pool.values('k'), [undefined, undefined, 'last', 'last']);
  pool.loses = () => false;
  pool.meet();
  pool.pass(10_000);
  assert.deepEqual(pool.values('k'), ['last', 'last', 'last', 'last']);
});

test('writes of a forgotten node reach nodes that started together behind a partition', () => {
  const options = { deletionDelayMs: 5_000 };
  const pool = new Pool(['a', 'b', 'c'], options);
  for (const node of ['a', 'b', 'c']) pool.set(node, `of ${node}`, node);
  pool.pass(2_000);
  pool.replicas.delete('c');
  pool.meet();
  pool.pass(20_000, 500);
  const isOld = (name: string): boolean => name === 'a' || name === 'b';
  pool.loses = (from, to) => isOld(from) !== isOld(to);
  for (const node of ['d', 'e']) pool.add(node, options);
  for (const [node, other] of ['de', 'ed']) pool.get(node!).replicator.setPeers([other!]);
  pool.set('d', 'of d', 'd');
  pool.connect('d', 'e');
  pool.pass(2_000);
  assert.deepEqual(pool.values('of d'), [undefined, undefined, 'd', 'd']);
  pool.loses = () => false;
  pool.meet();
  pool.pass(5_000);
  for (const node of ['a', 'b', 'c', 'd']) assert.deepEqual(pool.values(`of ${node}`), [node, node, node, node]);
});
