import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { freePort, turn, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, CacheError, createCache, type Namespace } from '../index.ts';
import { connected, local } from '../test/local.ts';

const isClosed = (error: unknown): boolean => error instanceof CacheError && error.code === 'closed';

const calls = (cache: Namespace<number>): Readonly<Record<string, () => unknown>> => ({
  get: () => cache.get('k'),
  peek: () => cache.peek('k'),
  has: () => cache.has('k'),
  keys: () => cache.keys(),
  getMany: () => cache.getMany([]),
  set: () => cache.set('k', 1),
  setMany: () => cache.setMany([]),
  delete: () => cache.delete('k'),
  deletePrefix: () => cache.deletePrefix('k'),
  increment: () => cache.increment('k'),
  touch: () => cache.touch('k'),
  ttl: () => cache.ttl('k'),
  deleteMany: () => cache.deleteMany([]),
  clear: () => cache.clear(),
  invalidateTags: () => cache.invalidateTags('t'),
  namespace: () => cache.namespace('n'),
});

const fills = (cache: Namespace<number>): Readonly<Record<string, () => Promise<unknown>>> => ({
  getOrSet: () => cache.getOrSet('k', () => assert.fail('a filler ran')),
  'getOrSet with refreshAhead': () => cache.getOrSet('k', () => assert.fail('a filler ran'), { refreshAhead: true }),
  getOrSetMany: () => cache.getOrSetMany(['k'], () => assert.fail('a filler ran')),
  getWithFiller: () => cache.getWithFiller('none', () => assert.fail('a filler ran'), '1m'),
  wrap: () => cache.wrap(() => assert.fail('a filler ran'), { name: '', key: () => 'k' })(),
});

/** Checks that all reads and writes throw `closed`, and that the other methods work. */
async function assertClosed(cache: Cache<number>, users: Namespace<number>, when: string): Promise<void> {
  for (const one of [cache, users]) {
    for (const [name, call] of Object.entries(calls(one))) assert.throws(call, isClosed, `${name} ${when}`);
    for (const [name, call] of Object.entries(fills(one))) await assert.rejects(call, isClosed, `${name} ${when}`);
  }
  for (const file of [cache.save('/nowhere/at/all'), cache.load('/nowhere/at/all')])
    await assert.rejects(file, isClosed, `files ${when}`);
  assert.equal(cache.stats().keys, 0);
  assert.ok(Array.isArray(cache.members()));
  const listener = (): void => {};
  cache.on('hit', listener).off('hit', listener);
}

test('from the call of close on, all reads and writes throw closed', async () => {
  const hub = new MemoryHub();
  for (const options of [{}, { bus: hub.bus('a'), peerId: 'a' }, { listen: '127.0.0.1:0' }]) {
    const cache = await createCache<number>(options);
    const users = cache.namespace<number>('users');
    await cache.ready();
    cache.set('k', 1);
    users.set('k', 1);
    const keys = cache.keys();
    const closing = cache.close({ timeout: '1s' });
    await assertClosed(cache, users, 'while it closes');
    assert.deepEqual([...keys], [], 'an iteration under way ends');
    await closing;
    await assertClosed(cache, users, 'when it is closed');
    await cache.ready();
  }
});

test('close can be called twice, at the same time or later', async () => {
  // Another process could get a port that the system has chosen, as soon as it is closed.
  const listen = `127.0.0.1:${await freePort()}`;
  const streamPort = await freePort();
  const cache = await createCache<number>({ listen, streamPort });
  await Promise.all([cache.close({ timeout: '1s' }), cache.close(), cache[Symbol.asyncDispose]()]);
  await cache.close();
  // Both ports are free again.
  const again = await createCache({ listen, streamPort });
  await again.close({ timeout: 100 });
});

test('a cache that is closed before it has the state rejects ready', async () => {
  // A bus that never reports that there are no other nodes.
  const bus = Object.assign(new MemoryHub().bus('a'), { start: async () => {} });
  const cache = await createCache({ bus, peerId: 'a' });
  await cache.close();
  await assert.rejects(cache.ready(), isClosed);
});

test('close rejects the callers of a filler and aborts its signal, and the later result is ignored', async () => {
  const { cache } = await local<number>();
  const [shared, other] = await connected<number>(['a', 'b']);
  for (const one of [cache, shared!]) {
    let signal!: AbortSignal;
    let finish!: (value: number) => void;
    const filler = (_: string, context: { signal: AbortSignal }): Promise<number> => {
      signal = context.signal;
      return new Promise((resolve) => (finish = resolve));
    };
    const waiting = [one.getOrSet('k', filler), one.getOrSet('k', filler, { hardTimeout: Number.POSITIVE_INFINITY })];
    await until('the filler runs', () => finish !== undefined);
    const closing = one.close();
    for (const caller of waiting) await assert.rejects(caller, isClosed);
    assert.ok(signal.aborted && isClosed(signal.reason));
    finish(1);
    await closing;
    assert.deepEqual([one.stats().keys, one.stats().fillsInFlight], [0, 0]);
  }
  assert.equal(other!.has('k'), false);
  await other!.close();
});

test('a cache that is closed at any moment of a fill stores nothing and starts no other filler', async () => {
  // There are some microtasks between a lease and its filler, and between the end of a filler and the stored value.
  for (let pause = 0; pause < 12; pause++)
    for (const isFillerRunning of [true, false]) {
      const hub = new MemoryHub();
      const other = await createCache<number>({ bus: hub.bus('b'), peerId: 'b' });
      const cache = await createCache<number>({ bus: hub.bus('a'), peerId: 'a' });
      await cache.ready();
      let finish: (value: number) => void = () => {};
      let isClosing = false;
      let wasStartedLate = false;
      const filler = (): Promise<number> => {
        wasStartedLate = isClosing;
        return new Promise((resolve) => (finish = resolve));
      };
      // This node coordinates some of the ten keys.
      const filling = Array.from({ length: 10 }, (_, i) => cache.getOrSet(`k${i}`, filler));
      if (isFillerRunning) {
        await until('the fillers run', () => cache.stats().fills === 10);
        finish(1);
      }
      for (let i = 0; i < pause; i++) await Promise.resolve();
      const stored = cache.stats().keys;
      isClosing = true;
      const closing = cache.close();
      const outcomes = await Promise.allSettled(filling);
      await closing;
      for (const outcome of outcomes)
        assert.ok(outcome.status === 'fulfilled' ? outcome.value === 1 : isClosed(outcome.reason), `${pause}`);
      assert.deepEqual([cache.stats().keys, cache.stats().bytes, wasStartedLate], [0, 0, false], `${stored} ${pause}`);
      await other.close();
    }
});

test('close ends a refresh in the background without an error event', async () => {
  const { cache, clock } = await local<number>();
  await cache.getOrSet('k', () => 1, { ttl: '1s', grace: '1h' });
  clock.pass(2_000);
  const errors: Error[] = [];
  cache.on('error', (error) => errors.push(error));
  let signal: AbortSignal | undefined;
  const filler = (_: string, context: { signal: AbortSignal }): Promise<number> => {
    signal = context.signal;
    return new Promise(() => {});
  };
  assert.equal(await cache.getOrSet('k', filler), 1);
  await until('the refresh runs', () => signal !== undefined);
  await cache.close();
  await turn(1);
  assert.deepEqual([signal?.aborted, errors], [true, []]);
});

test('a closed cache frees its buffers, even if the program still refers to it', async () => {
  const before = process.memoryUsage().arrayBuffers;
  const caches = await connected<string>(['a', 'b']);
  for (let i = 0; i < 50_000; i++) {
    caches[0]!.set(`k${i}`, 'x'.repeat(300));
    if (i % 1_000 === 0) await new Promise(setImmediate);
  }
  const taken = process.memoryUsage().arrayBuffers - before;
  await Promise.all(caches.map((cache) => cache.close()));
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  await until('the buffers are free', () => {
    collect();
    return process.memoryUsage().arrayBuffers - before < taken / 10;
  });
  assert.equal(caches[1]!.stats().keys, 0);
});
