import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { HandClock, passUntil, temporaryDirectory, turn, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import type { KeyvStore } from './store.ts';

/** A store with the API of Keyv. The test can make it fail. */
class MapStore implements KeyvStore {
  readonly data: Map<string, string> = new Map();
  readonly asked: string[][] = [];
  isDown = false;

  async get(key: string): Promise<string | undefined> {
    return (await this.getMany([key]))[0];
  }

  async getMany(keys: string[]): Promise<(string | undefined)[]> {
    this.#check();
    this.asked.push(keys);
    return keys.map((key) => this.data.get(key));
  }

  async set(key: string, value: string): Promise<void> {
    this.#check();
    this.data.set(key, value);
  }

  async delete(key: string): Promise<boolean> {
    this.#check();
    return this.data.delete(key);
  }

  #check(): void {
    if (this.isDown) throw new Error('connection refused');
  }
}

const fails = (): never => assert.fail('a filler ran');

test('values that do not fit in memory stay in the store, and a miss reads them before its filler runs', async () => {
  const store = new MapStore();
  const cache = await createCache<{ n: number }>({ maxKeys: 10, store });
  for (let n = 0; n < 100; n++) cache.set(`k${n}`, { n }, { ttl: '1h', tags: ['t'] });
  await cache.flush();
  assert.deepEqual([cache.stats().keys, cache.stats().storePending], [10, 0]);
  const all = await Promise.all(Array.from({ length: 100 }, (_, n) => cache.getOrSet(`k${n}`, fails)));
  assert.deepEqual(
    all.map(({ n }) => n),
    Array.from({ length: 100 }, (_, n) => n),
  );
  // The requests of one turn were a single call. Another call has read the deletions from before the start.
  assert.ok(store.asked.length <= 3, `${store.asked.length} calls`);
  const many = await cache.getOrSetMany(['k1', 'k2', 'new'], (keys) => keys.map((key) => [key, { n: key.length }]));
  assert.deepEqual([...many.values()], [{ n: 1 }, { n: 2 }, { n: 3 }]);
  assert.ok(cache.ttl('k1')! <= 3_600_000);
  cache.invalidateTags('t');
  assert.deepEqual(await cache.getOrSet('k50', () => ({ n: -1 })), { n: -1 });
  await cache.close();
});

test('nodes share the store: one node reads it for all that wait, and a deletion on one node applies to all', async () => {
  const store = new MapStore();
  const hub = new MemoryHub();
  const make = (id: string) => createCache<string>({ bus: hub.bus(id), peerId: id, maxKeys: 4, store });
  const [a, b] = await Promise.all([make('a'), make('b')]);
  a.set('k', 'value').set('gone', 'value').set('user:1', 'value');
  const users = a.namespace<string>('users').set('k', 'value');
  for (let i = 0; i < 10; i++) a.set(`other${i}`, '');
  await a.flush();
  await until('both have let it go', () => !a.has('k') && !b.has('k'));
  assert.deepEqual(await Promise.all([a.getOrSet('k', fails), b.getOrSet('k', fails)]), ['value', 'value']);
  await Promise.all([a.getOrSet('gone', fails), b.getOrSet('gone', fails)]);
  b.delete('gone');
  b.deletePrefix('user:');
  b.namespace('users').clear();
  await until('a has heard of it', () => !a.has('gone') && a.stats().tombstones === 2);
  await b.flush();
  const found = await Promise.all([
    a.getOrSet('gone', () => 'filled'),
    a.getOrSet('user:1', () => 'filled'),
    users.getOrSet('k', () => 'filled'),
  ]);
  assert.deepEqual(found, ['filled', 'filled', 'filled']);
  await Promise.all([a.close(), b.close()]);
  // Also for a cluster that starts again.
  const later = await make('c');
  assert.equal(await later.getOrSet('k', fails), 'value');
  assert.equal(await later.getOrSet('user:1', fails), 'filled');
  assert.equal(await later.getOrSet('user:2', () => 'new'), 'new');
  await later.close();
});

test('while the store is down, the cache continues, reports this once, and writes the missing values later', async () => {
  const store = new MapStore();
  const clock = new HandClock();
  const lines: string[] = [];
  const log = (_: object, message: string): void => void lines.push(message);
  const logger = { debug: log, info: log, warn: log, error: log };
  const cache = await createCache<string>({ maxKeys: 5, store, clock, logger });
  cache.set('k', 'old');
  await cache.flush();
  store.isDown = true;
  for (let i = 0; i < 20; i++) cache.set(`k${i}`, `${i}`);
  cache.set('k', 'new');
  assert.equal(await cache.getOrSet('none', () => 'filled'), 'filled');
  await passUntil(clock, 'the store counts as down', () => lines.length > 0);
  assert.deepEqual(lines, ['the second-tier store is down; continuing without it']);
  const calls = store.asked.length;
  assert.equal(await cache.getOrSet('other', () => 'filled'), 'filled');
  assert.equal(store.asked.length, calls);
  await assert.rejects(cache.flush(), { code: 'store-unavailable', message: /writes are pending/ });
  store.isDown = false;
  await passUntil(clock, 'the store is back', () => cache.stats().storePending === 0);
  assert.deepEqual(lines.slice(1), ['the second-tier store recovered']);
  for (let i = 0; i < 20; i++) assert.equal(await cache.getOrSet(`k${i}`, fails), `${i}`);
  assert.equal(await cache.getOrSet('k', fails), 'new');
  await cache.close();
});

test('a store that never answers, or only reports errors by events, results in a miss after the time limit', async (t) => {
  const silent = { get: () => new Promise(() => {}), set: () => new Promise(() => {}), delete: async () => true };
  const listeners: ((error: Error) => void)[] = [];
  const telling = {
    get: async () => void listeners[0]!(new Error('no connection')),
    set: async () => void listeners[0]!(new Error('no connection')),
    delete: async () => false,
    on: (_: string, listener: (error: Error) => void) => listeners.push(listener),
  };
  // The timers of a cache do not keep the process alive.
  const alive = setInterval(() => {}, 1_000);
  t.after(() => clearInterval(alive));
  for (const store of [silent, telling]) {
    const cache = await createCache<string>({ store, storeTimeout: 20, writeThrough: true });
    for (let i = 0; i < 6; i++) assert.equal(await cache.getOrSet(`k${i}`, () => 'filled'), 'filled');
    assert.ok(cache.stats().storePending > 0);
    await cache.close({ timeout: 10 });
  }
});

test('if the filler fails, an expired value within its grace is returned, even from the store', async () => {
  const store = new MapStore();
  const clock = new HandClock();
  const cache = await createCache<string>({ maxKeys: 1, store, clock });
  cache.set('k', 'old', { ttl: '1s', grace: '1h' });
  await cache.flush();
  cache.set('other', '');
  clock.pass(5_000);
  let seen: string | undefined;
  const failing = (_: string, { stale }: { stale: string | undefined }): never => {
    seen = stale;
    throw new Error('no database');
  };
  assert.deepEqual([await cache.getOrSet('k', failing), seen], ['old', 'old']);
  clock.pass(3_600_000);
  cache.set('other', '');
  await assert.rejects(cache.getOrSet('k', failing), /no database/);
  await cache.close();
});

test('with writeThrough, a result of getOrSet is in the store when the call returns; data of other programs is a miss', async () => {
  const store = new MapStore();
  const cache = await createCache<string>({ store, writeThrough: true });
  await cache.getOrSet('k', () => 'value');
  const [name] = store.data.keys();
  assert.equal(name, 'bcache::k');
  await cache.close();
  for (const other of ['text', '1bm9uc2Vuc2U=', '', '2AAAA', 7 as never, null as never]) {
    store.data.set(name!, other);
    const again = await createCache<string>({ store });
    assert.equal(await again.getOrSet('k', () => 'filled'), 'filled', String(other));
    await again.close();
  }
});

test('a store without its methods, and options that need one, are refused', async () => {
  await assert.rejects(createCache({ store: {} as never }), { code: 'bad-argument', message: /get, set, delete/ });
  await assert.rejects(createCache({ store: new Map() as never, writeThrough: 1 as never }), /true or false/);
  await assert.rejects(createCache({ writeThrough: true }), /writeThrough requires the store option/);
  await assert.rejects(createCache({ storeTimeout: 5 }), /storeTimeout requires the store option/);
});

test('what has expired during a suspension does not return from the store', async () => {
  const clock = new HandClock();
  const cache = await createCache<string | number>({ store: new MapStore(), clock, maxKeys: 10, eviction: 'lru' });
  cache.set('short', 'old', '15m');
  cache.set('long', 'old', '2h');
  cache.increment('count', 5, { ttl: '15m' });
  await cache.flush();
  clock.wallAheadMs += 3_600_000;
  cache.set('later', 'kept', '15m');
  assert.equal(await cache.getOrSet('short', () => 'new'), 'new');
  cache.increment('count', 1, { ttl: '15m' });
  await cache.flush();
  assert.equal(cache.get('count'), 1);
  for (let n = 0; n < 10; n++) cache.set(`other ${n}`, n);
  assert.deepEqual([cache.peek('long'), cache.peek('later')], [undefined, undefined]);
  assert.deepEqual([await cache.getOrSet('long', fails), cache.ttl('long')], ['old', 3_600_000]);
  assert.deepEqual([await cache.getOrSet('later', fails), cache.ttl('later')], ['kept', 900_000]);
  await cache.close();
});

for (const count of [5_000, 22_000])
  test(`${count} invalidated tags hide no unrelated value of the store, and no deleted one returns`, async () => {
    const store = new MapStore();
    const first = await createCache<number>({ store });
    first.namespace('sessions').set('session', 1, { tags: ['product:0'] });
    first.namespace('cleared').set('key', 1);
    const tags = { plain: [], user: ['user:1'], similar: ['product:x'], deleted: ['product:0'], 'old:1': [] };
    for (const [key, own] of Object.entries(tags)) first.set(key, 1, { tags: own });
    await first.flush();
    first.namespace('cleared').clear();
    if (count < 20_000) first.deletePrefix('old:');
    else first.delete('old:1');
    for (let id = 0; id < count; id++) first.invalidateTags(`product:${id}`);
    await first.flush();
    await first.close();
    const second = await createCache<number>({ store });
    const found = await Promise.all(Object.keys(tags).map((key) => second.async.has(key)));
    assert.deepEqual(found, [true, true, count < 20_000, false, false]);
    assert.equal(await second.namespace('sessions').async.has('session'), true);
    assert.equal(await second.namespace('cleared').async.has('key'), false);
    await second.close();
  });

test('TTLs in the store and in files are right after a suspension, also for a new process', async () => {
  const folder = temporaryDirectory('bcache-');
  const hourMs = 3_600_000;
  const clock = new HandClock();
  const store = new MapStore();
  const writer = await createCache<number>({ store, clock });
  const sleeper = await createCache<number>({ clock });
  writer.set('expired', 1, '1h');
  writer.set('before', 1, '9h');
  writer.increment('count before', 1, { ttl: '9h' });
  await writer.flush();
  await writer.save(join(folder, 'evening'));
  clock.pass(10);
  clock.wallAheadMs += 8 * hourMs - 10;
  writer.set('after', 1, '1h');
  writer.increment('count after', 1, { ttl: '1h' });
  await writer.flush();
  await writer.save(join(folder, 'morning'));
  await sleeper.load(join(folder, 'evening'));
  assert.deepEqual([sleeper.has('expired'), sleeper.ttl('before')], [false, hourMs]);
  const loader = await createCache<number>({ clock });
  await loader.load(join(folder, 'morning'));
  const reader = await createCache<number>({ store, clock });
  for (const cache of [loader, reader]) {
    assert.equal(await cache.async.get('expired'), undefined);
    for (const key of ['before', 'count before', 'after', 'count after'])
      assert.deepEqual([await cache.async.get(key), cache.ttl(key)], [1, hourMs], key);
  }
  for (const cache of [writer, sleeper, loader, reader]) await cache.close();
});

for (const method of ['flush', 'close'] as const)
  test(`${method}() waits for an invalidation that is already being written to the store`, async (context) => {
    const store = new MapStore();
    const cache = await createCache<string>({ store, clock: new HandClock() });
    let finishWrite!: () => void;
    const write = new Promise<void>((resolve) => {
      finishWrite = resolve;
    });
    const set = context.mock.method(store, 'set', () => write);
    cache.invalidateTags('t');
    const firstFlush = cache.flush();
    await until('the write has started', () => set.mock.callCount() === 1);

    const onSettled = context.mock.fn();
    const call = cache[method]().finally(onSettled);
    for (let count = 0; count < 10; count++) await turn();
    const settledEarly = onSettled.mock.callCount();
    finishWrite();
    await Promise.all([firstFlush, call, cache.close()]);
    assert.equal(settledEarly, 0);
    assert.equal(set.mock.callCount(), 1);
  });

test('a closed cache stops retrying an invalidation that the store rejected', async () => {
  const store = new MapStore();
  const clock = new HandClock();
  const cache = await createCache<string>({ store, clock });
  store.isDown = true;
  cache.invalidateTags('t');
  await cache.close();
  for (let seconds = 0; seconds < 120; seconds++) {
    // An attempt that was scheduled before closing may still run.
    store.isDown = seconds < 5;
    clock.pass(1_000);
    await turn();
  }
  assert.deepEqual(store.asked, []);
});
