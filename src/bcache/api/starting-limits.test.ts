import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock, until } from '#testing';
import type { Bus } from '../bus/bus.ts';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import { MessageType } from '../core/replication/message.ts';
import { topUpMs } from '../core/replication/top-up.ts';
import { evictionNames } from '../eviction/policies.ts';
import type { CacheOptions } from '../options.ts';
import { closeAll, local, pair } from '../test/local.ts';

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

interface Joined {
  readonly old: Cache;
  readonly cache: Cache;
  readonly clock: HandClock;
  readonly oldBus: Bus;
  readonly bus: Bus;
}

/** Starts a node that has received the data of a filled peer, and has not opened any namespace. */
async function joined(context: TestContext, options: CacheOptions, prepare = fill): Promise<Joined> {
  const hub = new MemoryHub();
  const clock = new HandClock();
  // A closing node hands its data over only if its transport can search.
  const oldBus = Object.assign(hub.bus('old'), { search: () => {} });
  const old = await createCache({ clock, bus: oldBus });
  prepare(old);
  const bus = hub.bus('new');
  const cache = await createCache({ ...options, clock, bus });
  context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
  await cache.ready();
  return { old, cache, clock, oldBus, bus };
}

/** Lets time pass, with the messages that it causes. */
async function pass(clock: HandClock, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 500) {
    clock.pass(500);
    await setImmediate();
  }
}

const smallCaches = [{ maxBytes: 20_000 }, ...evictionNames.map((eviction) => ({ maxKeys: 100, eviction }))];

test('a node with declared namespaces evicts nothing that their limits keep, and needs one transfer', async (context) => {
  for (const limits of smallCaches) {
    const { cache } = await joined(context, { ...limits, namespaces: { products: { maxKeys: 1_000 } } });
    cache.namespace('products', { maxKeys: 1_000 });
    await cache.ready();
    assert.deepEqual([keysOf(cache), cache.stats().evictions, cache.stats().states], [[10, 30, 300], 0, 1]);
  }
});

test('declared limits still apply after the namespace was closed and freed', async () => {
  const { cache, clock } = await local({ namespaces: { 'reports@v2': { maxKeys: 5 } } });
  await cache.namespace('reports', { version: 2 }).set('first', 1).close();
  clock.pass(1_000);
  for (let i = 0; i < 20; i++) cache.namespace('reports', { version: 2 }).set(`r${i}`, i);
  assert.equal(cache.stats().keys, 5);
  await closeAll([cache]);
});

test('a node keeps within its limits, and fetches what it has dropped when a namespace gets its own', async (context) => {
  for (const limits of smallCaches) {
    const { cache } = await joined(context, limits, fill);
    const { keys, bytes } = cache.stats();
    assert.ok('maxBytes' in limits ? bytes <= limits.maxBytes : keys <= limits.maxKeys);
    cache.namespace('products', { maxKeys: 1_000 });
    await cache.ready();
    assert.deepEqual(keysOf(cache), [10, 30, 300]);
  }
});

function fillTenants(cache: Cache): void {
  for (let tenant = 0; tenant < 100; tenant++)
    for (let i = 0; i < 20; i++) cache.namespace(`t${tenant}`).set(`k${i}`, i);
}

test('100 namespaces that open one after another recover all their keys', async (context) => {
  for (const turns of [0, 1, 3, 20]) {
    const { cache } = await joined(context, { maxKeys: 100 }, fillTenants);
    for (let tenant = 0; tenant < 100; tenant++) {
      cache.namespace(`t${tenant}`, { maxKeys: 50 });
      for (let turn = 0; turn < turns; turn++) await setImmediate();
    }
    await cache.ready();
    assert.equal(cache.stats().keys, 2_000, `${turns} turns apart`);
  }
});

test('a full node fetches only the namespace that has new limits', async (context) => {
  const { cache } = await joined(context, { maxKeys: 100 }, fillTenants);
  const records: number[] = [];
  cache.on('sync-end', (event) => records.push(event.records));
  const tenant = cache.namespace('t0', { maxKeys: 50 });
  await cache.ready();
  assert.deepEqual([tenant.stats().keys, records], [20, [20]]);
});

test('a namespace that opens after the node has forgotten its evictions recovers its keys, but no deleted ones', async (context) => {
  const count = 60_000;
  const { old, cache, clock } = await joined(context, { maxKeys: 100, deletionDelay: '5s' }, (node) => {
    for (let i = 0; i < count; i++) node.namespace('products').set(`p${i}`, i);
  });
  cache.namespace('products').delete('p1');
  await pass(clock, 12_000);
  old.namespace('products').delete('p2');
  const products = cache.namespace('products', { maxKeys: count });
  products.delete('p3');
  await cache.ready();
  assert.deepEqual([products.stats().keys, ['p1', 'p2', 'p3'].some((key) => products.has(key))], [count - 3, false]);
});

/** Starts a node that has joined full peers with these values of `maxKeys`. Each peer has evicted a key. */
async function joinedToFullPeers(context: TestContext, peerLimits: readonly number[]): Promise<Cache> {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const nodes: Cache[] = [];
  context.after(() => Promise.all(nodes.map((node) => node.close({ timeout: 0 }))));
  const start = async (maxKeys: number): Promise<Cache> => {
    const node = await createCache({ maxKeys, clock, bus: hub.bus(`node${nodes.length}`) });
    nodes.push(node);
    await node.ready();
    return node;
  };
  for (const maxKeys of peerLimits) await start(maxKeys);
  for (let i = 0; i < 400; i++) nodes[0]!.namespace('products').set(`p${i}`, i);
  assert.ok(await nodes[0]!.flush({ peers: true }));
  return start(100);
}

test('the fetch for new limits does not copy the same values from every peer', async (context) => {
  const cache = await joinedToFullPeers(context, new Array<number>(6).fill(300));
  const before = cache.stats().states;
  cache.namespace('products', { maxKeys: 1_000 });
  await cache.ready();
  // One fetch adds the values, and a second one adds none. The third transfer is the top-up of the partial first state.
  assert.deepEqual([cache.stats().keys, cache.stats().states - before], [300, 3]);
});

test('the fetch for new limits continues with a larger peer after a small one had nothing new', async (context) => {
  const cache = await joinedToFullPeers(context, [50, 50, 300, 50]);
  cache.namespace('products', { maxKeys: 1_000 });
  await cache.ready();
  assert.equal(cache.stats().keys, 300);
});

test('a small namespace is fetched from the peer that has opened it, after another peer had nothing new', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const start = async (name: string): Promise<Cache> => {
    const node = await createCache({ maxKeys: 3_000, eviction: 'lru', clock, bus: hub.bus(name) });
    context.after(() => node.close({ timeout: 0 }));
    await node.ready();
    return node;
  };
  await start('a');
  const owner = await start('b');
  for (let i = 0; i < 25; i++) owner.namespace('tenant', { maxKeys: 100 }).set(`t${i}`, i);
  // a keeps 10 of the tenant's keys. b keeps all, but has under 1% more keys than a in total.
  for (let i = 0; i < 2_990; i++) owner.set(`k${i}`, i);
  assert.ok(await owner.flush({ peers: true }));
  const cache = await start('c');
  await pass(clock, topUpMs + 1_000);
  const tenant = cache.namespace('tenant', { maxKeys: 100 });
  await cache.ready();
  assert.equal(tenant.stats().keys, 25);
});

test('for its first 100 seconds, a node also fetches what a namespace has displaced', async (context) => {
  const { cache, clock } = await joined(context, { maxKeys: 100 });
  await pass(clock, 99_000);
  cache.namespace('products', { maxKeys: 1_000 });
  await cache.ready();
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
});

test('a node that has been running for long fetches only the namespace that it opens', async (context) => {
  const { old, cache, clock } = await joined(context, { maxKeys: 100 }, (node) => {
    for (let i = 0; i < 101; i++) node.set(`k${i}`, i);
  });
  // A later transfer does not make the node new again.
  await pass(clock, topUpMs / 2);
  cache.namespace('other', { maxKeys: 10 });
  await pass(clock, topUpMs / 2 + 1_000);
  for (let i = 0; i < 120; i++) old.namespace('tenant').set(`t${i}`, i);
  await old.flush({ peers: true });
  const records: number[] = [];
  cache.on('sync-end', (event) => records.push(event.records));
  const tenant = cache.namespace('tenant', { maxKeys: 1_000 });
  await cache.ready();
  assert.deepEqual([tenant.stats().keys, records], [120, [120]]);
});

test('a frozen peer delays ready by five seconds, and supplies its values when it wakes up', async (context) => {
  const { cache, clock, oldBus } = await joined(context, { maxKeys: 100 });
  const lostReplies = context.mock.method(oldBus, 'send', () => {});
  cache.namespace('products', { maxKeys: 1_000 });
  let isReady = false;
  void cache.ready().then(() => {
    isReady = true;
  });
  await pass(clock, 4_500);
  assert.equal(isReady, false);
  await pass(clock, 1_000);
  assert.equal(isReady, true);
  lostReplies.mock.restore();
  await pass(clock, 5_000);
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
});

test('ready stops waiting for the values of a peer that leaves', async (context) => {
  const { old, cache, oldBus } = await joined(context, { maxKeys: 100 });
  context.mock.method(oldBus, 'send', () => {});
  await setImmediate();
  cache.namespace('products', { maxKeys: 1_000 });
  const ready = cache.ready().then(() => true);
  await old.close({ timeout: 0 });
  assert.equal(await Promise.race([ready, setImmediate(false)]), true);
});

test('ready waits at most 100 seconds for a peer that replies but does not catch up', async (context) => {
  const { cache, clock, bus, oldBus } = await joined(context, { maxKeys: 100 });
  const send = oldBus.send.bind(oldBus);
  context.mock.method(bus, 'broadcast', () => {});
  context.mock.method(oldBus, 'send', (...args: Parameters<Bus['send']>) => {
    if (args[1][0] !== MessageType.pull) send(...args);
  });
  cache.delete('k0');
  cache.namespace('products', { maxKeys: 1_000 });
  const ready = cache.ready().then(() => true);
  await pass(clock, topUpMs - 1_000);
  assert.equal(await Promise.race([ready, setImmediate(false)]), false);
  await pass(clock, 2_000);
  assert.equal(await Promise.race([ready, setImmediate(false)]), true);
});

test('a node repeats the fetch for new limits if its transfer stalls', async (context) => {
  const { cache, clock, oldBus } = await joined(context, { maxKeys: 100 });
  let restoreReplies: (() => void) | undefined;
  cache.on('sync-start', () => {
    if (restoreReplies !== undefined) return;
    const { mock } = context.mock.method(oldBus, 'send', () => {});
    restoreReplies = () => mock.restore();
  });
  cache.namespace('products', { maxKeys: 1_000 });
  await until('the transfer has started', () => restoreReplies !== undefined);
  await pass(clock, 2_000);
  restoreReplies!();
  await pass(clock, 8_000);
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
});

test('a new node copies the state of a full peer that sets limits while it joins', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const old = await createCache({ maxKeys: 100, clock, bus: hub.bus('old') });
  for (let i = 0; i < 120; i++) old.set(`k${i}`, i);
  const loss = context.mock.method(hub, 'deliver', () => {});
  const opening = createCache({ maxKeys: 100, clock, bus: hub.bus('new') });
  await until('the node is a member', () => old.members().length === 2);
  old.namespace('tenant', { maxKeys: 10 });
  loss.mock.restore();
  await pass(clock, 10_000);
  const cache = await opening;
  context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
  assert.equal(cache.stats().keys, 100);
});

test('a closing peer stays until the node has fetched the values for its new limits', async (context) => {
  const { old, cache, clock } = await joined(context, { maxKeys: 100 });
  // The closing peer must not receive a report from before the new limits.
  for (let i = 0; i < 10; i++) await setImmediate();
  cache.namespace('products', { maxKeys: 1_000 });
  const closed = old.close();
  await cache.ready();
  await pass(clock, 10_000);
  await closed;
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
});

test('the fetch for new limits does not start until the peer has caught up', async (context) => {
  const { cache, clock, bus } = await joined(context, { maxKeys: 100 });
  context.mock.method(bus, 'broadcast', () => {});
  cache.delete('k0');
  const before = cache.stats().states;
  cache.namespace('products', { maxKeys: 1_000 });
  await pass(clock, 10_000);
  assert.deepEqual([keysOf(cache), cache.stats().states - before], [[9, 30, 300], 1]);
});

test('the fetch for new limits takes a few messages for each peer', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const nodes: Cache[] = [];
  for (let i = 0; i < 10; i++) nodes.push(await createCache({ maxKeys: 10, clock, bus: hub.bus(`n${i}`) }));
  context.after(() => Promise.all(nodes.map((node) => node.close({ timeout: 0 }))));
  const cache = nodes[0]!;
  for (let i = 0; i < 20; i++) cache.set(`k${i}`, i);
  await cache.flush({ peers: true });
  const deliver = context.mock.method(hub, 'deliver');
  cache.namespace('tenant', { maxKeys: 10 });
  await cache.ready();
  assert.ok(deliver.mock.callCount() < 10 * nodes.length);
});

test('the fetch for new limits passes over a frozen peer once, not after each transfer', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const nodes: Cache[] = [];
  for (let i = 0; i < 6; i++) nodes.push(await createCache({ maxKeys: 10, clock, bus: hub.bus(`n${i}`) }));
  context.after(() => Promise.all(nodes.map((node) => node.close({ timeout: 0 }))));
  const cache = nodes[0]!;
  for (let i = 0; i < 20; i++) cache.set(`k${i}`, i);
  await cache.flush({ peers: true });
  const deliver = hub.deliver.bind(hub);
  context.mock.method(hub, 'deliver', (from: string, to: string, bytes: Uint8Array) => {
    if (from !== 'n1' && to !== 'n1') deliver(from, to, bytes);
  });
  const before = cache.stats().states;
  cache.namespace('tenant', { maxKeys: 10 });
  for (let i = 0; i < 100; i++) await setImmediate();
  assert.equal(cache.stats().states - before, 4);
});

test('the fetch for new limits evicts nothing if the peer has more values than fit', async (context) => {
  const { cache } = await joined(context, { maxKeys: 100 });
  const products = cache.namespace('products', { maxKeys: 150 }).set('latest', 1);
  const before = cache.stats().evictions;
  await cache.ready();
  assert.deepEqual([products.stats().keys, products.has('latest'), cache.stats().evictions], [150, true, before]);
});

test('the fetch for new limits starts although the peer reports only a sample of the departed nodes', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const old = await createCache({ clock, deletionDelay: '10s', bus: hub.bus('old') });
  fill(old);
  for (let i = 0; i < 65; i++) {
    const node = await createCache({ clock, bus: hub.bus(`n${i}`) });
    await node.set('last', i).flush({ peers: true });
    await node.close({ timeout: 0 });
  }
  const cache = await createCache({ maxKeys: 100, clock, bus: hub.bus('new') });
  context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
  // The old node now treats all 65 as departed, and the new one does not yet.
  await pass(clock, 15_000);
  cache.namespace('products', { maxKeys: 1_000 });
  await pass(clock, 10_000);
  assert.equal(cache.namespace('products').stats().keys, 300);
});

test('a peer that reports a sample of the departed nodes supplies no values while it is behind', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const old = await createCache({ clock, deletionDelay: '10s', bus: hub.bus('old') });
  for (let i = 0; i < 64; i++) {
    const node = await createCache({ clock, bus: hub.bus(`n${i}`) });
    await node.set('last', i).flush({ peers: true });
    await node.close({ timeout: 0 });
  }
  fill(old);
  const cache = await createCache({ maxKeys: 100, clock, bus: hub.bus('new') });
  context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
  await pass(clock, 15_000);
  // The old node learns nothing about the new one's updates, but still serves its requests.
  const deliver = hub.deliver.bind(hub);
  const loss = context.mock.method(hub, 'deliver', (from: string, to: string, bytes: Uint8Array) => {
    if (from === 'old' || (bytes[0] !== MessageType.updates && bytes[0] !== MessageType.positions))
      deliver(from, to, bytes);
  });
  const products = cache.set('own', 1).namespace('products', { maxKeys: 1_000 });
  const [{ keys }, { states }] = [products.stats(), cache.stats()];
  await pass(clock, 5_000);
  assert.deepEqual([products.stats().keys, cache.stats().states > states], [keys, true]);
  loss.mock.restore();
  await pass(clock, 10_000);
  assert.equal(products.stats().keys, 300);
});

test('a file loses nothing that fits the declared namespaces', async (context) => {
  const directory = await mkdtemp(join(tmpdir(), 'bcache-limits-'));
  context.after(() => rm(directory, { recursive: true }));
  const options = { maxKeys: 100, namespaces: { products: { maxKeys: 1_000 } } };
  const [{ cache: old }, { cache }] = await Promise.all([local(options), local(options)]);
  fill(old);
  await old.save(join(directory, 'cache'));
  await cache.load(join(directory, 'cache'));
  assert.deepEqual(keysOf(cache), [10, 30, 300]);
  await closeAll([old, cache]);
});

test('a full node evicts the oldest entries of a copied state or a file first', async (context) => {
  const limits = { maxKeys: 100 };
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const old = await createCache({ ...limits, clock, bus: hub.bus('old') });
  for (let i = 0; i < 100; i++) old.set(`page${i}`, i);
  clock.pass(1_000);
  // The sessions take the slots of the oldest pages.
  for (let i = 0; i < 20; i++) old.namespace('sessions').set(`s${i}`, i);
  const directory = await mkdtemp(join(tmpdir(), 'bcache-limits-'));
  context.after(() => rm(directory, { recursive: true }));
  await old.save(join(directory, 'cache'));
  const loading = await createCache({ ...limits, clock });
  await loading.load(join(directory, 'cache'));
  const joining = await createCache({ ...limits, clock, bus: hub.bus('new') });
  context.after(() => Promise.all([old, loading, joining].map((node) => node.close({ timeout: 0 }))));
  await joining.ready();
  for (const cache of [loading, joining]) {
    for (let i = 0; i < 50; i++) cache.set(`later${i}`, i);
    assert.deepEqual(keysOf(cache), [80, 20, undefined]);
  }
});

test('a node that becomes full while it copies a state keeps the newest entries', async (context) => {
  const { cache } = await joined(context, { maxKeys: 40 }, (node) => {
    for (let i = 0; i < 100; i++) node.set(`k${i}`, 'first');
    for (let i = 0; i < 30; i++) node.set(`k${i}`, 'second');
  });
  for (let i = 0; i < 30; i++) assert.equal(cache.get(`k${i}`), 'second');
});

test('a new node evicts the updates that arrive before or during its first transfer last', async (context) => {
  for (const trigger of [MessageType.positions, MessageType.stateChunk]) {
    const [hub, clock] = [new MemoryHub(), new HandClock()];
    const oldBus = hub.bus('old');
    const old = await createCache({ clock, bus: oldBus });
    // The state has more chunks than are sent without a request.
    for (let i = 0; i < 200; i++) old.set(`k${i}`, 'x'.repeat(5_000));
    await old.flush();
    const send = oldBus.send.bind(oldBus);
    const { mock } = context.mock.method(oldBus, 'send', (...[to, bytes, ...rest]: Parameters<Bus['send']>) => {
      send(to, bytes, ...rest);
      if (bytes[0] !== trigger) return;
      mock.restore();
      queueMicrotask(() => void old.set('session', 1).flush());
    });
    const cache = await createCache({ maxKeys: 201, clock, bus: hub.bus('new') });
    context.after(() => Promise.all([old, cache].map((node) => node.close({ timeout: 0 }))));
    await cache.ready();
    assert.equal(cache.stats().keys, 201);
    for (let i = 0; i < 190; i++) cache.set(`later${i}`, i);
    assert.equal(cache.has('session'), true);
  }
});

test('values that are fetched for new limits are evicted before the newer ones that the node had kept', async (context) => {
  const { cache } = await joined(context, { maxKeys: 100 }, (node) => {
    const spaces = ['shared', 'own'].map((name) => node.namespace(name, { maxKeys: 100 }));
    for (let i = 0; i < 160; i++) for (const space of spaces) space.set(`k${i}`, i);
  });
  const spaces = [cache.namespace('shared'), cache.namespace('own', { maxKeys: 100 })];
  await cache.ready();
  assert.equal(cache.stats().keys, 200);
  for (const space of spaces) {
    for (let i = 0; i < 50; i++) space.set(`later${i}`, i);
    for (let i = 130; i < 160; i++) assert.equal(space.get(`k${i}`), i);
  }
});

test('a namespace that is fetched alone also evicts its oldest values first', async (context) => {
  const { cache, clock } = await joined(context, { maxKeys: 40 }, (node) => {
    for (let i = 0; i < 100; i++) node.namespace('own').set(`k${i}`, i);
  });
  await pass(clock, topUpMs + 1_000);
  const own = cache.namespace('own', { maxKeys: 100 });
  await cache.ready();
  for (let i = 0; i < 50; i++) own.set(`later${i}`, i);
  for (let i = 70; i < 100; i++) assert.equal(own.get(`k${i}`), i);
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
  const { cache } = await joined(context, { maxKeys: 1_000 });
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
