import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn, until } from '#testing';
import { type Cache, createCache } from '../cache.ts';
import type { CacheOptions } from '../options.ts';
import { closeAll, connected } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';

interface Session {
  readonly user: number;
}

const start = (options: CacheOptions, names = ['a', 'b', 'c']): Promise<Cache<unknown>[]> => connected(names, options);

test('sessions and counters survive evictions, and a restart of every process', async () => {
  const store = new MapStore();
  const options = { store, maxKeys: 20 };
  let caches = await start(options);
  const counts = new Map<string, number>();
  for (let round = 0; round < 3; round++) {
    const sessions = caches.map((cache) => cache.namespace<Session>('sessions', { ttl: '30m' }));
    for (let user = 0; user < 60; user++) {
      const [one, other] = [sessions[user % 3]!, sessions[(user + 1) % 3]!];
      if (round === 0) one.set(`s${user}`, { user });
      else assert.deepEqual(await other.async.get(`s${user}`), { user }, `round ${round}`);
      assert.equal(await one.async.touch(`s${user}`), true, `round ${round}, s${user}`);
      // Some calls wait for the sum, and others do not.
      const key = `visits ${user % 40}`;
      const counter = caches[(user + round) % 3]!;
      counts.set(key, (counts.get(key) ?? 0) + 2);
      counter.increment(key);
      await counter.async.increment(key);
    }
    for (const cache of caches) await cache.flush();
    await closeAll(caches);
    caches = await start(options);
  }
  for (const [key, count] of counts) assert.equal(await caches[0]!.async.get(key), count, key);
  await closeAll(caches);
});

test('a counter continues after a restart, although increment does not wait for the store', async () => {
  const store = new MapStore();
  const [before] = await start({ store }, ['a']);
  for (let i = 0; i < 7; i++) before!.increment('n', 1, '1h');
  await before!.close();
  const caches = await start({ store });
  // Only the memory is known at once.
  assert.equal(caches[0]!.increment('n'), 1);
  assert.equal(caches[1]!.increment('n', 10), 10);
  await until('all nodes have the sum', () => caches.every((cache) => cache.get('n') === 18));
  assert.equal(await caches[2]!.async.increment('n'), 19);
  await Promise.all(caches.map((cache) => cache.flush()));
  await closeAll(caches);
  const [after] = await start({ store }, ['a']);
  assert.equal(await after!.async.get('n'), 19);
  assert.ok((await after!.async.ttl('n'))! <= 3_600_000);
  after!.delete('n');
  assert.equal(after!.increment('n'), 1);
  await after!.flush();
  assert.equal(after!.get('n'), 1, 'a deleted counter begins again');
  await after!.close();
});

test('a number that was set, and evicted before or after the store had it, continues to count', async () => {
  for (const isStored of [false, true]) {
    const [cache] = await start({ store: new MapStore(), maxKeys: 1 }, ['a']);
    cache!.set('n', 5);
    if (isStored) await cache!.flush();
    cache!.set('other', 1);
    cache!.increment('n');
    await cache!.flush();
    assert.equal(await cache!.async.get('n'), 6);
    cache!.set('n', 'text').set('other', 1).increment('n');
    await cache!.flush();
    assert.equal(await cache!.async.get('n'), 1, 'a count replaces a text');
    await cache!.close();
  }
});

test('a counter that the memory has is not read from the store, except before it is written there', async () => {
  const store = new MapStore();
  const clock = new HandClock();
  const caches = await start({ store, clock });
  await caches[0]!.async.increment('n');
  await until('all nodes have it', () => caches.every((cache) => cache.has('n')));
  clock.pass(10_000);
  for (const cache of caches) {
    await cache.async.get('n');
    await cache.flush();
    store.reads = 0;
    for (let i = 0; i < 100; i++) await cache.async.increment('n');
    assert.equal(store.reads, 0);
    await cache.flush();
    assert.equal(store.reads, 1, 'the counts of one turn are written together');
  }
  assert.equal(await caches[0]!.async.get('n'), 301);
  await closeAll(caches);
});

test('no count is lost if a counter is evicted many times before the store has it', async () => {
  for (const maxKeys of [1, 2]) {
    const [cache] = await start({ store: new MapStore(), maxKeys }, ['a']);
    for (let i = 0; i < 30; i++) {
      cache!.increment(`k${i % 3}`);
      if (i % 5 === 0) await turn(1);
    }
    await cache!.flush();
    for (const key of ['k0', 'k1', 'k2']) assert.equal(await cache!.async.get(key), 10, `${maxKeys} keys, ${key}`);
    await cache!.close();
  }
});

test('no count is lost while nodes evict counters', async () => {
  // The clock stands still, because a node that pauses for a second loses its lease on a counter.
  for (const maxKeys of [1, 2, 3, 8]) {
    const caches = await start({ store: new MapStore(), maxKeys, clock: new HandClock() });
    for (let round = 0; round < 3; round++)
      for (let i = 0; i < 5; i++) {
        caches[0]!.increment(`k${i}`);
        await caches[1]!.async.increment(`k${i}`, 10);
      }
    for (const cache of caches) await cache.flush();
    for (const cache of caches) assert.deepEqual(Object.keys(cache.stats().namespaces), ['']);
    for (const cache of caches)
      for (let i = 0; i < 5; i++) assert.equal(await cache.async.get(`k${i}`), 33, `${maxKeys} keys, k${i}`);
    await closeAll(caches);
  }
});

test('the methods of cache.async do the same as the others, and also see the store', async () => {
  const store = new MapStore();
  const clock = new HandClock();
  const cache = await createCache<unknown>({ store, clock, maxKeys: 1 });
  cache.set('a', null, '1m').set('b', 2).set('c', 3);
  assert.deepEqual([cache.get('a'), cache.has('b')], [undefined, false]);
  assert.equal(await cache.async.get('a'), null);
  assert.deepEqual(
    [...(await cache.async.getMany(['c', 'none', 'a', 'b']))],
    [
      ['c', 3],
      ['a', null],
      ['b', 2],
    ],
  );
  assert.deepEqual([await cache.async.has('b'), await cache.async.has('none')], [true, false]);
  assert.deepEqual([await cache.async.ttl('a'), await cache.async.ttl('none')], [60_000, undefined]);
  assert.equal(await cache.async.touch('a', '2m'), true);
  assert.equal(await cache.async.touch('none'), false);
  cache.set('other', 1);
  assert.equal(await cache.async.ttl('a'), 120_000);
  assert.equal(await cache.async.increment('b', 5), 7);
  await assert.rejects(cache.async.increment('a'), { code: 'bad-argument' });
  await assert.rejects(cache.async.get(1 as never), { code: 'bad-argument' });
  cache.delete('b');
  assert.equal(await cache.async.get('b'), undefined);
  clock.pass(120_000);
  assert.equal(await cache.async.get('a'), undefined);
  await cache.close();
  await assert.rejects(cache.async.get('a'), { code: 'closed' });

  const plain = await createCache<number>();
  plain.set('k', 1);
  assert.deepEqual([await plain.async.get('k'), await plain.async.get('none')], [1, undefined]);
  await plain.close();
});
