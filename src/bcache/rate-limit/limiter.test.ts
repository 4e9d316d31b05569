import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, passUntil, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import type { Cache } from '../cache.ts';
import { closeAll, connected, local } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { RateLimiter } from './limiter.ts';

const names = ['a', 'b', 'c'];
const options = { name: 'api', limit: 100, window: '1m' };

async function nodes(hub: MemoryHub, clock?: HandClock): Promise<{ caches: Cache<string>[]; limiters: RateLimiter[] }> {
  const caches = await connected<string>(names, { clock }, hub);
  return { caches, limiters: caches.map((cache) => new RateLimiter(cache, options)) };
}

/** Sends `requests` simultaneous requests on each node. Returns how many were allowed. */
async function allowed(limiters: readonly RateLimiter[], requests: number, key = 'client'): Promise<number> {
  const calls = Array.from({ length: requests }, () => limiters.map((limiter) => limiter.take(key))).flat();
  return (await Promise.all(calls)).filter(({ isAllowed }) => isAllowed).length;
}

test('of simultaneous requests on several nodes, exactly as many as the limit are allowed', async () => {
  const { caches, limiters } = await nodes(new MemoryHub());
  for (let i = 0; i < 10; i++) assert.equal(await allowed(limiters, 80, `client ${i}`), 100);
  assert.equal(await allowed(limiters, 20, 'another'), 60);
  await Promise.all(caches.map((cache) => cache.close()));
});

test('during a partition, each side allows as many requests as the limit, and afterwards none until the next window', async () => {
  const hub = new MemoryHub();
  const { caches, limiters } = await nodes(hub);
  hub.cut('a');
  assert.equal(await allowed(limiters, 150), 200);
  hub.heal('a');
  await until('they agree', () =>
    caches.every((cache) => cache.namespace<number>('rate-limit').get('api:client') === 200),
  );
  assert.equal(await allowed(limiters, 10), 0);
  await Promise.all(caches.map((cache) => cache.close()));
});

test('if the node that counts does not answer, the others count themselves', async () => {
  const hub = new MemoryHub();
  const clock = new HandClock();
  const { caches, limiters } = await nodes(hub, clock);
  // It is still a member, but nothing reaches it.
  hub.deliver = ((deliver) => (from, to, bytes) => {
    if (from !== 'a' && to !== 'a') deliver.call(hub, from, to, bytes);
  })(hub.deliver);
  const calls = Array.from({ length: 20 }, (_, i) => allowed(limiters.slice(1), 150, `client ${i}`));
  let results: number[] | undefined;
  void Promise.all(calls).then((all) => (results = all));
  await passUntil(clock, 'all calls have returned', () => results !== undefined);
  for (const count of results!) assert.ok(count >= 100 && count <= 200, `${count} were allowed`);
  assert.ok(results!.some((count) => count === 100));
  await Promise.all(caches.map((cache) => cache.close()));
});

test('with a store, counts continue after an eviction, and after a restart of all nodes', async () => {
  const store = new MapStore();
  for (const expected of [[1, 0], [0]]) {
    const caches = await connected(names, { store, maxKeys: 1 });
    const limiters = caches.map((cache) => new RateLimiter(cache, { name: 'login', limit: 2, window: '1h' }));
    for (const remaining of expected) {
      assert.equal((await limiters[remaining]!.take('ada')).remaining, remaining);
      for (const cache of caches) await cache.set('other', 1).flush();
    }
    assert.equal((await limiters[2]!.take('ada')).isAllowed, false);
    await closeAll(caches);
  }
});

test('a window begins with the first request, and tells how many are left and when the next one begins', async () => {
  const { cache, clock } = await local<string>();
  const limiter = new RateLimiter(cache, { name: 'login', limit: 3, window: '10s' });
  assert.deepEqual(await limiter.take('ada'), { isAllowed: true, limit: 3, remaining: 2, resetMs: 10_000 });
  clock.pass(4_000);
  // A request that exceeds the limit is refused and not counted.
  assert.deepEqual(await limiter.take('ada', 3), { isAllowed: false, limit: 3, remaining: 2, resetMs: 6_000 });
  assert.deepEqual(await limiter.take('ada', 2), { isAllowed: true, limit: 3, remaining: 0, resetMs: 6_000 });
  assert.deepEqual(await limiter.take('ada'), { isAllowed: false, limit: 3, remaining: 0, resetMs: 6_000 });
  assert.equal((await limiter.take(7)).isAllowed, true);
  clock.pass(6_000);
  assert.equal((await limiter.take('ada')).remaining, 2);
  limiter.reset('ada');
  assert.equal((await limiter.take('ada')).remaining, 2);
  // Its counters are not among the keys of the application.
  assert.deepEqual([...cache.keys()], []);
  await cache.close();
  await assert.rejects(limiter.take('ada'), { code: 'closed' });
});

test('limiters count separately, unless they have the same name; a key may be any text', async () => {
  const { cache } = await local<string>();
  const make = (name: string): RateLimiter => new RateLimiter(cache, { name, limit: 1, window: 1_000 });
  for (const key of ['', 'a:b', '\ud800', 'x'.repeat(100_000), `${'x'.repeat(100_000)}y`, '2001:db8::1', '🦊', 0]) {
    assert.equal((await make('a').take(key)).isAllowed, true, `${key}`.slice(0, 20));
    assert.equal((await make('a').take(key)).isAllowed, false);
    assert.equal((await make('b').take(key)).isAllowed, true);
  }
  const none = new RateLimiter(cache, { name: 'none', limit: 0, window: 1_000 });
  assert.deepEqual(await none.take('k'), { isAllowed: false, limit: 0, remaining: 0, resetMs: 1_000 });
});

test('wrong arguments of a rate limiter are refused', async () => {
  const { cache } = await local<string>();
  const refused = (given: object, message: RegExp): void =>
    assert.throws(() => new RateLimiter(cache, { ...options, ...given }), { code: 'bad-argument', message });
  refused({ name: '' }, /requires a name/);
  refused({ limit: 1.5 }, /limit must be an integer/);
  refused({ window: 'soon' }, /window must be/);
  refused({ window: 0 }, /window must be (from|at least) 1/);
  refused({ max: 5 }, /no option "max"/);
  const limiter = new RateLimiter(cache, options);
  await assert.rejects(limiter.take(undefined as never), { code: 'bad-argument', message: /'api' must be a string/ });
  await assert.rejects(limiter.take('k', 0), /cost must be an integer/);
});
