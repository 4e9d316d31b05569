import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, until } from '#testing';
import { createCache } from '../cache.ts';
import { connected, local } from '../test/local.ts';
import { Pool } from '../test/pool.ts';

const forEver = Number.POSITIVE_INFINITY;

function add(pool: Pool, node: string, by = 1, ttlMs = forEver): number | undefined {
  const replica = pool.now(node);
  return replica.increment(replica.store.space(''), 'n', by, ttlMs);
}

test('increment starts at 0 or at the number that was set, and its result is an ordinary number', async () => {
  const { cache } = await local<unknown>();
  assert.deepEqual([cache.increment('n'), cache.increment('n', 4), cache.increment('n', -2)], [1, 5, 3]);
  assert.deepEqual([cache.get('n'), cache.has('n'), [...cache.keys()], cache.stats().keys], [3, true, ['n'], 1]);
  cache.set('n', 10.5, { tags: ['t'] });
  assert.deepEqual([cache.increment('n', 0.25), cache.get('n')], [10.75, 10.75]);
  cache.invalidateTags('t');
  assert.deepEqual([cache.get('n'), cache.increment('n')], [undefined, 1]);
  cache.delete('n');
  assert.deepEqual([cache.has('n'), cache.increment('n')], [false, 1]);
  cache.set('n', 7);
  assert.equal(cache.get('n'), 7);
});

test('a value that is not a number cannot be incremented, and does not change', async () => {
  const { cache } = await local<unknown>();
  cache.set('text', 'a').set('much', Number.MAX_SAFE_INTEGER);
  const refused = (call: () => unknown, message: RegExp): void =>
    assert.throws(call, { code: 'bad-argument', message });
  refused(() => cache.increment('text'), /'text', which holds a string/);
  refused(() => cache.increment('much'), /'much', which holds a number.*safe range/);
  for (const by of ['1', Number.NaN, Number.POSITIVE_INFINITY, null])
    refused(() => cache.increment('n', by as never), /must be a finite number/);
  refused(() => cache.increment('n', 1, { ttl: 0 }), /ttl greater than 0/);
  refused(() => cache.increment('n', 1, { tags: ['t'] } as never), /increment has no option "tags"/);
  refused(() => cache.namespace('here', { mode: 'invalidate' }).increment('n'), /replicated values/);
  cache.increment('n');
  refused(() => cache.touch('n', 10), /cannot touch '.*' because it is a counter/);
  assert.deepEqual([cache.get('text'), cache.get('much'), cache.get('n')], ['a', Number.MAX_SAFE_INTEGER, 1]);
});

test('a counter as a rate limit: its time starts with the first change, and the next window begins at 0', async () => {
  const { cache, clock } = await local<number>();
  cache.increment('ip', 1, '1m');
  clock.pass(59_000);
  assert.deepEqual([cache.increment('ip', 1, '1m'), cache.ttl('ip')], [2, 1_000]);
  clock.pass(1_000);
  assert.deepEqual([cache.get('ip'), cache.increment('ip', 1, '1m'), cache.ttl('ip')], [undefined, 1, 60_000]);
});

test('a counter expires exactly after its time, even if the clock has fractions of milliseconds', async () => {
  const clock = new HandClock();
  // The wall clock has whole milliseconds, like that of the system.
  const wallMs = clock.wallMs.bind(clock);
  clock.wallMs = () => Math.floor(wallMs());
  const cache = await createCache<number>({ clock });
  for (let i = 0; i < 50; i++) {
    clock.pass(0.123456);
    assert.equal(cache.increment('n', 1, '1d'), 1);
    clock.pause(86_400_000);
    assert.equal(cache.get('n'), undefined);
  }
});

test('concurrent increments on several nodes are added up on all of them, even if messages are lost or late', () => {
  const pool = new Pool(['a', 'b', 'c']);
  for (let round = 0; round < 20; round++) {
    for (const node of ['a', 'b', 'c']) add(pool, node);
    pool.loses = () => round % 3 === 0;
    if (round % 4 === 1) pool.wire.reverse();
    pool.deliver();
  }
  pool.loses = () => false;
  pool.pass(5_000);
  assert.deepEqual(pool.values('n'), [60, 60, 60]);
});

test('a deletion removes the counts before it, including concurrent ones, and no later counts', () => {
  const pool = new Pool(['a', 'b', 'c']);
  for (const node of ['a', 'b']) add(pool, node, 10);
  pool.deliver();
  pool.nowMs += 10;
  pool.delete('c', 'n');
  pool.collect();
  const deletion = pool.wire;
  pool.wire = [];
  pool.nowMs += 10;
  add(pool, 'a');
  pool.deliver();
  pool.wire.push(...deletion);
  pool.deliver();
  assert.deepEqual(pool.values('n'), [undefined, undefined, undefined]);
  add(pool, 'b', 3);
  add(pool, 'a', 4);
  pool.deliver();
  assert.deepEqual(pool.values('n'), [7, 7, 7]);
});

test('if a number is set while others count, all nodes get the same result, including later counts', () => {
  for (const isLate of [true, false]) {
    const pool = new Pool(['a', 'b', 'c']);
    add(pool, 'a', 100);
    pool.deliver();
    pool.nowMs += 10;
    pool.set('b', 'n', 5);
    if (isLate) {
      pool.nowMs += 10;
      add(pool, 'a', 1);
    }
    pool.deliver();
    add(pool, 'c', 2);
    add(pool, 'a', 3);
    pool.deliver();
    assert.deepEqual(pool.values('n'), [10, 10, 10]);
  }
});

test('if a window ends on one clock first, it ends for all nodes, and they share the next one', () => {
  const pool = new Pool(['a', 'b']);
  pool.skewMs.set('b', 200);
  add(pool, 'a', 5, 1_000);
  pool.deliver();
  pool.nowMs += 900;
  // The window has ended for b, but not for a.
  add(pool, 'b', 1, 1_000);
  pool.deliver();
  add(pool, 'a', 1, 1_000);
  pool.deliver();
  pool.pass(200);
  assert.deepEqual(pool.values('n'), [2, 2]);
});

test('after a clock was wrong, all nodes have the same counter, whichever node has counted or set it', () => {
  const counted = new Pool(['a', 'b', 'c']);
  add(counted, 'a');
  counted.skewMs.set('a', 1_000);
  add(counted, 'a');
  counted.skewMs.set('b', -1_000);
  counted.pass(10_000);
  assert.deepEqual(counted.values('n'), [2, 2, 2]);
  const set = new Pool(['a', 'b', 'c']);
  set.pass(1_000);
  set.set('c', 'n', 10);
  set.nowMs += 2;
  add(set, 'a');
  set.skewMs.set('a', -3_000);
  set.pass(10_000);
  assert.deepEqual(set.values('n'), [11, 11, 11]);
});

test('a number that was filled while a clock became wrong, and was then incremented, is the same on all nodes', () => {
  const pool = new Pool(['a', 'b', 'c']);
  pool.pass(1_000);
  add(pool, 'b', 5);
  pool.deliver();
  pool.nowMs += 10;
  const a = pool.now('a');
  const startedAt = a.replicator.stamp();
  pool.nowMs += 10;
  pool.skewMs.set('a', 3_000);
  pool.now('a').fill(a.store.space(''), 'n', 100, { ttlMs: forEver }, startedAt, 10);
  add(pool, 'c');
  pool.deliver();
  pool.pass(10_000);
  assert.deepEqual(pool.values('n'), [101, 101, 101]);
});

test('a node that has restarted or evicted a counter continues to count, and others keep its earlier counts', () => {
  const pool = new Pool(['b']);
  pool.add('a', { maxKeys: 10 });
  pool.meet();
  pool.connect('a', 'b');
  pool.deliver();
  const held = (node: string): unknown => pool.get(node).store.entries.get(pool.get(node).store.space(''), 'n');
  add(pool, 'a', 5);
  pool.deliver();
  for (let i = 0; i < 20; i++) pool.set('a', `other${i}`, i);
  pool.deliver();
  assert.deepEqual([held('a'), add(pool, 'a'), held('b')], [undefined, 1, 5]);
  pool.deliver();
  add(pool, 'b');
  pool.deliver();
  assert.deepEqual(pool.values('n'), [7, 7]);
  pool.add('a');
  pool.meet();
  pool.connect('a', 'b');
  pool.deliver();
  add(pool, 'a');
  pool.deliver();
  assert.deepEqual(pool.values('n'), [8, 8]);
});

test('a counter with too many parts is combined into fewer, and its total stays correct', () => {
  const pool = new Pool(['a'], { maxKeys: 2 });
  const b = pool.add('b');
  pool.meet();
  pool.connect('b', 'a');
  pool.deliver();
  for (let i = 1; i <= 1_200; i++) {
    add(pool, 'a');
    pool.deliver();
    for (const other of ['x', 'y']) pool.set('a', other, i);
    pool.nowMs += 1;
  }
  assert.equal(add(pool, 'b', 0), 1_200);
  assert.ok(b.store.entries.extraAt(b.store.entries.find(b.store.space(''), 'n')).tags.length <= 502);
});

test('a hundred concurrent callers on three nodes lose no increment', async () => {
  const caches = await connected<number>(['a', 'b', 'c']);
  await Promise.all(
    Array.from({ length: 300 }, async (_, i) => {
      for (let turn = 0; turn < i % 7; turn++) await new Promise(setImmediate);
      caches[i % 3]!.increment('n');
    }),
  );
  await until('all have all', () => caches.every((cache) => cache.get('n') === 300));
  for (const cache of caches) await cache.close();
});

test('after a set number has expired, counts from before it do not return', () => {
  const pool = new Pool(['a', 'b', 'c']);
  pool.loses = (from, to) => from === 'c' && to === 'b';
  add(pool, 'c', 7);
  pool.deliver();
  pool.set('a', 'n', 1, 300);
  pool.deliver();
  pool.nowMs += 400;
  add(pool, 'b', 1);
  pool.loses = () => false;
  pool.pass(5_000);
  assert.deepEqual(pool.values('n'), [1, 1, 1]);
});
