// Records that reach a node outside the sequence of their origin: with a lease, or from the second tier.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change } from '../core/record/change.ts';
import { Pool } from '../test/pool.ts';

const none = [undefined, undefined, undefined];

test('if nodes get different values of a key from the second tier, and their writer has died, they agree on one', () => {
  const written: Change[] = [];
  const pool = new Pool(['a', 'b', 'c'], { onWrite: (change) => written.push(change) });
  pool.set('a', 'known', 1);
  pool.pass(1_000);
  pool.loses = (from, to) => [from, to].includes('a');
  written.length = 0;
  pool.set('a', 'k', 'first');
  pool.now('b').recover(written[0]!);
  pool.nowMs += 100;
  pool.set('a', 'k', 'second');
  pool.collect();
  pool.replicas.delete('a');
  pool.meet();
  pool.now('c').recover(written[1]!);
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('k'), ['second', 'second']);
});

test('a record that one node received with a lease reaches all nodes, even if its writer dies', () => {
  const pool = new Pool(['a', 'b', 'c']);
  pool.set('a', 'known', 1);
  pool.pass(1_000);
  pool.loses = (from, to) => [from, to].includes('a');
  pool.set('a', 'k', 'filled');
  const { store } = pool.get('a');
  pool.now('b').replicator.mergeOutOfSequence(store.recordOf(store.space(''), 'k')!);
  pool.collect();
  pool.replicas.delete('a');
  pool.meet();
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('k'), ['filled', 'filled']);
});

test('a record from the second tier is not sent to others if its writer is unknown or has sent it before', () => {
  const written: Change[] = [];
  const onWrite = (change: Change): void => void written.push(change);
  new Pool(['before'], { onWrite }).set('before', 'old', 1);
  const pool = new Pool(['a', 'b'], { onWrite, maxKeys: 2 });
  for (const key of ['k1', 'k2', 'k3']) pool.set('a', key, key);
  pool.pass(1_000);
  assert.deepEqual(pool.values('k1'), [undefined, undefined]);
  for (const change of written.slice(0, 2)) assert.ok(pool.now('b').recover(change), change.key);
  pool.pass(1_000);
  assert.deepEqual([...pool.values('old'), ...pool.values('k1')], [undefined, 1, undefined, 'k1']);
  assert.equal(pool.get('b').replicator.stats.sent, 0);
});

test('a new node that reads the second tier before it has the full state does not forward these records', () => {
  const written: Change[] = [];
  const pool = new Pool(['a', 'b'], { onWrite: (change) => written.push(change) });
  pool.set('a', 'k', 1);
  pool.pass(1_000);
  pool.add('c');
  pool.meet();
  pool.connect('c', 'a');
  // It has received the positions of the others, and has requested the state.
  for (let round = 0; round < 2; round++) {
    const { wire } = pool;
    pool.wire = [];
    for (const { from, to, bytes } of wire) pool.now(to).replicator.step(from, bytes);
    pool.collect();
  }
  assert.equal(pool.get('c').replicator.isSyncing, true);
  assert.ok(pool.now('c').recover(written[0]!));
  pool.pass(5_000);
  assert.deepEqual([pool.get('c').replicator.stats.sent, pool.values('k')], [0, [1, 1, 1]]);
});

test('a counter that was deleted is not restored by an older deletion that arrives when the counter has just expired', () => {
  const pool = new Pool(['a', 'b', 'c']);
  const add = (name: string, ttlMs: number): unknown =>
    pool.now(name).increment(pool.get(name).store.space(''), 'n', 1, ttlMs);
  pool.pass(1_000);
  pool.loses = (from, to) => [from, to].includes('c');
  const c = pool.now('c');
  c.clear(c.store.space(''));
  pool.nowMs += 10;
  add('c', Number.POSITIVE_INFINITY);
  pool.deliver();
  pool.nowMs += 10;
  pool.delete('a', 'n');
  add('a', 500);
  pool.deliver();
  // The counter has expired, but no tick has removed it.
  pool.nowMs += 600;
  pool.loses = () => false;
  pool.connect('a', 'c');
  pool.connect('b', 'c');
  pool.deliver();
  pool.pass(10_000);
  assert.deepEqual(pool.values('n'), none);
});
