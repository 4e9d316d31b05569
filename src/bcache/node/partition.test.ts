// Writes and deletions on two sides of a partition that lasts longer than deletions are kept.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../test/pool.ts';

const options = { deletionDelayMs: 10_000 };

/** Nodes a, b and x on one side, and c and d on the other. From now on the sides are disconnected. */
function split(): Pool {
  const pool = new Pool(['a', 'b', 'x', 'c', 'd'], options);
  pool.pass(2_000);
  pool.set('a', 'k', 'deleted since');
  pool.set('x', 'other', 'kept');
  pool.deliver();
  pool.loses = (from, to) => isLeft(from) !== isLeft(to);
  see(pool);
  return pool;
}

function isLeft(name: string): boolean {
  return name === 'a' || name === 'b' || name === 'x';
}

/** Each node only has the members on its side. */
function see(pool: Pool): void {
  for (const [name, { replicator }] of pool.replicas)
    replicator.setPeers([...pool.replicas.keys()].filter((other) => other !== name && isLeft(other) === isLeft(name)));
}

function kill(pool: Pool, name: string): void {
  pool.replicas.delete(name);
  see(pool);
}

function heal(pool: Pool): void {
  pool.loses = () => false;
  pool.meet();
  for (const name of pool.replicas.keys())
    for (const other of pool.replicas.keys()) if (name < other) pool.connect(name, other);
  pool.pass(10_000);
}

test('a node that was started during the partition removes what the other side has deleted', () => {
  const pool = split();
  // The node that deleted the key dies, so no log contains the deletion.
  pool.delete('x', 'k');
  pool.pass(1_000);
  kill(pool, 'x');
  pool.pass(30_000, 500);
  // It has received its values from d, and was never disconnected from any node.
  pool.replicas.delete('c');
  pool.add('c', { ...options, incarnation: 99 });
  see(pool);
  pool.connect('c', 'd');
  pool.set('c', 'written', 'on this side');
  pool.pass(2_000);
  assert.equal(pool.get('c').store.entries.get(pool.get('c').store.space(''), 'k'), 'deleted since');
  heal(pool);
  assert.deepEqual(pool.values('k'), [undefined, undefined, undefined, undefined]);
  assert.deepEqual(new Set(pool.values('written')), new Set(['on this side']));
  assert.deepEqual(new Set(pool.values('other')), new Set(['kept']));
});

test('it also removes them if the node from which it has received its values has left', () => {
  const pool = split();
  pool.delete('x', 'k');
  pool.pass(1_000);
  kill(pool, 'x');
  pool.pass(30_000, 500);
  pool.replicas.delete('c');
  pool.add('c', { ...options, incarnation: 99 });
  see(pool);
  pool.connect('c', 'd');
  pool.pass(2_000);
  kill(pool, 'd');
  pool.pass(2_000);
  heal(pool);
  assert.deepEqual(pool.values('k'), [undefined, undefined, undefined]);
});

test('the other nodes remove what a node has deleted that was started and left during the partition', () => {
  const pool = split();
  pool.replicas.delete('c');
  pool.add('c', { ...options, incarnation: 99 });
  see(pool);
  pool.connect('c', 'd');
  pool.pass(1_000);
  pool.delete('c', 'k');
  pool.pass(1_000);
  kill(pool, 'c');
  pool.pass(30_000, 500);
  pool.replicas.delete('b');
  pool.add('b', { ...options, incarnation: 98 });
  see(pool);
  pool.connect('b', 'a');
  pool.pass(1_000);
  heal(pool);
  assert.deepEqual(pool.values('k'), [undefined, undefined, undefined, undefined]);
});

test('a new node also receives the data of nodes that have left', () => {
  const pool = new Pool(['a', 'b'], options);
  pool.set('a', 'k', 'of one who is gone');
  pool.pass(2_000);
  pool.replicas.delete('a');
  pool.meet();
  pool.pass(30_000, 500);
  pool.add('c', { ...options, incarnation: 99 });
  pool.meet();
  pool.connect('c', 'b');
  pool.pass(5_000);
  assert.deepEqual(pool.values('k'), ['of one who is gone', 'of one who is gone']);
});
