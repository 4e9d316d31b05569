import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { KeyvBcache } from '../adapters/keyv.ts';
import { nextCacheHandler, nextIsrCacheHandler } from '../adapters/next.ts';
import { ExpressRateLimitStore, fastifyRateLimitStore } from '../adapters/rate-limit.ts';
import * as library from '../index.ts';
import { local } from '../test/local.ts';

const { createCache, MemoryHub, RateCounters, RateLimiter } = library;
/** Has no quotes, so that it looks the same in every format. */
const secret = 'the token of a session';

/** Everything that a serializer or an error reporter can see of an object. */
function shown(object: unknown): string {
  const options = { depth: Infinity, showHidden: true, getters: false, maxArrayLength: null, maxStringLength: null };
  return [
    inspect(object, options),
    inspect(object, { ...options, customInspect: false }),
    JSON.stringify(object),
    JSON.stringify({ ...(object as object) }),
  ].join('\n');
}

test('no public object shows the values of a cache or its keys of encryption', async () => {
  const hub = new MemoryHub();
  const cache = await createCache({ bus: hub.bus('a'), peerId: 'a' });
  const users = cache.namespace('users');
  const returned = cache.set('session', { secret });
  const replica = new library.Replica({
    node: 'a',
    incarnation: 1,
    random: { next: () => 0, below: () => 0 },
    maxKeys: 10,
    maxBytes: 1_000,
    eviction: 'lru',
    copy: 'freeze',
    deletionDelayMs: 1_000,
    isShared: false,
  });
  replica.set(replica.store.space(''), 'session', { secret }, { ttlMs: 1_000 });
  users.set('session', secret, { grace: '1m', tags: ['all'] });
  const objects: Readonly<Record<string, unknown>> = {
    Cache: returned,
    Namespace: users,
    AsyncNamespace: users.async,
    MemoryHub: hub,
    Replica: replica,
    RateCounters: new RateCounters(cache, 'api'),
    RateLimiter: new RateLimiter(cache, { name: 'login', limit: 1, window: '1m' }),
    CacheError: await cache.getOrSet('recursive', () => cache.getOrSet('recursive', () => 1)).catch((error) => error),
    ArgumentError: catchError(() => cache.increment('session')),
    wrapped: cache.wrap(async () => 1, { name: '', key: () => 'session' }),
    keyv: new KeyvBcache(cache),
    next: nextCacheHandler(cache),
    isr: new (nextIsrCacheHandler(cache))(),
    express: new ExpressRateLimitStore(cache, 'express'),
    fastify: new (fastifyRateLimitStore(cache, 'fastify'))({}),
  };
  const classes = Object.entries(library).filter(([, value]) => /^class/.test(String(value)));
  for (const [name] of classes) assert.ok(name in objects, `this test lacks an object of the class ${name}`);
  for (const [name, object] of Object.entries(objects)) assert.ok(!shown(object).includes(secret), name);
  assert.equal(JSON.stringify({ returned }), '{"returned":{}}');
  assert.match(inspect(cache), /^Cache \{ name: '', keys: \d, bytes: \d+ \}$/);
  await cache.close();
  assert.match(inspect(cache), /^Cache \{ name: '', keys: 0, bytes: 0 \}$/);
});

test('errors, logs and warnings name keys, and never values', async () => {
  const logged: unknown[] = [];
  const log = (...args: unknown[]): void => void logged.push(args);
  const logger = { debug: log, info: log, warn: log, error: log };
  const { cache } = await local<unknown>({ logger, maxBytes: 10_000 });
  cache.on('error', (error) => logged.push(error));
  cache.set('text', secret);
  cache.set('map', new Map([[secret, 1]]));
  const large = secret.repeat(1_000);
  const refused: (() => unknown)[] = [
    () => cache.increment('text'),
    () => cache.set('function', new Map([[secret, () => 1]])),
    () => cache.set('large', large),
    () => cache.getOrSet('missing', secret as never),
    () => cache.getOrSetMany(['missing'], secret as never),
    () => cache.getOrSetMany(['missing'], () => [secret] as never),
    () => cache.update('text', secret as never),
    () => cache.setMany([secret] as never),
    () => new library.RateLimiter(cache, { name: 'a', limit: 1, window: 1 }).take('text'),
    () => cache.getOrSet('large', () => large),
  ];
  cache.namespace('rate-limit').set('a:text', secret);
  for (const call of refused) {
    try {
      await call();
    } catch (error) {
      logged.push(error);
    }
  }
  assert.ok(logged.length >= refused.length, 'each call fails or reports an error');
  assert.ok(!inspect(logged, { depth: Infinity, showHidden: true }).includes(secret));
  await cache.close();
});

function catchError(call: () => unknown): unknown {
  try {
    return call();
  } catch (error) {
    return error;
  }
}
