import assert from 'node:assert/strict';
import { test } from 'node:test';
import fastify from 'fastify';
import { type Clock, systemClock } from '#base';
import { until } from '#testing';
import { fastifyBcache } from './adapters/fastify.ts';
import { MemoryHub } from './bus/memory-bus.ts';
import { ArgumentError, type CacheOptions, createCache, type Namespace } from './index.ts';
import { connected, local } from './test/local.ts';

/** Checks that the error is an `ArgumentError` and that its message contains all of these words. */
const refuses =
  (...words: readonly (string | number)[]) =>
  (error: Error): boolean => {
    assert.ok(error instanceof ArgumentError && error instanceof TypeError, `${error.stack}`);
    assert.equal(error.code, 'bad-argument');
    for (const word of words) assert.ok(error.message.includes(`${word}`), `${error.message}\nlacks ${word}`);
    return true;
  };

const listen = '127.0.0.1:0';
const bus = new MemoryHub().bus('a');

/** A wrong option, and the words that the message must contain in addition to its name. */
const wrong: readonly (readonly [option: string, options: object, ...words: (string | number)[]])[] = [
  ['maxkeys', { maxkeys: 10 }, 'maxKeys', 'maxBytes'],
  ['toString', { toString: 1 }],
  ['tags', { tags: ['a'] }],
  ['signal', { signal: AbortSignal.abort() }],
  ['peers', { peers: ['127.0.0.1:1'] }, 'listen', '192.168.0.1:12345'],
  ['peers', { listen, peers: 'a:1' }, '"a:1"'],
  ['peers', { listen, peers: ['a:1', 'a:65536'] }, '"a:65536"', 'host:port'],
  ['peers', { listen, peers: ['a:0'] }, '"a:0"'],
  ['peers', { listen, peers: ['a'] }, '"a"'],
  ['peers', { listen: '127.0.0.1:1', peers: [7] }, 7],
  ['peers', { bus, peers: ['a:1'] }, 'bus'],
  ['listen', { listen: '127.0.0.1' }, '"127.0.0.1"', 'host:port'],
  ['listen', { listen: '127.0.0.1:65536' }, '"127.0.0.1:65536"'],
  ['listen', { listen: '::1:80' }, '"::1:80"'],
  ['listen', { listen: ':7000' }, '":7000"', "'127.0.0.1:7000'", "'0.0.0.0:7000'", 'all'],
  ['listen', { listenAddr: ':7000' }, '":7000"', "'0.0.0.0:7000'"],
  ['listen', { listen: 7000 }, 7000],
  ['listen', { listen: null }, 'null'],
  ['listen', { listen, bus }, 'bus'],
  ['listenAddr', { listen, listenAddr: '127.0.0.1:1' }, '"127.0.0.1:1"'],
  ['advertise', { listen, advertise: 'a:b' }, '"a:b"'],
  ['advertise', { advertise: 'a' }, 'listen'],
  ['streamPort', { listen, streamPort: 65_536 }, 65_536, 65_535],
  ['streamPort', { streamPort: 1 }, 'listen'],
  ['cluster', { cluster: '' }, '""', 128],
  ['cluster', { cluster: '€'.repeat(100) }, 248],
  ['cluster', { cluster: 'c\ud800' }, '"c\\ud800"', 'well-formed Unicode'],
  ['keyring', { listen, keyring: 'secret' }, 'base64'],
  ['keyring', { listen, keyring: [] }, 'base64'],
  ['keyring', { listen, keyring: ['secret'] }, 'base64', 32],
  ['keyring', { keyring: [Buffer.alloc(32).toString('base64')] }, 'listen'],
  ['tls', { listen, tls: { key: 'k', cert: 'c' } }, 'ca', 'PEM'],
  ['tls', { listen, tls: { key: 'k', cert: 'c', ca: 'a' } }, 'PEM'],
  ['tls', { listen, tls: true }, 'true'],
  ['bus', { bus: {} }, 'broadcast'],
  ['peerId', { peerId: '\udc00' }, '"\\udc00"', 'well-formed Unicode'],
  ['peerId', { peerId: 'a/b' }, '"a/b"', 128],
  ['maxKeys', { maxKeys: 1.5 }, 1.5, 16_777_214],
  ['maxKeys', { maxKeys: '10' }, '"10"'],
  ['maxBytes', { maxBytes: 0.5 }, 0.5, '64mb'],
  ['maxBytes', { maxBytes: '64 megs' }, '"64 megs"'],
  ['maxBytes', { maxBytes: Number.POSITIVE_INFINITY }, 'Infinity'],
  ['namespaces', { namespaces: ['sessions'] }, 'sessions'],
  ['namespaces', { namespaces: { sessions: { ttl: '1h' } } }, 'ttl'],
  ['namespaces', { namespaces: { sessions: {} } }, 'maxKeys or maxBytes'],
  ['historyBytes', { historyBytes: -1 }, -1],
  ['maxQueueBytes', { maxQueueBytes: Number.NaN }, 'NaN'],
  ['eviction', { eviction: 'random' }, '"random"', 'sieve'],
  ['copy', { copy: true }, 'true', 'freeze'],
  ['deletionDelay', { deletionDelay: 999 }, 999, 1000],
  ['ttl', { ttl: 'soon' }, '"soon"', `'30s'`],
  ['ttl', { ttl: Number.NaN }, 'NaN'],
  ['ttl', { ttl: null }, 'null'],
  ['ttl', { ttl: 0 }, 0],
  ['grace', { grace: '-1s' }, '"-1s"'],
  ['jitter', { jitter: -1 }, -1],
  ['timeout', { timeout: '25d' }, '"25d"', '24 days'],
  ['hardTimeout', { hardTimeout: 0 }, 0],
  ['hardTimeout', { hardTimeout: '30d' }, '"30d"', 'Infinity'],
  ['negativeTtl', { negativeTtl: {} }, 'an object'],
  ['refreshAhead', { refreshAhead: 'yes' }, '"yes"'],
  ['refreshAhead', { refreshAhead: Number.POSITIVE_INFINITY }, 'Infinity'],
  ['logger', { logger: { warn() {} } }, 'info'],
  ['clock', { clock: Date }, 'monotonicMs'],
  ['random', { random: Math.random }, 'next'],
];

test('the error for a wrong option of createCache contains its name, its value and what is allowed', async () => {
  for (const [option, options, ...words] of wrong)
    await assert.rejects(createCache(options), refuses(option, ...words), `${option}: ${JSON.stringify(options)}`);
  for (const options of [null, 7, 'x', []]) await assert.rejects(createCache(options as never), refuses('createCache'));
});

test('the error for a wrong keyring does not contain its keys', async () => {
  for (const keyring of ['hunter2hunter2', ['hunter2hunter2'], [Buffer.from('hunter2')]])
    await assert.rejects(createCache({ listen, keyring } as never), (error: Error) => !/hunter2/.test(error.message));
});

test('an option with the value undefined counts as missing', async () => {
  const cache = await createCache({ listen: undefined, ttl: undefined, maxKeys: undefined } as unknown as CacheOptions);
  cache.set('k', 1, { ttl: undefined } as never);
  assert.equal(cache.get('k'), 1);
  await cache.close();
});

test('wrong arguments and options of methods are refused, and nothing changes', async () => {
  const { cache } = await local<unknown>();
  cache.set('k', 'kept');
  const set = (options: unknown) => () => cache.set('k', 'changed', options as never);
  const getOrSet = (options: unknown) => cache.getOrSet('none', () => 1, options as never);
  for (const key of [undefined, null, 7, {}, Symbol('s')] as never[]) {
    for (const read of [() => cache.get(key), () => cache.peek(key), () => cache.has(key)])
      assert.throws(read, refuses('key must be a string'));
    for (const write of [() => cache.set(key, 1), () => cache.delete(key)])
      assert.throws(write, refuses('key must be a string'));
    await assert.rejects(
      cache.getOrSet(key, () => 1),
      refuses('key must be a string'),
    );
  }
  assert.throws(() => cache.set('x'.repeat(16_385), 1), refuses(16_384, 16_385));
  const half = 'user:\ud800';
  assert.throws(() => cache.set(half, 1), refuses('key must be', 'well-formed Unicode', '"user:*"', 'surrogate'));
  assert.throws(() => cache.delete(half), refuses('key must be', 'surrogate'));
  await assert.rejects(
    cache.getOrSet(half, () => 1),
    refuses('key must be', 'surrogate'),
  );
  assert.equal(cache.get(half), undefined);
  assert.throws(set({ tags: ['a', half] }), refuses('tags', 'surrogate'));
  for (const tags of [half, [half]]) assert.throws(() => cache.invalidateTags(tags), refuses('tags', 'surrogate'));
  assert.throws(() => cache.invalidateTags('x'.repeat(1025)), refuses('tags', 1024));
  assert.throws(() => cache.namespace(half), refuses('namespace', 'surrogate'));
  assert.throws(set({ tll: '1h' }), refuses('set', 'tll', 'ttl, grace, tags'));
  assert.throws(set({ jitter: 1 }), refuses('set', 'jitter'));
  assert.throws(set({ ttl: '1 year' }), refuses('ttl', '"1 year"'));
  assert.throws(set({ grace: -1 }), refuses('grace', -1));
  assert.throws(set({ tags: 'a' }), refuses('tags', '"a"'));
  assert.throws(set({ tags: [1] }), refuses('tags', 1));
  assert.throws(set({ tags: ['x'.repeat(1025)] }), refuses('tags', 1024));
  assert.throws(set('soon'), refuses('ttl', '"soon"'));
  for (const options of [null, true, []]) assert.throws(set(options), refuses(options === true ? 'ttl' : 'set'));

  await assert.rejects(getOrSet({ tll: 1 }), refuses('getOrSet', 'tll', 'refreshAhead'));
  await assert.rejects(getOrSet({ signal: 1 }), refuses('signal', 1));
  await assert.rejects(getOrSet({ hardTimeout: '30d' }), refuses('hardTimeout'));
  await assert.rejects(getOrSet('1x'), refuses('ttl', '"1x"'));
  await assert.rejects(cache.getOrSet('k', 'v' as never), refuses('filler', 'a string'));
  await assert.rejects(
    cache.getOrSet('none', (_, { setTtl }) => setTtl('soon' as never)),
    refuses('setTtl', '"soon"'),
  );

  assert.throws(() => cache.getMany('ab'), refuses('getMany', '"ab"'));
  assert.throws(() => cache.setMany({ k: 1 } as never), refuses('setMany', 'an object'));
  assert.throws(() => cache.deleteMany(7 as never), refuses('deleteMany', 7));
  assert.throws(() => cache.invalidateTags(7 as never), refuses('tags', 7));
  assert.throws(() => cache.namespace('n', { maxKey: 1 } as never), refuses('namespace', 'maxKey', 'mode'));
  assert.throws(() => cache.namespace('n', { mode: 'local' } as never), refuses('mode', '"local"', 'invalidate'));
  assert.throws(() => cache.namespace('n', { ttl: 0 }), refuses('namespace', 'ttl'));
  assert.throws(() => cache.namespace(''), refuses('""'));
  assert.throws(() => cache.wrap('f' as never), refuses('wrap', '"f"'));
  assert.throws(() => cache.wrap(function load() {}, { tll: 1 } as never), refuses('wrap', 'tll'));
  assert.throws(() => cache.on('hits' as never, () => {}), refuses('"hits"', 'hit'));
  assert.throws(() => cache.on('hit', 7 as never), refuses('function', 7));
  await assert.rejects(cache.close({ timeout: -1 }), refuses('timeout', -1));
  await assert.rejects(cache.close({ timeoutMs: 1 } as never), refuses('close', 'timeoutMs'));
  assert.deepEqual([cache.get('k'), cache.stats().keys, cache.stats().tombstones], ['kept', 1, 0]);
});

test('functions without a name cannot share a wrapped key', async () => {
  const { cache } = await local<string>();
  assert.throws(() => cache.wrap(async (id: number) => `user ${id}`), refuses('wrap', 'name'));
  const user = cache.wrap(async function user(id: number) {
    return `user ${id}`;
  });
  const order = cache.wrap(async (id: number) => `order ${id}`, { name: '', key: (id) => `order:${id}`, ttl: '1m' });
  assert.deepEqual([await user(1), await order(1), await user(1)], ['user 1', 'order 1', 'user 1']);
});

test('a time above the maximum means no expiry, on all nodes', async () => {
  const [a, b] = await connected<number>(['a', 'b']);
  const far = [1e15 + 1, Number.MAX_SAFE_INTEGER, 1e300, Number.POSITIVE_INFINITY];
  for (const [i, ttl] of far.entries()) a!.set(`${i}`, i, { ttl, grace: ttl });
  a!.set('last', 1);
  await until('all came', () => b!.has('last'));
  assert.deepEqual([...b!.getMany(['0', '1', '2', '3']).values()], [0, 1, 2, 3]);
  await Promise.all([a!.close(), b!.close()]);
});

test('with an infinite timeout, a caller waits for the filler even if there is an expired value', async () => {
  // Real timers are needed, because one with a delay above 24 days fires immediately.
  const waits: number[] = [];
  const after: Clock['after'] = (delayMs, run) => {
    waits.push(delayMs);
    return systemClock.after(delayMs, run);
  };
  const cache = await createCache<string>({ clock: { ...systemClock, after } });
  await cache.getOrSet('k', () => 'old', { ttl: 1, grace: '1d' });
  await until('it is stale', () => !cache.has('k'));
  waits.length = 0;
  const infinite = Number.POSITIVE_INFINITY;
  let settle: ((value: string) => void) | undefined;
  const filler = (): Promise<string> =>
    new Promise((resolve) => {
      settle = resolve;
    });
  const answer = cache.getOrSet('k', filler, { timeout: infinite, hardTimeout: infinite });
  await until('the filler is asked', () => settle !== undefined);
  settle?.('new');
  assert.equal(await answer, 'new');
  assert.ok(
    waits.every((ms) => ms < 2 ** 31),
    `${waits} ms`,
  );
  await cache.close();
});

test('the Fastify plugin passes the options of the cache on, and refuses unknown ones', async () => {
  const server = fastify();
  await server.register(fastifyBcache, { prefix: '/p', logLevel: 'warn', maxKeys: 1 });
  const { cache } = server as unknown as { cache: Namespace<number> };
  cache.set('a', 1).set('b', 2);
  assert.equal([...cache.keys()].length, 1);
  await server.close();
  await assert.rejects(async () => fastify().register(fastifyBcache, { maxkeys: 1 } as never), refuses('maxkeys'));
  const given = await createCache();
  await assert.rejects(
    async () => fastify().register(fastifyBcache, { cache: given, ttl: 1 }),
    refuses('cache', 'ttl'),
  );
  await given.close();
});

/** Never called: the compiler must refuse each of these calls. */
export const refusedByTypes = (cache: Namespace<string>): unknown[] => [
  // @ts-expect-error An unknown option.
  createCache({ maxkeys: 1 }),
  // @ts-expect-error An option of a call, not of a cache.
  createCache({ tags: ['a'] }),
  // @ts-expect-error It must be a string.
  createCache({ listen: 7000 }),
  // @ts-expect-error It must be one of the four policies.
  createCache({ eviction: 'random' }),
  // @ts-expect-error It must be an array.
  createCache({ peers: 'a:1' }),
  // @ts-expect-error An unknown option.
  cache.set('k', 'v', { tll: '1h' }),
  // @ts-expect-error An option of getOrSet.
  cache.set('k', 'v', { jitter: '1s' }),
  // @ts-expect-error It must be a time to live or an object.
  cache.getOrSet('k', () => 'v', new Date()),
  // @ts-expect-error An unknown option.
  cache.getOrSet('k', () => 'v', { tll: '1h' }),
  // @ts-expect-error Another type.
  cache.set('k', 1),
  // @ts-expect-error An unknown option.
  cache.namespace('n', { maxKey: 1 }),
];
