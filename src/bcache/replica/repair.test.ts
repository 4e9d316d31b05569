// Recovery after lost messages and long absences.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeMessage, MessageType } from '../core/replication/message.ts';
import { Pool } from '../test/pool.ts';

test('a value whose tag was invalidated on the other side of a long partition does not return', () => {
  const pool = new Pool(['a', 'b', 'c', 'd'], { deletionDelayMs: 10_000 });
  pool.pass(2_000);
  // Two nodes on each side, so that none is alone and counts as stale.
  const isLeft = (name: string): boolean => name === 'a' || name === 'b';
  pool.loses = (from, to) => isLeft(from) !== isLeft(to);
  const [a, d] = [pool.get('a'), pool.get('d')];
  a.set(a.store.space(''), 'k', 1, { ttlMs: Number.POSITIVE_INFINITY, tags: ['t'] });
  pool.deliver();
  pool.pass(1_000);
  d.invalidate(d.store.space(''), 't');
  pool.pass(60_000, 500);
  assert.equal(pool.get('c').store.tombstones, 0);
  assert.deepEqual(pool.values('k'), [1, 1, undefined, undefined]);
  pool.loses = () => false;
  pool.pass(10_000);
  assert.deepEqual(pool.values('k'), [undefined, undefined, undefined, undefined]);
});

test('after a long partition, deletions apply on both sides, even if the node that made them has restarted', () => {
  const options = { deletionDelayMs: 10_000 };
  const pool = new Pool(['a', 'd', 'b', 'c'], options);
  pool.pass(2_000);
  pool.set('a', 'k', 'deleted since');
  pool.deliver();
  const isLeft = (name: string): boolean => name === 'a' || name === 'd';
  pool.loses = (from, to) => isLeft(from) !== isLeft(to);
  for (const [name, other] of ['ad', 'da', 'bc', 'cb']) pool.get(name!).replicator.setPeers([other!]);
  pool.delete('c', 'k');
  pool.pass(1_000);
  pool.add('c', { ...options, incarnation: 99 }).replicator.alone();
  pool.get('b').replicator.setPeers([]);
  pool.pass(60_000, 500);
  // The restarted node is the first to reconnect.
  pool.set('c', 'other', 1);
  pool.meet();
  pool.loses = (from, to) => from === 'b' || to === 'b';
  pool.pass(5_000);
  pool.loses = () => false;
  pool.pass(10_000);
  assert.deepEqual(pool.values('k').slice(0, 3), [undefined, undefined, undefined]);
});

test('a node that was paused for longer than deletions are kept sends nothing before it has taken a full state', () => {
  const pool = new Pool(['a', 'b', 'c'], { deletionDelayMs: 10_000 });
  pool.set('a', 'k', 'deleted meanwhile');
  pool.deliver();
  pool.pass(3_000);
  pool.paused.add('c');
  pool.nowMs += 100;
  pool.delete('a', 'k');
  pool.deliver();
  pool.pass(60_000, 500);
  assert.equal(pool.get('a').store.tombstones, 0);
  // It resumes and writes at once. The messages in its sockets are lost.
  pool.wire = [];
  pool.paused.delete('c');
  pool.set('c', 'written at once', 1);
  pool.collect();
  const updates = pool.wire.filter(({ from, bytes }) => from === 'c' && bytes[0] === MessageType.updates);
  assert.equal(updates.length, 0);
  assert.equal(pool.get('c').replicator.isSyncing, true);
  pool.deliver();
  pool.pass(5_000);
  assert.deepEqual(pool.values('k'), [undefined, undefined, undefined]);
  assert.deepEqual(pool.values('written at once'), [1, 1, 1]);
  assert.equal(pool.get('c').replicator.isSyncing, false);
});

test('a new node receives the complete state while others write', () => {
  const pool = new Pool(['a', 'b'], { maxKeys: 20_000, logBytes: 20_000 });
  for (let i = 0; i < 3_000; i++) pool.set('a', `k${i}`, i);
  pool.deliver();
  pool.add('c', { maxKeys: 20_000, logBytes: 20_000 });
  pool.meet();
  pool.connect('c', 'a');
  // After every few messages of the state, a node writes, deletes or overwrites a value.
  for (let round = 0; pool.wire.length > 0 && round < 500; round++) {
    const [message, ...rest] = pool.wire;
    pool.wire = rest;
    pool.get(message!.to).replicator.step(message!.from, message!.bytes);
    pool.set('b', `k${round * 7}`, 'overwritten');
    pool.delete('a', `k${round * 11 + 1}`);
    pool.collect();
  }
  pool.deliver();
  pool.pass(5_000);
  const held = (name: string): string[] => {
    const { store } = pool.get(name);
    return [...store.entries.keysOf(store.space(''))]
      .map((key) => `${key} ${store.entries.valueAt(store.entries.find(store.space(''), key))}`)
      .sort();
  };
  assert.ok(held('a').length > 1_000);
  assert.deepEqual(held('c'), held('a'));
  assert.deepEqual(held('b'), held('a'));
});

test('nodes that have left need no memory after deletionDelay', () => {
  const pool = new Pool(['a', 'b'], { deletionDelayMs: 5_000 });
  for (let i = 0; i < 30; i++) {
    const name = `guest${i}`;
    pool.add(name, { deletionDelayMs: 5_000, incarnation: 100 + i });
    pool.meet();
    pool.connect(name, 'a');
    pool.deliver();
    pool.set(name, `of ${name}`, i);
    pool.deliver();
    pool.replicas.delete(name);
    pool.meet();
  }
  assert.ok(pool.get('a').replicator.origins > 30);
  pool.pass(15_000, 500);
  for (const name of ['a', 'b']) assert.ok(pool.get(name).replicator.origins <= 2, name);
  assert.deepEqual(pool.values('of guest7'), [7, 7]);
  // A full state that mentions them does not restore them.
  const { origin } = pool.get('b').replicator;
  pool.wire.push({ from: 'b', to: 'a', bytes: encodeMessage({ type: MessageType.tooOld, origin, reach: 9 }) });
  pool.deliver();
  assert.equal(pool.get('a').replicator.stats.states, 1);
  assert.ok(pool.get('a').replicator.origins <= 2);
});

test('the writes of a dead node reach all living ones, even if an earlier write is lost', () => {
  const pool = new Pool(['a', 'b', 'c']);
  pool.set('a', 'first', 1);
  pool.deliver();
  pool.loses = () => true;
  pool.set('a', 'lost', 1);
  pool.collect();
  pool.loses = (_, to) => to === 'c';
  pool.set('a', 'second', 2);
  pool.collect();
  // It dies, and no other node has the write before the last one.
  pool.replicas.delete('a');
  pool.loses = (_, to) => to === 'a';
  pool.meet();
  pool.deliver();
  assert.deepEqual(pool.values('second'), [2, undefined]);
  pool.pass(60_000, 1_000);
  assert.deepEqual(pool.values('second'), [2, 2]);
});

test('a node receives missing updates once, and not again for each part that arrives', () => {
  const pool = new Pool(['a', 'b']);
  pool.pass(1_000);
  pool.loses = () => true;
  for (let i = 0; i < 300; i++) {
    pool.set('a', `k${i}`, i);
    pool.collect();
  }
  pool.loses = () => false;
  let updates = 0;
  const b = pool.get('b').replicator;
  const step = b.step.bind(b);
  b.step = (from, bytes) => {
    if (bytes[0] === MessageType.updates) updates++;
    step(from, bytes);
  };
  pool.pass(5_000);
  assert.deepEqual(pool.values('k299'), [299, 299]);
  assert.equal(updates, 300);
});
