import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import { openNextCache } from './next-cache.ts';

/** A second copy of the module, as in the bundle of a proxy. */
const copy: { openNextCache: typeof openNextCache } = await import(`${import.meta.resolve('./next-cache.ts')}?copy`);

test('all copies of the handlers in a process share the cache that has their options', async () => {
  const first = await openNextCache({ cluster: 'shop', maxKeys: 10 });
  for (const open of [openNextCache, copy.openNextCache]) {
    assert.equal(await open({ cluster: 'shop', maxKeys: 10 }), first);
    assert.notEqual(await open({ cluster: 'blog', maxKeys: 10 }), first);
  }
  const withBus = await openNextCache({ bus: new MemoryHub().bus('a') });
  assert.equal(await copy.openNextCache({ bus: new MemoryHub().bus('a') }), withBus);
  assert.notEqual(await openNextCache({ bus: new MemoryHub().bus('a') }), withBus);
  const own = await createCache();
  assert.equal((await copy.openNextCache(own)).cache, own);
});

test('a new server stops waiting for a silent peer after 5 seconds', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const old = await createCache({ clock, bus: hub.bus('old') });
  context.mock.method(hub, 'deliver', () => {});
  const starting = createCache({ clock, bus: hub.bus('new') });
  await setImmediate();
  clock.pass(1_000);
  const cache = await starting;
  const { synced } = await openNextCache(cache);
  const isSyncedAfter = (ms: number): Promise<boolean> => {
    clock.pass(ms);
    return Promise.race([synced.then(() => true), setImmediate(false)]);
  };
  const states = [await isSyncedAfter(4_999), await isSyncedAfter(1)];
  await Promise.all([old, cache].map((node) => node.close({ timeout: 0 })));
  assert.deepEqual(states, [false, true]);
});

test('the time that a handler needs to open its cache counts toward the 5 seconds', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const old = await createCache({ clock, bus: hub.bus('old') });
  context.mock.method(hub, 'deliver', () => {});
  const starting = openNextCache({ clock, bus: hub.bus('new') });
  await setImmediate();
  clock.pass(1_000);
  const { synced } = await starting;
  clock.pass(4_000);
  assert.equal(await Promise.race([synced.then(() => true), setImmediate(false)]), true);
  await old.close({ timeout: 0 });
});

test('a new server keeps more revalidations than maxKeys without fetching them again', async () => {
  const hub = new MemoryHub();
  const options = { maxKeys: 10, clock: new HandClock(), namespaces: { 'next:own': { maxKeys: 20 } } };
  const old = await openNextCache({ ...options, bus: hub.bus('old') });
  for (let i = 0; i < 100; i++) old.tags.mark(`page${i}`, 7);
  for (let i = 0; i < 30; i++) old.cache.namespace('own').set(`k${i}`, i);
  const { cache, tags } = await openNextCache({ ...options, bus: hub.bus('new') });
  const kept = [tags.markedAt('page0'), cache.namespace('own').stats().keys];
  assert.deepEqual(kept, [7, 20]);
});

test('a handler takes inherited options, and rejects a promise of a cache', async () => {
  const { cache } = await openNextCache(Object.create({ bus: new MemoryHub().bus('inherited') }));
  assert.equal(cache['driver'].peerId, 'inherited');
  const promise = Object.assign(createCache(), { maxKeys: 53 });
  assert.throws(() => openNextCache(promise), /must be an object, got a Promise/);
  assert.throws(() => openNextCache('redis://cache' as never), /must be an object/);
  assert.throws(() => openNextCache({ maxkeys: 1 } as never), /did you mean maxKeys/);
});
