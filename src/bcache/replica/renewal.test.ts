import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import { local } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { Pool } from '../test/pool.ts';

const all = Number.POSITIVE_INFINITY;

test('ttl returns how long a value is fresh, and touch extends this without a new value', async () => {
  const { cache, clock } = await local<unknown>({ ttl: '10s' });
  cache.set('k', { n: 1 }, { tags: ['t'] }).set('for ever', 1, Number.POSITIVE_INFINITY);
  clock.pass(4_000);
  assert.deepEqual([cache.ttl('k'), cache.ttl('for ever'), cache.ttl('none')], [6_000, all, undefined]);
  const value = cache.get('k');
  assert.deepEqual([cache.touch('k'), cache.ttl('k'), cache.get('k')], [true, 10_000, value]);
  assert.deepEqual([cache.touch('k', '1m'), cache.ttl('k')], [true, 60_000]);
  assert.deepEqual([cache.touch('none'), cache.has('none')], [false, false]);
  cache.invalidateTags('t');
  assert.equal(cache.touch('k'), false);
  cache.set('k', 1);
  assert.deepEqual([cache.touch('k', 0), cache.has('k')], [true, false]);
  cache.set('k', 1, 1_000);
  clock.pass(1_000);
  assert.equal(cache.touch('k'), false);
});

test('a renewal applies on all nodes, and does not restore a value that was overwritten or deleted elsewhere', () => {
  const pool = new Pool(['a', 'b', 'c']);
  const touch = (node: string, key: string): boolean =>
    pool.now(node).touch(pool.get(node).store.space(''), key, 60_000);
  for (const key of ['renewed', 'written', 'deleted']) pool.set('a', key, 'old', 10_000);
  pool.deliver();
  pool.pass(5_000);
  pool.set('b', 'written', 'new');
  pool.delete('b', 'deleted');
  // Later than the writes of b, which c has not received.
  pool.nowMs += 50;
  for (const key of ['renewed', 'written', 'deleted']) assert.equal(touch('c', key), true);
  pool.deliver();
  pool.pass(20_000);
  for (const [key, value] of [
    ['renewed', 'old'],
    ['written', 'new'],
    ['deleted', undefined],
  ] as const)
    assert.deepEqual(pool.values(key), [value, value, value], key);
});

test('a renewal in the same millisecond as a deletion does not restore the value, whichever nodes are involved', () => {
  const names = ['a', 'b', 'c', 'd'];
  const pool = new Pool(names);
  const touch = (node: string, key: string, ttlMs: number): boolean =>
    pool.now(node).touch(pool.get(node).store.space(''), key, ttlMs);
  for (const writer of names)
    for (const deleter of names)
      for (const renewer of names) {
        if (deleter === renewer) continue;
        const key = `${writer} ${deleter} ${renewer}`;
        pool.set(writer, key, 'old', 10_000);
        pool.deliver();
        assert.equal(touch(renewer, key, 60_000), true);
        pool.delete(deleter, key);
        pool.deliver();
        assert.deepEqual(new Set(pool.values(key)), new Set([undefined]), key);
      }
});

test('of several renewals on different nodes, the last one applies', () => {
  const names = ['a', 'b', 'c', 'd'];
  const pool = new Pool(names);
  for (const writer of names) {
    pool.set(writer, writer, 'value', 1_000);
    pool.deliver();
  }
  for (let i = 0; i < 20; i++) {
    pool.pass(900);
    for (const [index, key] of names.entries()) {
      const node = names[(i + index) % names.length]!;
      assert.equal(pool.now(node).touch(pool.get(node).store.space(''), key, 1_000), true);
      pool.deliver();
    }
  }
  for (const key of names) assert.deepEqual(new Set(pool.values(key)), new Set(['value']));
  pool.pass(1_100);
  for (const key of names) assert.deepEqual(new Set(pool.values(key)), new Set([undefined]));
});

test('deletePrefix deletes the keys with a prefix on all nodes, even if this node has evicted them, and no others', async () => {
  const hub = new MemoryHub();
  const make = (id: string, maxKeys: number) => createCache<number>({ bus: hub.bus(id), peerId: id, maxKeys });
  const [a, b] = await Promise.all([make('a', 3), make('b', 100)]);
  for (let i = 0; i < 10; i++) a.set(`user:${i}`, i);
  b.set('users', 1);
  const users = b.namespace<number>('n').set('user:1', 1);
  await until('b has all', () => b.stats().keys === 12);
  assert.ok(a.deletePrefix('user:') <= 3);
  await until('they are gone', () => b.stats().keys === 2);
  assert.deepEqual([b.has('users'), users.has('user:1')], [true, true]);
  a.set('user:1', 2);
  await until('a later one comes', () => b.get('user:1') === 2);
  assert.throws(() => a.deletePrefix(''), { code: 'bad-argument', message: /non-empty string/ });
  assert.throws(() => a.deletePrefix(1 as never), { code: 'bad-argument' });
  assert.throws(() => a.invalidateTags('\0prefix:user'), { code: 'bad-argument' });
  await Promise.all([a.close(), b.close()]);
});

test('a value that is older than the deletion of its prefix does not return, on existing and on new nodes', () => {
  const pool = new Pool(['a', 'b']);
  pool.set('a', 'user:1', 'old');
  pool.collect();
  const late = pool.wire;
  pool.wire = [];
  pool.nowMs += 10;
  const b = pool.now('b');
  b.deletePrefix(b.store.space(''), 'user:');
  pool.deliver();
  pool.wire.push(...late);
  pool.deliver();
  assert.deepEqual(pool.values('user:1'), [undefined, undefined]);
  pool.add('c');
  pool.meet();
  pool.connect('c', 'a');
  pool.deliver();
  pool.wire.push(...late.map((message) => ({ ...message, to: 'c' })));
  pool.deliver();
  pool.pass(5_000);
  assert.deepEqual(pool.values('user:1'), [undefined, undefined, undefined]);
  pool.pass(200_000, 1_000);
  assert.equal(pool.get('a').store.tombstones, 0);
  // Also on a node that joins when the deletion is old.
  pool.add('d');
  pool.meet();
  pool.connect('d', 'a');
  pool.deliver();
  pool.wire.push(...late.map((message) => ({ ...message, to: 'd' })));
  pool.deliver();
  assert.equal(pool.values('user:1')[3], undefined);
});

test('touch does not change the size of an entry', async () => {
  const { cache } = await local<unknown>({ store: new MapStore() });
  const { bytes } = cache.set('k', { n: 1 }, { tags: ['t'] }).stats();
  cache.touch('k', '1h');
  assert.equal(cache.stats().bytes, bytes);
  await cache.close();
});
