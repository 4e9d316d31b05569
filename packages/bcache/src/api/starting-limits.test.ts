import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock, until } from '@dcache/testing';
import { closeAll, local, pair } from '#test/local.js';
import { MemoryHub } from '../bus/memory-bus.js';
import { type Cache, createCache } from '../cache.js';
import { evictionNames } from '../eviction/policies.js';
import type { CacheOptions } from '../options.js';

function fill(cache: Cache): void {
  const sessions = cache.namespace('sessions');
  const products = cache.namespace('products', { maxKeys: 1_000 });
  for (let i = 0; i < 10; i++) cache.set(`k${i}`, i);
  for (let i = 0; i < 30; i++) sessions.set(`s${i}`, i);
  for (let i = 0; i < 300; i++) products.set(`p${i}`, i === 0 ? 'x'.repeat(50_000) : i);
}

function keysOf(cache: Cache): (number | undefined)[] {
  return ['', 'sessions', 'products'].map((name) => cache.stats().namespaces[name]?.keys);
}

/** Starts a node that has received the data of a filled peer, and has not opened any namespace. */
async function joined(
  context: TestContext,
  limits: CacheOptions,
): Promise<{ old: Cache; cache: Cache; clock: HandClock }> {
  const hub = new MemoryHub();
  const clock = new HandClock();
  const old = await createCache({ clock, bus: hub.bus('old') });
  fill(old);
  const cache = await createCache({ ...limits, clock, bus: hub.bus('new') });
  context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
  await cache.ready();
  return { old, cache, clock };
}

test('a starting node evicts nothing that the limits of its namespaces keep', async (context) => {
  for (const limits of [{ maxBytes: 20_000 }, ...evictionNames.map((eviction) => ({ maxKeys: 100, eviction }))]) {
    const { cache, clock } = await joined(context, limits);
    clock.pass(20_000);
    cache.namespace('sessions');
    cache.namespace('products');
    cache.namespace('products', { maxKeys: 1_000 });
    clock.pass(20_000);
    assert.deepEqual([keysOf(cache), cache.stats().evictions], [[10, 30, 300], 0]);
  }
});

test('later writes to unopened namespaces add at most maxBytes, and displace nothing', async (context) => {
  const { old, cache } = await joined(context, { maxBytes: 20_000 });
  const errors: unknown[] = [];
  cache.on('error', (error) => errors.push(error));
  const flood = async (name: string): Promise<void> => {
    const beforeBytes = cache.stats().bytes;
    for (let i = 0; i < 200; i++) old.namespace(name).set(`f${i}`, 'x'.repeat(1_000));
    old.set('k0', name);
    await until('the writes have arrived', () => cache.get('k0') === name);
    const addedBytes = cache.stats().bytes - beforeBytes;
    assert.ok(addedBytes < 20_100, `${addedBytes} bytes`);
  };
  await flood('logs');
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
  assert.ok(cache.namespace('logs', { maxKeys: 1_000 }).has('f10'));
  assert.ok(cache.stats().evictions > 150);
  // The room that an opened namespace leaves is not handed to the others.
  cache.namespace('products', { maxKeys: 1_000 });
  await flood('reports');
  assert.deepEqual(errors, []);
});

test('a write that is dropped for an unopened namespace removes the value that it replaces', async (context) => {
  const { old, cache } = await joined(context, { maxBytes: 20_000 });
  for (let i = 0; i < 30; i++) old.namespace('sessions').set(`s${i}`, 'x'.repeat(1_000));
  old.set('k0', 'last');
  await until('the writes have arrived', () => cache.get('k0') === 'last');
  const sessions = cache.namespace('sessions', { maxKeys: 1_000 });
  assert.deepEqual([sessions.get('s0'), sessions.get('s29')], ['x'.repeat(1_000), undefined]);
});

test('the time to open a namespace begins when the node is ready, however long that takes', async (context) => {
  const hub = new MemoryHub();
  const clock = new HandClock();
  const bus = hub.bus('old');
  const old = await createCache({ clock, bus });
  fill(old);
  const lostReplies = context.mock.method(bus, 'send', () => {});
  await setImmediate();
  const starting = createCache({ maxKeys: 100, clock, bus: hub.bus('new') });
  await setImmediate();
  clock.pass(40_000);
  const cache = await starting;
  context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
  lostReplies.mock.restore();
  clock.pass(2_000);
  await cache.ready();
  cache.namespace('products', { maxKeys: 1_000 });
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
});

test('a file that is loaded before the namespaces are opened loses nothing', async (context) => {
  const directory = await mkdtemp(join(tmpdir(), 'bcache-limits-'));
  context.after(() => rm(directory, { recursive: true }));
  const [{ cache: old }, { cache, clock }] = await Promise.all([local({ maxKeys: 100 }), local({ maxKeys: 100 })]);
  fill(old);
  await old.save(join(directory, 'cache'));
  clock.pass(60_000);
  await cache.load(join(directory, 'cache'));
  cache.namespace('products', { maxKeys: 1_000 });
  clock.pass(60_000);
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
  await closeAll([old, cache]);
});

test("the cache's limits apply to a namespace that is opened without limits", async (context) => {
  for (const eviction of evictionNames) {
    const { cache, clock } = await joined(context, { maxKeys: 100, eviction });
    assert.equal(cache.namespace('products').set('new', 1).get('new'), 1);
    assert.equal(cache.stats().keys, 100 + 30);
    cache.namespace('sessions');
    clock.pass(200);
    assert.equal(cache.stats().keys, 100);
  }
});

test('a namespace that is never opened gets only the room that the others leave', async (context) => {
  const { cache, clock } = await joined(context, { maxKeys: 100 });
  clock.pass(31_000);
  assert.deepEqual(keysOf(cache), [10, 30, 60]);
  for (let i = 10; i < 500; i++) cache.set(`k${i}`, i);
  assert.deepEqual(keysOf(cache), [100, 0, 0]);
});

test("a reopened namespace keeps its limits, and counts a peer's writes against them", async () => {
  const [a, b] = await pair<number>({ maxKeys: 100 });
  const reports = a.namespace('reports', { maxKeys: 5 });
  await a.namespace('reports').close();
  for (let i = 0; i < 20; i++) b.namespace('reports').set(`r${i}`, i);
  await until('the writes have arrived', () => a.stats().keys === 20);
  reports.set('own', 1);
  assert.equal(reports.stats().keys, 5);
  await closeAll([a, b]);
});

test('received entries count against the size limit of their namespace, and an oversized one displaces none', async (context) => {
  const { cache } = await joined(context, { maxKeys: 100 });
  const products = cache.namespace('products', { maxBytes: 50_000, maxKeys: 1_000 });
  assert.deepEqual([products.has('p0'), products.has('p299')], [false, true]);
  const { keys, bytes } = products.stats();
  assert.ok(keys > 200 && bytes <= 50_000, `${keys} keys with ${bytes} bytes`);
});

test('a namespace that gets its own limits no longer counts toward the limits of the cache', async () => {
  const { cache } = await local({ maxKeys: 20, maxBytes: 30_000 });
  for (let i = 0; i < 20; i++) cache.namespace('reports').set(`r${i}`, 'x'.repeat(1_000));
  cache.namespace('reports', { maxKeys: 100 });
  for (let i = 0; i < 20; i++) cache.set(`k${i}`, 'x'.repeat(1_000));
  assert.deepEqual([cache.stats().keys, cache.stats().evictions], [40, 0]);
  await closeAll([cache]);
});
