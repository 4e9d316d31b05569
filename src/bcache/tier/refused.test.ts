import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { createCache } from '../cache.ts';
import type { KeyvStore } from './store.ts';

/** A store with a maximum size for values, like MySQL and memcached. */
class LimitedStore extends EventEmitter implements KeyvStore {
  readonly data: Map<string, string> = new Map();
  readonly #throws: boolean;
  /** The number of writes that fail, whatever their values. */
  failures = 0;
  writes = 0;

  /** Some stores report an error only by an event. */
  constructor(throws: boolean) {
    super();
    this.#throws = throws;
  }

  async get(key: string): Promise<string | undefined> {
    return this.data.get(key);
  }

  async set(key: string, value: string): Promise<void> {
    this.writes++;
    await new Promise(setImmediate);
    if (value.length <= 1_000 && this.failures-- <= 0) {
      this.data.set(key, value);
      return;
    }
    const error = new Error('Data too long');
    if (this.#throws) throw error;
    this.emit('error', error);
  }

  async delete(key: string): Promise<boolean> {
    return this.data.delete(key);
  }
}

const large = 'x'.repeat(2_000);
const fails = (): never => assert.fail('a filler ran');

for (const throws of [true, false]) {
  const way = throws ? 'an exception' : 'an event';
  test(`a store that refuses some values by ${way} has all others`, async () => {
    const lines: [object, string][] = [];
    const warn = (fields: object, message: string): void => void lines.push([fields, message]);
    const logger = { debug: () => {}, info: () => {}, warn, error: () => {} };
    const store = new LimitedStore(throws);
    const cache = await createCache<string>({ store, maxKeys: 1, logger });
    cache.set('k0', 'old');
    await cache.flush();
    for (let i = 0; i < 40; i++) cache.set(`k${i}`, i % 4 === 0 ? large : `${i}`);
    await cache.flush();
    for (let i = 0; i < 40; i++)
      assert.equal(
        await cache.getOrSet(`k${i}`, i % 4 === 0 ? () => 'filled' : fails),
        i % 4 === 0 ? 'filled' : `${i}`,
      );
    const messages = new Set(lines.map(([, message]) => message));
    assert.deepEqual([...messages], ['the store rejected a value; it is cached only in memory']);
    assert.deepEqual(lines[0]![0], { namespace: '', key: 'k0', bytes: 2_004, error: 'Data too long' });
    await cache.close();
  });
}

test('a write that fails once is repeated', async () => {
  const store = new LimitedStore(true);
  const cache = await createCache<string>({ store, maxKeys: 1 });
  cache.set('k', 'value');
  store.failures = 1;
  await cache.flush();
  cache.set('other', '');
  assert.equal(await cache.getOrSet('k', fails), 'value');
  await cache.close();
});

test('a write that takes longer than the time limit is not repeated if it was successful', async () => {
  const clock = new HandClock();
  const store = new LimitedStore(true);
  const cache = await createCache<string>({ store, maxKeys: 1, clock });
  cache.set('first', '');
  await cache.flush();
  let finish = (): void => {};
  const slow = new Promise<void>((resolve) => (finish = resolve));
  const set = store.set.bind(store);
  store.set = async (key, value) => {
    if (key.endsWith('slow')) await slow;
    return set(key, value);
  };
  cache.set('slow', 'value');
  const written = cache.flush();
  for (let i = 0; i < 5; i++) await new Promise(setImmediate);
  clock.pass(1_000);
  for (let i = 0; i < 5; i++) await new Promise(setImmediate);
  store.writes = 0;
  finish();
  await written;
  assert.deepEqual([store.data.has('bcache::slow'), store.writes], [true, 1]);
  await cache.close();
});

/** Simulates the store of memcached: it parses values as JSON, and reads a long time to live as a time since 1970. */
class MemcachedStore implements KeyvStore {
  readonly #data = new Map<string, { text: string; endMs: number }>();
  readonly #clock: HandClock;

  constructor(clock: HandClock) {
    this.#clock = clock;
  }

  async get(key: string): Promise<unknown> {
    const found = this.#data.get(key);
    const isFresh = found !== undefined && found.endMs > this.#clock.wallMs();
    return isFresh ? JSON.parse(found.text) : { value: undefined, expires: 0 };
  }

  async set(key: string, text: string, ttl?: number): Promise<void> {
    const seconds = Math.floor((ttl ?? 0) / 1_000);
    const endMs = seconds > 30 * 86_400 ? seconds * 1_000 : this.#clock.wallMs() + seconds * 1_000;
    this.#data.set(key, { text, endMs: seconds === 0 ? Infinity : endMs });
  }

  async delete(key: string): Promise<boolean> {
    return this.#data.delete(key);
  }
}

test('a time to live above 30 days works with memcached', async () => {
  const clock = new HandClock();
  const cache = await createCache<string>({ store: new MemcachedStore(clock), maxKeys: 1, clock });
  const ttls = { short: '1h', month: '30d', long: '31d', year: '365d', none: undefined };
  for (const [key, ttl] of Object.entries(ttls)) {
    cache.set(key, `${ttl}`, ttl === undefined ? {} : { ttl });
    await cache.flush();
  }
  for (const [key, ttl] of Object.entries(ttls)) assert.equal(await cache.getOrSet(key, fails), `${ttl}`);
  cache.set('another', '');
  clock.pause(40 * 86_400_000);
  assert.equal(await cache.getOrSet('year', fails), '365d');
  assert.equal(await cache.getOrSet('long', () => 'expired'), 'expired');
  await cache.close();
});

test('a value that the store refuses by the result false replaces the old one', async () => {
  const data = new Map<string, string>();
  const store: KeyvStore = {
    get: (key) => data.get(key),
    set: (key, value) => value.length <= 1_000 && data.set(key, value).has(key),
    delete: (key) => data.delete(key),
  };
  const cache = await createCache<string>({ store });
  cache.set('k', 'old');
  await cache.flush();
  cache.set('k', large);
  await cache.flush();
  await cache.close();
  const next = await createCache<string>({ store });
  assert.equal(await next.getOrSet('k', () => 'filled'), 'filled');
  await next.close();
});
