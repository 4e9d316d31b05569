import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { turn, until } from '#testing';
import { createCache } from './cache.ts';
import { CacheError } from './errors.ts';
import { connected, local } from './test/local.ts';

/** The order of the stamps of two nodes in the same millisecond is arbitrary. */
async function nextMillisecond(): Promise<void> {
  const now = Date.now();
  await until('the clock goes on', () => Date.now() > now);
}

test('a value exists until its ttl has passed; null is a value, and undefined is a miss', async () => {
  const { cache, clock } = await local<unknown>();
  cache.set('k', null, { ttl: '30s' }).set('for ever', 1).set('short', 2, 500);
  assert.deepEqual([cache.get('k'), cache.get('none'), cache.has('k')], [null, undefined, true]);
  clock.pass(500);
  assert.equal(cache.get('short'), undefined);
  clock.pass(29_499);
  assert.equal(cache.get('k'), null);
  clock.pass(1);
  assert.deepEqual(
    [cache.get('k'), cache.peek('k'), cache.has('k'), cache.get('for ever')],
    [undefined, undefined, false, 1],
  );
  cache.set('for ever', 1, { ttl: 0 });
  assert.equal(cache.get('for ever'), undefined);
  assert.throws(() => cache.set('k', undefined), TypeError);
});

test('in a long turn of the event loop, a value expires at the same time for all methods', async () => {
  const cache = await createCache<number>();
  cache.set('k', 1, 5);
  for (const end = performance.now() + 10; performance.now() < end;);
  assert.deepEqual(
    [cache.get('k'), cache.ttl('k'), cache.has('k'), [...cache.keys()]],
    [undefined, undefined, false, []],
  );
  await cache.close();
});

test('options that are a Date, a Map or an array are refused', async () => {
  const cache = await createCache<number>();
  for (const options of [new Date(), new Map(), [], /x/])
    assert.throws(() => cache.set('k', 1, options as never), {
      code: 'bad-argument',
      message: /must be an object, got an? /,
    });
  assert.equal(cache.has('k'), false);
  await cache.close();
});

test('expired values are removed from memory without a read', async () => {
  const { cache, clock } = await local<number>({ maxKeys: 20_000 });
  const expired: string[] = [];
  cache.on('expire', ({ key }) => expired.push(key));
  for (let i = 0; i < 10_000; i++) cache.set(`k${i}`, i, '1s');
  clock.pass(3_000);
  assert.deepEqual([cache.stats().keys, cache.stats().bytes, expired.length], [0, 0, 10_000]);
});

test('a cache has limits for the number of keys and for their size', async () => {
  const { cache } = await local<string>({ maxKeys: 3 });
  const evicted: string[] = [];
  cache.on('evict', ({ key }) => evicted.push(key));
  for (const key of ['a', 'b', 'c']) cache.set(key, key);
  cache.get('a');
  cache.set('d', 'd');
  assert.deepEqual(evicted, ['b']);
  assert.deepEqual([...cache.keys()].sort(), ['a', 'c', 'd']);

  const { cache: small } = await local<string>({ maxBytes: '1kb' });
  for (let i = 0; i < 100; i++) small.set(`k${i}`, 'x'.repeat(100));
  assert.ok(small.stats().bytes <= 1024 && small.stats().keys >= 8, JSON.stringify(small.stats()));
  assert.throws(
    () => small.set('k', 'x'.repeat(2000)),
    (error) => error instanceof CacheError && error.code === 'too-large',
  );
});

test('namespaces are independent, and invalidating a tag removes its values', async () => {
  const { cache } = await local<string>();
  const users = cache.namespace('users');
  users.set('1', 'Ada', { tags: ['staff'] }).set('2', 'Eve');
  cache.set('1', 'other', { tags: ['staff'] });
  users.invalidateTags('staff');
  assert.deepEqual([users.get('1'), users.get('2'), cache.get('1')], [undefined, 'Eve', 'other']);
  users.set('1', 'Ada again', { tags: ['staff'] });
  assert.equal(users.get('1'), 'Ada again');
  users.clear();
  assert.deepEqual([users.get('2'), cache.get('1')], [undefined, 'other']);
  assert.deepEqual(
    cache
      .setMany([
        ['x', 'X'],
        ['y', 'Y'],
      ])
      .getMany(['x', 'none', 'y']),
    new Map([
      ['x', 'X'],
      ['y', 'Y'],
    ]),
  );
  assert.equal(cache.deleteMany(['x', 'none']), 1);
});

test('a wrong option is a TypeError that names it', async () => {
  const wrong: readonly (readonly [object, RegExp])[] = [
    [{ maxKeys: 0 }, /maxKeys must be an integer from 1/],
    [{ maxBytes: 'much' }, /maxBytes must be a positive number of bytes/],
    [{ eviction: 'random' }, /eviction must be one of lru, sieve/],
    [{ copy: 'deep' }, /copy must be one of none, freeze, clone/],
    [{ listen: 'nowhere' }, /listen must be host:port/],
    [{ peers: '127.0.0.1:1' }, /peers must be an array/],
    [{ ttl: 'soon' }, /ttl must be a number of milliseconds or a string/],
    [{ peerId: '' }, /peerId must be/],
    [{ deletionDelay: 0 }, /deletionDelay must be at least 1000 ms/],
  ];
  for (const [options, message] of wrong) await assert.rejects(createCache(options), { name: 'TypeError', message });
  const { cache } = await local<number>();
  assert.throws(() => cache.set('k', 1, { ttl: 'soon' }), /ttl must be/);
  assert.throws(() => cache.set(7 as never, 1), /key must be a string, got 7/);
  await assert.rejects(cache.getOrSet('k', 'no filler' as never), /filler must be a function, got a string/);
  assert.throws(
    () => cache.set('k', (() => 1) as never),
    (error) => error instanceof CacheError && error.code === 'not-cloneable',
  );
  await cache.close();
  assert.throws(() => cache.set('k', 1), /closed/);
});

test('concurrent callers share one filler and its error', async () => {
  const { cache } = await local<number>();
  let runs = 0;
  const filler = async (): Promise<number> => ++runs;
  assert.deepEqual(await Promise.all([1, 2, 3].map(() => cache.getOrSet('k', filler))), [1, 1, 1]);
  assert.equal(await cache.getOrSet('k', filler), 1);
  const failing = (): never => {
    throw new Error('no database');
  };
  await assert.rejects(cache.getOrSet('other', failing), /no database/);
  assert.equal(await cache.getWithFiller('other', filler, '1m'), 2);
});

test('an expired value within its grace is returned while a filler runs, or if it fails', async () => {
  const { cache, clock } = await local<string>();
  const errors: Error[] = [];
  cache.on('error', (error) => errors.push(error));
  await cache.getOrSet('k', () => 'first', { ttl: '1s', grace: '1m' });
  clock.pass(2_000);
  assert.equal(cache.get('k'), undefined);
  const failing = async (): Promise<string> => {
    throw new Error('no database');
  };
  assert.equal(await cache.getOrSet('k', failing, { grace: '1m' }), 'first');
  await until('the error is told', () => errors.length === 1);
  clock.pass(1_000);
  let seen: string | undefined;
  const refresh = (_: string, { stale }: { stale: string | undefined }): string => {
    seen = stale;
    return 'second';
  };
  assert.equal(await cache.getOrSet('k', refresh, { ttl: '1s', grace: '1m' }), 'first');
  await until('it is refreshed', () => cache.get('k') === 'second');
  assert.equal(seen, 'first');
  clock.pass(120_000);
  await assert.rejects(cache.getOrSet('k', failing), /no database/);
});

test('a caller can abort its wait; the filler is aborted when the last caller has left', async () => {
  const { cache } = await local<string>();
  let signal!: AbortSignal;
  let finish!: (value: string) => void;
  const filler = (_: string, context: { signal: AbortSignal }): Promise<string> => {
    signal = context.signal;
    return new Promise((resolve) => (finish = resolve));
  };
  const [first, second] = [new AbortController(), new AbortController()];
  const one = cache.getOrSet('k', filler, { signal: first.signal });
  const two = cache.getOrSet('k', filler, { signal: second.signal });
  await until('the filler runs', () => finish !== undefined);
  first.abort(new Error('client went away'));
  await assert.rejects(one, /client went away/);
  assert.equal(signal.aborted, false);
  second.abort(new Error('so did the other'));
  await assert.rejects(two, /so did the other/);
  assert.equal(signal.aborted, true);
  assert.equal(await cache.getOrSet('k', () => 'later'), 'later');
  finish('too late');
  assert.equal(cache.get('k'), 'later');
});

test('a filler that never settles fails with fill-timeout, and the next caller starts another', async () => {
  const { cache, clock } = await local<string>();
  const never = (): Promise<string> => new Promise(() => {});
  const hanging = cache.getOrSet('k', never, { hardTimeout: '5s' });
  const byDefault = cache.getOrSet('other', never);
  await until('both run', () => cache.stats().fillsInFlight === 2);
  clock.pass(30_000);
  await assert.rejects(hanging, (error) => error instanceof CacheError && error.code === 'fill-timeout');
  await assert.rejects(byDefault, /after 30000 ms/);
  assert.equal(await cache.getOrSet('k', () => 'now'), 'now');
});

test('a fill that started before a newer set or delete does not overwrite it on any node', async () => {
  const [a, b] = await connected<string>(['a', 'b']);
  const finishes: (() => void)[] = [];
  const filler = (): Promise<string> => new Promise((resolve) => finishes.push(() => resolve('filled')));
  const filling = a!.getOrSet('set', filler);
  const other = a!.getOrSet('deleted', filler);
  await until('both fillers run', () => finishes.length === 2);
  await nextMillisecond();
  b!.set('set', 'newer');
  b!.delete('deleted');
  // The fillers end before the messages from b arrive.
  for (const finish of finishes) finish();
  assert.deepEqual(await Promise.all([filling, other]), ['filled', 'filled']);
  await until('they agree', () => a!.get('set') === 'newer' && b!.get('set') === 'newer' && !a!.has('deleted'));
  assert.equal(b!.has('deleted'), false);
  await Promise.all([a!.close(), b!.close()]);
});

test('fillers can return no value, skip the cache, or set the value themselves', async () => {
  const { cache, clock } = await local<string | null>();
  assert.equal(await cache.getOrSet('none', () => undefined), undefined);
  assert.equal(cache.has('none'), false);
  assert.equal(await cache.getOrSet('none', () => undefined, { negativeTtl: '1s' }), undefined);
  assert.equal(await cache.getOrSet('null', () => null, { negativeTtl: '1s' }), null);
  assert.equal(cache.get('null'), null);
  clock.pass(1_000);
  assert.equal(cache.has('none'), false);
  assert.equal(await cache.getOrSet('skipped', (_, { skip }) => skip()), undefined);
  assert.equal(cache.has('skipped'), false);
  await cache.getOrSet('own', (_, { setTtl, setTags }) => {
    setTtl('2s');
    setTags(['t']);
    return 'v';
  });
  clock.pass(1_999);
  assert.equal(cache.get('own'), 'v');
  cache.invalidateTags('t');
  assert.equal(cache.get('own'), undefined);
  assert.equal(await cache.wrap(async (id: number) => `user ${id}`, { name: '', key: (id) => `u${id}` })(7), 'user 7');
  assert.equal(cache.get('u7'), 'user 7');
});

test('refreshAhead refreshes a popular value before it expires', async () => {
  const { cache, clock } = await local<number>({ random: new SeededRandom(1) });
  let runs = 0;
  const filler = async (): Promise<number> => {
    clock.pass(100);
    return ++runs;
  };
  const options = { ttl: '10s', refreshAhead: 10 } as const;
  await cache.getOrSet('k', filler, options);
  for (let i = 0; i < 95; i++) {
    clock.pass(100);
    assert.notEqual(await cache.getOrSet('k', filler, options), undefined);
    await turn(1);
  }
  // The value is refreshed near its expiry, not at once.
  assert.ok(runs >= 2 && runs <= 4, `${runs} fills`);
});

test('in an invalidating namespace, values stay on the node that loaded them, and a write removes them from other nodes', async () => {
  const caches = await connected(['a', 'b']);
  const [a, b] = caches.map((cache) => cache.namespace<string>('local', { mode: 'invalidate' }));
  await a!.getOrSet('k', () => 'loaded by a');
  await b!.getOrSet('k', () => 'loaded by b');
  assert.deepEqual([a!.get('k'), b!.get('k')], ['loaded by a', 'loaded by b']);
  await nextMillisecond();
  a!.set('k', 'written by a');
  await until('b dropped its own', () => !b!.has('k'));
  assert.equal(a!.get('k'), 'written by a');
  for (const cache of caches) await cache.close();
});

test('events report all changes, and stats count them', async () => {
  const [a, b] = await connected<number>(['a', 'b']);
  const seen: string[] = [];
  for (const type of ['hit', 'miss', 'set', 'delete', 'fill'] as const)
    b!.on(type, (event) =>
      seen.push(`${type} ${event.key}${'isLocal' in event && !event.isLocal ? ' from elsewhere' : ''}`),
    );
  a!.set('k', 1);
  await until('it came', () => b!.peek('k') === 1);
  b!.get('k');
  b!.get('none');
  await b!.getOrSet('filled', () => 2);
  a!.delete('k');
  await until('it went', () => !b!.has('k'));
  assert.deepEqual(seen, [
    'set k from elsewhere',
    'hit k',
    'miss none',
    'miss filled',
    'set filled',
    'fill filled',
    'delete k',
  ]);
  const { hits, misses, fills, members } = b!.stats();
  assert.deepEqual([hits, misses, fills, members], [1, 2, 1, 2]);
  await Promise.all([a!.close(), b!.close()]);
});

test('a deletion reports a key that had already expired as expired', async () => {
  const { cache, clock } = await local<number>();
  const events: string[] = [];
  for (const type of ['delete', 'expire'] as const) cache.on(type, ({ key }) => events.push(`${type} ${key}`));
  for (const remove of [() => cache.clear(), () => cache.deletePrefix('k'), () => cache.deleteMany(['k1', 'k2'])]) {
    cache.set('k1', 1, '1ms').set('k2', 2, '1h');
    clock.stand(5);
    remove();
    assert.deepEqual(events.splice(0).sort(), ['delete k2', 'expire k1']);
  }
  await cache.close();
});
