// Functions of the application run in many places: listeners, loggers, buses, getters, fillers. If one of them throws,
// the cache stays consistent and other code is not affected.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import { CacheError } from '../errors.ts';
import type { Bus } from '../index.ts';
import { local } from '../test/local.ts';

const bug = (): never => {
  throw new Error('a bug in my metrics');
};

async function pair(): Promise<[Cache<number>, Cache<number>]> {
  const hub = new MemoryHub();
  const make = (id: string): Promise<Cache<number>> => createCache<number>({ bus: hub.bus(id), peerId: id });
  return [await make('a'), await make('b')];
}

test('if a listener throws, the change is complete, the other listeners are called, and the error is reported', async () => {
  const { cache, clock } = await local<number>({ maxKeys: 3 });
  const errors: string[] = [];
  const told: string[] = [];
  cache.on('error', ({ message }) => errors.push(message));
  for (const type of ['set', 'delete', 'evict', 'expire', 'hit', 'miss', 'fill'] as const) {
    cache.on(type, bug);
    cache.on(type, ({ key }) => told.push(`${type} ${key}`));
  }
  for (let i = 0; i < 6; i++) cache.set(`k${i}`, i);
  assert.deepEqual([...cache.keys()].sort(), ['k3', 'k4', 'k5']);
  assert.equal(cache.get('k5'), 5);
  assert.equal(cache.delete('k5'), true);
  cache.set('short', 1, 10);
  clock.pass(10);
  assert.equal(cache.get('short'), undefined);
  assert.equal(await cache.getOrSet('filled', () => 7), 7);
  cache.clear();
  cache.set('last', 1);
  assert.deepEqual([...cache.keys()], ['last']);
  for (const one of ['evict k0', 'delete k5', 'expire short', 'hit k5', 'miss short', 'fill filled', 'set last'])
    assert.ok(told.includes(one), one);
  assert.deepEqual([errors.length, new Set(errors)], [told.length, new Set(['a bug in my metrics'])]);
});

test('if a listener throws for a write of another node, the connection to this node stays', async () => {
  const [a, b] = await pair();
  b.on('set', bug);
  for (let i = 0; i < 10; i++) a.set(`k${i}`, i);
  await until('all came', () => b.stats().keys === 10);
  await Promise.all([a.close(), b.close()]);
});

test('a rejection of an async listener is reported and does not end the process', async () => {
  const { cache } = await local<number>();
  const errors: string[] = [];
  cache.on('error', async ({ message }) => {
    errors.push(message);
    throw new Error('the error listener fails too');
  });
  cache.on('set', async () => bug());
  cache.set('k', 1);
  await until('it is told', () => errors.length > 0);
  await turn(1);
  assert.deepEqual(errors, ['a bug in my metrics']);
});

test('a listener sees the cache after the change, and can change it', async () => {
  const { cache } = await local<number>({ maxKeys: 2 });
  const seen: unknown[] = [];
  cache.on('evict', ({ key }) => {
    seen.push([key, cache.has(key), cache.stats().keys]);
    if (key === 'a') cache.set('a again', 1);
  });
  cache.set('a', 1).set('b', 2).set('c', 3);
  assert.deepEqual(seen, [
    ['a', false, 2],
    ['b', false, 2],
  ]);
  assert.deepEqual([...cache.keys()].sort(), ['a again', 'c']);
});

test('listeners that change the cache endlessly are stopped, and the logger reports this', async () => {
  const codes: unknown[] = [];
  const logger = { ...console, warn: (fields: object) => codes.push((fields as { code: unknown }).code) };
  const { cache } = await local<number>({ logger });
  for (let i = 0; i < 2; i++) cache.on('set', ({ key }) => void cache.set(`${key.slice(0, 5)}${i}`, 1));
  cache.set('k', 1);
  assert.deepEqual(codes, ['endless-events']);
  cache.set('later', 1);
  assert.equal(cache.get('later'), 1);
});

test('errors of a logger are ignored', async () => {
  const logger = { debug: bug, info: bug, warn: bug, error: bug };
  const cache = await createCache<number>({ logger, listen: '127.0.0.1:0' });
  cache.on('set', bug);
  cache.set('k', 1);
  assert.equal(cache.get('k'), 1);
  await cache.close({ timeout: 100 });
});

test('a bus whose methods throw loses messages, but has no other effect', async () => {
  const inner = new MemoryHub().bus('a');
  const rejects = async (): Promise<never> => bug();
  const bus = {
    start: inner.start.bind(inner),
    members: bug,
    broadcast: rejects,
    send: bug,
    stop: rejects,
    stats: bug,
  };
  const errors: string[] = [];
  const cache = await createCache<number>({ bus: bus as unknown as Bus, peerId: 'a' });
  cache.on('error', ({ message }) => errors.push(message));
  await cache.ready();
  assert.equal(await cache.getOrSet('k', () => 1), 1);
  assert.deepEqual([cache.members(), cache.stats().bytesSent], [[{ id: 'a', address: '' }], 0]);
  await cache.close();
  assert.deepEqual(errors, ['a bug in my metrics']);
});

test('a getter of a value can use the cache, and one that throws changes nothing', async () => {
  const { cache } = await local<unknown>({ copy: 'clone' });
  cache.set('other', { n: 1 });
  const value = {
    get other(): unknown {
      cache.set('inner', [2]);
      return cache.get('other');
    },
  };
  cache.set('outer', value);
  assert.deepEqual([cache.get('outer'), cache.get('inner')], [{ other: { n: 1 } }, [2]]);
  const failing = Object.defineProperty({}, 'x', { enumerable: true, get: bug });
  assert.throws(() => cache.set('outer', failing), /a bug/);
  assert.deepEqual(cache.get('outer'), { other: { n: 1 } });
});

test("with copy 'none', a value that can no longer be encoded does not prevent new nodes from joining", async () => {
  const hub = new MemoryHub();
  const a = await createCache<unknown>({ bus: hub.bus('a'), peerId: 'a', copy: 'none' });
  const value: Record<string, unknown> = {};
  a.set('spoilt', value).set('good', 1);
  value['run'] = () => 1;
  const b = await createCache<unknown>({ bus: hub.bus('b'), peerId: 'b' });
  await b.ready();
  assert.deepEqual([...b.keys()], ['good']);
  await Promise.all([a.close(), b.close()]);
});

test('a filler that requests its own key gets an error, immediately, after a wait, and in a circle of fillers', async () => {
  const { cache } = await local<number>();
  const isRecursive = (named: RegExp) => (error: unknown) =>
    error instanceof CacheError && error.code === 'recursive-fill' && named.test(error.message);
  await assert.rejects(
    cache.getOrSet('k', () => cache.getOrSet('k', () => 1)),
    isRecursive(/'k' requested its own key/),
  );
  const later = async (): Promise<number> => {
    await turn(1);
    return cache.getOrSet('k', later);
  };
  await assert.rejects(cache.getOrSet('k', later), isRecursive(/'k'/));
  const circle = cache.getOrSet('a', () => cache.getOrSet('b', () => cache.getOrSet('a', () => 1)));
  await assert.rejects(circle, isRecursive(/'a' requested 'b', whose filler waits for 'a'/));
  await until('all have ended', () => cache.stats().fillsInFlight === 0);
  assert.equal(await cache.getOrSet('a', () => cache.getOrSet('b', () => 2)), 2);
});

test('if a list throws or contains an invalid entry, the call fails, and earlier entries stay', async () => {
  const { cache } = await local<number>();
  const failing = function* (): Generator<[string, number]> {
    yield ['a', 1];
    bug();
  };
  assert.throws(() => cache.setMany(failing()), /a bug/);
  for (const wrong of [1, null, 'ab', {}])
    assert.throws(() => cache.setMany([['b', 2], wrong as never]), { code: 'bad-argument', message: /\[key, value\]/ });
  cache.set('c', 3);
  assert.deepEqual([...cache.getMany(['a', 'b', 'c']).values()], [1, 2, 3]);
});
