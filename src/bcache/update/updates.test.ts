import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause, systemClock } from '#base';
import { HandClock, until } from '#testing';
import type { Bus, BusMember } from '../bus/bus.ts';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import { ownerOf } from '../locks/owner.ts';
import type { CacheOptions } from '../options.ts';
import { closeAll, connected, local } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';

const names = ['a', 'b', 'c'];

const nodes = <V>(hub: MemoryHub, options: CacheOptions = {}): Promise<Cache<V>[]> => connected<V>(names, options, hub);

/** A key that a node coordinates. */
function keyOf(owner: string, members: readonly string[] = names): string {
  for (let i = 0; ; i++) if (ownerOf('', `k${i}`, members) === owner) return `k${i}`;
}

const addOne = (old = 0): number => old + 1;

test('no update is lost when several nodes update a key at the same time', async () => {
  const caches = await nodes<{ n: number }>(new MemoryHub());
  const calls = caches.flatMap((cache) =>
    Array.from({ length: 50 }, () => cache.update('k', async (old = { n: 0 }) => ({ n: old.n + 1 }))),
  );
  const results = (await Promise.all(calls)).map(({ n }) => n).sort((a, b) => a - b);
  const expected = Array.from({ length: 150 }, (_, i) => i + 1);
  assert.deepEqual(results, expected);
  await until('all have it', () => caches.every((cache) => cache.get('k')?.n === 150));
  await closeAll(caches);
});

test('a node has the value of its own update when the call returns, and namespaces have their own keys', async () => {
  const caches = await nodes<number>(new MemoryHub());
  const [a, b] = caches as [Cache<number>, Cache<number>];
  a.set('k', 100);
  const hits = b.namespace<number>('hits');
  for (let i = 1; i <= 5; i++) {
    assert.equal(await hits.update('k', addOne), i);
    assert.equal(hits.get('k'), i);
    assert.equal(await a.namespace<number>('hits').update('k', (old) => old!), i);
  }
  assert.equal(a.get('k'), 100);
  await closeAll(caches);
});

test('the function gets a copy that it may change; undefined deletes the key, null is a value', async () => {
  const { cache } = await local<{ views: number; seen: Set<string> } | null>();
  const first = await cache.update('s', (old) => old ?? { views: 1, seen: new Set(['/']) });
  assert.deepEqual(first, { views: 1, seen: new Set(['/']) });
  const before = cache.get('s');
  await cache.update('s', (old) => {
    old!.views++;
    old!.seen.add('/cart');
    return old!;
  });
  assert.deepEqual(cache.get('s'), { views: 2, seen: new Set(['/', '/cart']) });
  assert.equal(before!.views, 1);
  // Without a return it would delete the session.
  await assert.rejects(
    cache.update('s', (old) => {
      old!.views++;
      return undefined;
    }),
    { code: 'bad-argument', message: /return the modified value/ },
  );
  assert.equal(cache.get('s')!.views, 2);
  assert.equal(await cache.update('s', () => null), null);
  assert.equal(cache.get('s'), null);
  assert.equal(await cache.update('s', () => undefined), undefined);
  assert.equal(cache.has('s'), false);
});

test('an update keeps the time to live and the tags of a value, or sets those of its options', async () => {
  const { cache, clock } = await local<number>({ ttl: '1h' });
  await cache.update('new', addOne);
  assert.equal(cache.ttl('new'), 3_600_000);
  cache.set('k', 1, { ttl: '1m', tags: ['t'] });
  clock.pass(20_000);
  await cache.update('k', addOne);
  assert.equal(cache.ttl('k'), 40_000);
  await cache.update('k', addOne, '5m');
  assert.equal(cache.ttl('k'), 300_000);
  cache.invalidateTags('t');
  assert.equal(cache.has('k'), false);
  await cache.update('k', addOne, { ttl: '10s', tags: ['u'] });
  assert.deepEqual([cache.get('k'), cache.ttl('k')], [1, 10_000]);
  cache.invalidateTags('u');
  assert.equal(cache.has('k'), false);
  await cache.update('k', addOne, '1s');
  clock.pass(1_000);
  assert.equal(await cache.update('k', addOne), 1);
  await cache.update('k', addOne, { ttl: 0 });
  assert.equal(cache.has('k'), false);
});

test('a write of the same key that a node makes during its own update wins', async () => {
  const caches = await nodes<string>(new MemoryHub());
  for (const [i, cache] of caches.entries()) {
    await cache.update(`k${i}`, async () => {
      cache.set(`k${i}`, 'set');
      return 'updated';
    });
    assert.equal(cache.get(`k${i}`), 'set');
  }
  await closeAll(caches);
});

test('a counter can be updated, and counts on from there', async () => {
  const { cache } = await local<number>();
  cache.increment('n', 5, '1m');
  assert.equal(await cache.update('n', (old = 0) => old * 2), 10);
  assert.deepEqual([cache.ttl('n'), cache.increment('n')], [60_000, 11]);
});

test('if the function throws, or returns what cannot be stored, nothing has changed and the next update runs', async () => {
  const caches = await nodes<unknown>(new MemoryHub(), { maxBytes: 1000 });
  for (const cache of caches) {
    await cache.update('k', () => 'old');
    await assert.rejects(
      cache.update('k', () => {
        throw new Error('no stock');
      }),
      /no stock/,
    );
    await assert.rejects(
      cache.update('k', async () => Promise.reject(new Error('no database'))),
      /no database/,
    );
    await assert.rejects(
      cache.update('k', () => () => {}),
      { code: 'not-cloneable' },
    );
    await assert.rejects(
      cache.update('k', () => 'x'.repeat(2000)),
      { code: 'too-large' },
    );
    assert.equal(await cache.update('k', (old) => old), 'old');
  }
  await closeAll(caches);
});

test('a function that takes too long loses its lock, and what it returns later has no effect', async () => {
  const clock = new HandClock();
  const caches = await nodes<string>(new MemoryHub(), { clock });
  let finish!: (value: string) => void;
  const slow = caches[1]!.update('k', () => new Promise<string>((resolve) => (finish = resolve)), {
    hardTimeout: '2s',
  });
  slow.catch(() => {});
  await until('it runs', () => finish !== undefined);
  const next = caches[2]!.update('k', (old) => `${old} and next`);
  clock.pass(2_000);
  await assert.rejects(slow, { code: 'update-timeout', message: /'k' timed out after 2000 ms/ });
  finish('late');
  assert.equal(await next, 'undefined and next');
  await closeAll(caches);
});

test('a signal ends the wait of its caller', async () => {
  const { cache } = await local<number>();
  const controller = new AbortController();
  const waiting = cache.update('k', () => new Promise<number>(() => {}), { signal: controller.signal });
  controller.abort(new Error('the client has gone'));
  await assert.rejects(waiting, /the client has gone/);
  await assert.rejects(cache.update('k', addOne, { signal: controller.signal }), /the client has gone/);
  assert.equal(await cache.update('k', addOne), 1);
});

test('if a node dies while it updates a key, the others continue without its change', async () => {
  const hub = new MemoryHub();
  const caches = await nodes<number>(hub);
  const [a, b, c] = caches as [Cache<number>, Cache<number>, Cache<number>];
  const key = keyOf('a');
  await a.update(key, addOne);
  let isRunning = false;
  const dying = b.update(key, () => {
    isRunning = true;
    return new Promise<number>(() => {});
  });
  dying.catch(() => {});
  await until('it runs', () => isRunning);
  const next = c.update(key, addOne);
  hub.cut('b');
  assert.equal(await next, 2);
  await closeAll(caches);
});

test('if the node that coordinates a key dies, another one does', async () => {
  const hub = new MemoryHub();
  const caches = await nodes<number>(hub);
  const [, b, c] = caches as [Cache<number>, Cache<number>, Cache<number>];
  const key = keyOf('a');
  assert.equal(await b.update(key, addOne), 1);
  let calls = 0;
  const interrupted = b.update(key, (old) => {
    if (calls++ === 0) hub.cut('a');
    return addOne(old);
  });
  assert.equal(await interrupted, 2);
  // The first call was repeated, because its coordinator died before it had written the value.
  assert.equal(calls, 2);
  assert.equal(await c.update(key, addOne), 3);
  await closeAll(caches);
});

test('during a partition both sides update, and the later value wins afterwards', async () => {
  const hub = new MemoryHub();
  const caches = await nodes<string[]>(hub);
  const [a, b] = caches as [Cache<string[]>, Cache<string[]>];
  await a.update('k', () => ['both']);
  await until('all have it', () => caches.every((cache) => cache.has('k')));
  hub.cut('a');
  await a.update('k', (old = []) => [...old, 'a']);
  const updatedAtMs = Date.now();
  await until('it is later', () => Date.now() > updatedAtMs);
  await b.update('k', (old = []) => [...old, 'b']);
  hub.heal('a');
  await until('all agree', () => caches.every((cache) => cache.get('k')?.join() === 'both,b'));
  await closeAll(caches);
});

test('a function that updates its own key is refused, instead of waiting for itself', async () => {
  const { cache } = await local<number>();
  const own = cache.update('k', async () => (await cache.update('k', addOne)) + 1);
  await assert.rejects(own, { code: 'recursive-update', message: /'k' tried to update the same key/ });
  const inner = cache.update('k', async () =>
    cache.update('other', async () => cache.getOrSet('x', async () => cache.update('k', addOne))),
  );
  await assert.rejects(inner, { code: 'recursive-update' });
  assert.equal(await cache.update('k', async () => cache.update('other', addOne)), 1);
  assert.equal(await cache.update('k', addOne), 2);
});

test('close interrupts an update', async () => {
  const caches = await nodes<number>(new MemoryHub());
  const waiting = caches.map((cache) => cache.update('k', () => new Promise<number>(() => {})));
  const ended = waiting.map((call) => assert.rejects(call, { code: 'closed' }));
  await closeAll(caches);
  await Promise.all(ended);
  await assert.rejects(caches[0]!.update('k', addOne), { code: 'closed' });
});

test('an evicted value is updated in the second tier', async () => {
  const store = new MapStore();
  const set = store.set.bind(store);
  // The store is slower than the next update.
  store.set = (key, value) => pause(systemClock, 5).then(() => set(key, value));
  const caches = await nodes<number>(new MemoryHub(), { store, maxKeys: 1 });
  for (let i = 1; i <= 4; i++)
    for (const key of ['k', 'l']) assert.equal(await caches[i % 3]!.update(key, addOne), i, key);
  await closeAll(caches);
});

test('a value that the coordinator has evicted is updated where it is held; a deleted one is not', async () => {
  const hub = new MemoryHub();
  const key = keyOf('a');
  const [a, b, c] = (await Promise.all(
    names.map((id) => createCache<string>({ bus: hub.bus(id), peerId: id, maxKeys: id === 'a' ? 1 : 100 })),
  )) as [Cache<string>, Cache<string>, Cache<string>];
  b.set(key, 'first');
  await until('all have it', () => a.has(key) && c.has(key));
  const deliver = hub.deliver.bind(hub);
  hub.deliver = (from, to, bytes) => {
    if (from !== 'c' || to !== 'b') deliver(from, to, bytes);
  };
  c.set(key, 'second');
  await until('the coordinator has it', () => a.get(key) === 'second');
  a.set('other', '');
  assert.equal(await b.update(key, (old) => `${old} and more`), 'first and more');
  c.delete(key);
  await until('the coordinator knows it', () => a.stats().tombstones > 0);
  assert.equal(await b.update(key, (old) => `${old}`), 'undefined');
  await closeAll([a, b, c]);
});

test('updates work over a bus that reports only the ids of its members', async () => {
  const hub = new MemoryHub();
  const open = (peerId: string): Promise<Cache<number>> => {
    const bus = hub.bus(peerId);
    const plain: Bus = {
      start: (handlers) => bus.start(handlers),
      members: () => bus.members().map(({ id, address }): BusMember => ({ id, address })),
      broadcast: (bytes) => bus.broadcast(bytes),
      send: (to, bytes) => bus.send(to, bytes),
      stop: (timeoutMs) => bus.stop(timeoutMs),
      stats: () => bus.stats(),
    };
    return createCache<number>({ bus: plain, peerId });
  };
  const caches = await Promise.all(names.map(open));
  await Promise.all(caches.flatMap((cache) => [1, 2, 3].map(() => cache.update('k', addOne))));
  await until('all have the sum', () => caches.every((cache) => cache.get('k') === 9));
  await closeAll(caches);
});

test('wrong arguments of update are refused', async () => {
  const { cache } = await local<number>();
  const refused = (call: Promise<unknown>, message: RegExp) => assert.rejects(call, { code: 'bad-argument', message });
  await refused(cache.update(1 as never, addOne), /key must be a string/);
  await refused(cache.update('k', 5 as never), /function that returns/);
  await refused(cache.update('k', addOne, { timeout: 5 } as never), /update has no option "timeout"/);
  await refused(cache.update('k', addOne, 'soon'), /ttl must be/);
  await refused(cache.namespace<number>('here', { mode: 'invalidate' }).update('k', addOne), /replicated values/);
});
