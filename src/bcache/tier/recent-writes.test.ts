import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { HandClock, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import type { SpaceMode } from '../core/memory/space.ts';
import { stampOf } from '../core/record/cluster-time.ts';
import { closeAll, local, pair } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { RecentWrites } from './recent-writes.ts';

test("a slow write does not undo another node's later write or deletion", async (context) => {
  for (const later of ['new', undefined]) {
    const store = new MapStore();
    const [a, b] = await pair<string>({ store, clock: new HandClock() });
    const set = store.set.bind(store);
    let finishSlowWrite: (() => void) | undefined;
    const slowSet = context.mock.method(store, 'set', async (key: string, text: string) => {
      slowSet.mock.restore();
      await new Promise<void>((resolve) => {
        finishSlowWrite = resolve;
      });
      await set(key, text);
    });
    a.set('k', 'old');
    await until('the write is running', () => finishSlowWrite !== undefined && b.has('k'));
    if (later === undefined) b.delete('k');
    else b.set('k', later);
    await b.flush({ peers: true });
    finishSlowWrite!();
    await a.flush();
    const { cache: restarted } = await local<string>({ store });
    assert.equal(await restarted.async.get('k'), later);
    await closeAll([a, b, restarted]);
  }
});

/** Starts two nodes with separate clients for one store, so that a test can delay or fail the calls of `a` alone. */
async function pairWithOwnClients() {
  const [store, hub, clock] = [new MapStore(), new MemoryHub(), new HandClock()];
  const clientOfA = { get: store.get.bind(store), set: store.set.bind(store), delete: store.delete.bind(store) };
  const a = await createCache<number>({ bus: hub.bus('a'), store: clientOfA, clock });
  const b = await createCache<number>({ bus: hub.bus('b'), store, clock });
  // The first calls of a node also test the store and read the marks.
  await a.async.get('k');
  const closeAndRead = async (): Promise<number | undefined> => {
    await closeAll([a, b]);
    const { cache: restarted } = await local<number>({ store });
    const stored = await restarted.async.get('k');
    await restarted.close();
    return stored;
  };
  return { a, b, store, clientOfA, closeAndRead };
}

test('the repairs end although a peer keeps writing the same key', async (context) => {
  const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
  // Each write of a overlaps a further write by b, which reaches the store last.
  let writeCount = 0;
  context.mock.method(clientOfA, 'set', async (key: string, text: string) => {
    await store.set(key, text);
    await until('b has the key', () => b.has('k'));
    if (++writeCount < 20) await b.set('k', writeCount).flush({ peers: true });
  });
  await a.set('k', 0).flush();
  assert.deepEqual([await closeAndRead(), writeCount], [1, 1]);
});

for (const [action, expectedWrites, change] of [
  ['touching', 1, (b: Cache<number>, count: number) => b.touch('k', 60_000 + count)],
  [
    'invalidating',
    // The second write is the peer's value, which the store does not have yet.
    2,
    (b: Cache<number>, count: number) => {
      b.set('k', count, { tags: ['tag'] });
      b.invalidateTags('tag');
    },
  ],
] as const)
  test(`the repairs end although a peer keeps ${action} the same key`, async (context) => {
    const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
    let writeCount = 0;
    context.mock.method(clientOfA, 'set', async (key: string, text: string) => {
      await store.set(key, text);
      if (!key.endsWith(':k') || ++writeCount >= 20) return;
      await until('b has the key', () => b.has('k'));
      change(b, writeCount);
      await b.flush({ peers: true });
      // The invalidation has hidden b's last value. This one is still on its way to the store.
      if (!b.has('k')) {
        const stored = store.data.get(key)!;
        await b.set('k', writeCount, { tags: ['tag'] }).flush({ peers: true });
        store.data.set(key, stored);
      }
    });
    await a.set('k', 0).flush();
    await closeAndRead();
    assert.equal(writeCount, expectedWrites);
  });

test("a slow write that an invalidation hides does not undo another node's later write", async (context) => {
  const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
  context.mock.method(clientOfA, 'set').mock.mockImplementationOnce(async (key: string, text: string) => {
    await until('b has the key', () => b.has('k'));
    b.invalidateTags('tag');
    await b.set('k', 1, { tags: ['tag'] }).flush({ peers: true });
    await store.set(key, text);
  });
  await a.set('k', 0, { tags: ['tag'] }).flush();
  assert.equal(await closeAndRead(), 1);
});

test("a slow deletion does not undo another node's later write", async (context) => {
  const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
  await a.set('k', 0).flush({ peers: true });
  context.mock.method(clientOfA, 'delete', async (key: string) => {
    await until('b has deleted the key', () => !b.has('k'));
    await b.set('k', 1).flush({ peers: true });
    return store.delete(key);
  });
  a.delete('k');
  await a.flush();
  assert.equal(await closeAndRead(), 1);
});

test('a repair writes the newer value if its read fails', async (context) => {
  const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
  const get = context.mock.method(clientOfA, 'get');
  context.mock.method(clientOfA, 'set').mock.mockImplementationOnce(async (key: string, text: string) => {
    await until('b has the key', () => b.has('k'));
    await b.set('k', 1).flush({ peers: true });
    await store.set(key, text);
    get.mock.mockImplementationOnce(() => Promise.reject(new Error('the read failed')));
  });
  await a.set('k', 0).flush();
  assert.equal(await closeAndRead(), 1);
});

test('a node keeps a write that it makes during the read of a needless repair', async (context) => {
  const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
  context.mock.method(clientOfA, 'set').mock.mockImplementationOnce(async (key: string, text: string) => {
    await store.set(key, text);
    await until('b has the key', () => b.has('k'));
    await b.set('k', 1).flush({ peers: true });
  });
  context.mock.method(clientOfA, 'get').mock.mockImplementationOnce((key: string) => {
    // Close b first, because it could otherwise repeat the value.
    return b.close().then(() => {
      a.set('k', 2);
      return store.get(key);
    });
  });
  await a.set('k', 0).flush();
  await until('a has made its second write', () => a.get('k') === 2);
  assert.equal(await closeAndRead(), 2);
});

test("a slow write of the marks does not undo another node's invalidation", async (context) => {
  const store = new MapStore();
  const [a, b] = await pair<string>({ store, clock: new HandClock() });
  await b.set('k', 'old', { tags: ['second'] }).flush({ peers: true });
  const set = store.set.bind(store);
  let finishSlowWrite: (() => void) | undefined;
  const slowSet = context.mock.method(store, 'set', async (key: string, text: string) => {
    slowSet.mock.restore();
    await new Promise<void>((resolve) => {
      finishSlowWrite = resolve;
    });
    await set(key, text);
  });
  a.invalidateTags('first');
  const slowFlush = a.flush();
  await until('the write is running', () => finishSlowWrite !== undefined);
  b.invalidateTags('second');
  await b.flush({ peers: true });
  finishSlowWrite!();
  await slowFlush;
  await a.flush();
  const { cache: restarted } = await local<string>({ store });
  assert.equal(await restarted.async.get('k'), undefined);
  await closeAll([a, b, restarted]);
});

test("in invalidate mode, a node that has just written a key leaves another node's newer value in the store", async () => {
  const store = new MapStore();
  const caches = await pair<string>({ store, clock: new HandClock() });
  const [a, b] = caches.map((cache) => cache.namespace('rows', { mode: 'invalidate' }));
  a!.set('k', 'old');
  await caches[0].flush({ peers: true });
  b!.set('k', 'new');
  await caches[1].flush({ peers: true });
  await caches[0].flush();
  const { cache: restarted } = await local<string>({ store });
  assert.equal(await restarted.namespace('rows').async.get('k'), 'new');
  await closeAll([...caches, restarted]);
});

test("in invalidate mode, a write that has just ended does not make its node delete another node's value", async (context) => {
  const [store, clock] = [new MapStore(), new HandClock()];
  const caches = await pair<string>({ store, clock });
  const [a, b] = caches.map((cache) => cache.namespace('rows', { mode: 'invalidate' }));
  a!.set('k', 'old');
  await caches[0].flush({ peers: true });
  clock.pass(20);
  // The new value reaches the store just after a has read the old one, if it does that.
  let finishSlowWrite: (() => void) | undefined;
  context.mock.method(store, 'set', (key: string, text: string) => {
    return new Promise<void>((resolve) => {
      finishSlowWrite = () => {
        finishSlowWrite = undefined;
        store.data.set(key, text);
        resolve();
      };
    });
  });
  const get = context.mock.method(store, 'get', async (key: string) => {
    const text = store.data.get(key);
    finishSlowWrite?.();
    return text;
  });
  b!.set('k', 'new');
  const slowFlush = caches[1].flush();
  await until('a has dropped its copy', () => !a!.has('k'));
  await caches[0].flush();
  finishSlowWrite?.();
  await slowFlush;
  get.mock.restore();
  const { cache: restarted } = await local<string>({ store });
  assert.equal(await restarted.namespace('rows').async.get('k'), 'new');
  await closeAll([...caches, restarted]);
});

test("in invalidate mode, a repair spares a peer's value that arrives just after its first read", async (context) => {
  const { a, b, store, clientOfA, closeAndRead } = await pairWithOwnClients();
  const [rowsOfA, rowsOfB] = [a, b].map((cache) => cache.namespace('rows', { mode: 'invalidate' }));
  await rowsOfA!.async.get('k');
  rowsOfA!.set('k', 1);
  await a.flush({ peers: true });
  const arrival = Promise.withResolvers<void>();
  context.mock.method(store, 'set', (key: string, text: string) =>
    arrival.promise.then(() => store.data.set(key, text)),
  );
  context.mock.method(clientOfA, 'get', async (key: string) => {
    const text = store.data.get(key);
    arrival.resolve();
    return text;
  });
  rowsOfB!.set('k', 2);
  await b.flush({ peers: true });
  await a.flush();
  const isStored = store.data.has('bcache:rows:k');
  await closeAndRead();
  assert.ok(isStored);
});

test('only the last 10,000 written keys are remembered', () => {
  const nowMs = Date.UTC(2027, 0);
  const version = (ms: number) => ({ stamp: stampOf(ms), dot: stampOf(ms), origin: 'a' });
  const writes = new RecentWrites();
  for (let i = 0; i <= 10_000; i++) writes.add(`k${i}`, version(nowMs), nowMs + 2);
  const atRisk = ['k0', 'k1', 'k10000'].filter((key) =>
    writes.mayHaveOverwritten(key, version(nowMs + 1), 'replicate'),
  );
  assert.deepEqual(atRisk, ['k1', 'k10000']);
});

test('a record that was issued shortly after a write has ended is repeated, except in invalidate mode', () => {
  const versionAt = (ms: number) => ({ stamp: stampOf(ms), dot: stampOf(ms), origin: 'a' });
  const startMs = 1.8e12;
  const writes = new RecentWrites();
  writes.add('k', versionAt(startMs), startMs + 10);
  const repeatsOf = (mode: SpaceMode) =>
    [10, 11, 60, 61].filter((ms) => writes.mayHaveOverwritten('k', versionAt(startMs + ms), mode));
  assert.deepEqual(repeatsOf('replicate'), [10, 11, 60]);
  assert.deepEqual(repeatsOf('invalidate'), [10]);
});

test("a node does not write a counter again because of another node's increment", async (context) => {
  const store = new MapStore();
  const [a, b] = await pair<number>({ store, clock: new HandClock() });
  const set = context.mock.method(store, 'set');
  for (const node of [a, b]) {
    node.increment('k');
    await node.flush({ peers: true });
  }
  await a.flush();
  assert.deepEqual([a.get('k'), set.mock.callCount()], [2, 2]);
  await closeAll([a, b]);
});

/** Applies each write immediately. The writes with the given indexes resolve only when `confirm` is called. */
function delayConfirmations(context: TestContext, store: MapStore, indexes: readonly number[]) {
  const set = store.set.bind(store);
  const waiting: (() => void)[] = [];
  let index = 0;
  context.mock.method(store, 'set', async (key: string, text: string) => {
    const isDelayed = indexes.includes(index++);
    await set(key, text);
    if (isDelayed) await new Promise<void>((resolve) => waiting.push(resolve));
  });
  return { started: () => until('a write is running', () => waiting.length > 0), confirm: () => waiting.shift()!() };
}

test('a closing node finishes a later repeat, so that its first one does not undo a deletion', async (context) => {
  const [store, hub, clock] = [new MapStore(), new MemoryHub(), new HandClock()];
  const a = await createCache<number>({ bus: hub.bus('a'), store, clock });
  const b = await createCache<number>({ bus: hub.bus('b'), clock });
  const writes = delayConfirmations(context, store, [1]);
  await a.set('k', 0).flush({ peers: true });
  await b.set('k', 1).flush({ peers: true });
  await writes.started();
  b.delete('k');
  await b.flush({ peers: true });
  const closing = a.close();
  writes.confirm();
  await closing;
  const { cache: restarted } = await local<number>({ store });
  const stored = await restarted.async.get('k');
  await closeAll([b, restarted]);
  assert.equal(stored, undefined);
});

test('a repeat frees the memory of the queued write that it replaces', async (context) => {
  const [store, hub, clock] = [new MapStore(), new MemoryHub(), new HandClock()];
  const a = await createCache<string>({ bus: hub.bus('a'), store, clock, maxKeys: 2, maxQueueBytes: 100_000 });
  const b = await createCache<string>({ bus: hub.bus('b'), clock });
  const writes = delayConfirmations(context, store, [0]);
  a.set('k', 'first');
  await writes.started();
  await until('b has the key', () => b.has('k'));
  for (let i = 0; i < 30; i++) await b.set('k', String(i).padEnd(10_000, '.')).flush({ peers: true });
  writes.confirm();
  await a.flush();
  // The cache evicts most of these values, so they need the queue's memory.
  for (let i = 0; i < 8; i++) a.set(`other${i}`, '.'.repeat(10_000));
  await assert.doesNotReject(a.flush());
  await closeAll([a, b]);
});

test('a further write, by this node or a peer, does not move a queued key behind the others', async (context) => {
  const [store, hub, clock] = [new MapStore(), new MemoryHub(), new HandClock()];
  const a = await createCache<number>({ bus: hub.bus('a'), store, clock });
  const b = await createCache<number>({ bus: hub.bus('b'), clock });
  // These writes occupy all concurrent calls.
  const running = Array.from({ length: 32 }, (_, i) => i);
  const writes = delayConfirmations(context, store, running);
  for (const key of [...running, 'hot', 'own', 'last', 'own']) a.set(String(key), 0);
  await writes.started();
  await until('b has the keys', () => b.has('last'));
  await b.set('hot', 1).flush({ peers: true });
  // With one free call, the queued keys are written one after the other.
  writes.confirm();
  await until('they are written', () => store.data.size === 35);
  for (const _ of running.slice(1)) writes.confirm();
  await a.flush();
  await closeAll([a, b]);
  assert.match([...store.data.keys()].slice(32).join(), /hot.*own.*last/);
});

test("in invalidate mode, a queued write does not make its node delete another node's newer value", async (context) => {
  const [store, clock] = [new MapStore(), new HandClock()];
  const caches = await pair<string>({ store, clock });
  const [a, b] = caches.map((cache) => cache.namespace('rows', { mode: 'invalidate' }));
  const writes = delayConfirmations(context, store, [0]);
  a!.set('k', 'running');
  await writes.started();
  a!.set('k', 'queued');
  clock.pass(20);
  b!.set('k', 'new');
  await caches[1].flush({ peers: true });
  writes.confirm();
  await caches[0].flush();
  const { cache: restarted } = await local<string>({ store });
  const stored = await restarted.namespace('rows').async.get('k');
  await closeAll([...caches, restarted]);
  assert.equal(stored, 'new');
});
