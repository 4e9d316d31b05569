import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { turn, until } from '#testing';
import { connected, local } from '../test/local.ts';

test('with timeout, an expired value is returned if the filler takes longer, and the filler continues', async () => {
  const { cache, clock } = await local<string>();
  const options = { ttl: '1s', grace: '1h', timeout: 100 } as const;
  await cache.getOrSet('k', () => 'first', options);
  clock.pass(2_000);
  assert.equal(await cache.getOrSet('k', async () => 'in time', options), 'in time');
  clock.pass(2_000);
  let finish!: (value: string) => void;
  const slow = cache.getOrSet('k', () => new Promise<string>((resolve) => (finish = resolve)), options);
  await until('the filler runs', () => finish !== undefined);
  clock.pass(100);
  assert.equal(await slow, 'in time');
  finish('late');
  await until('it is stored', () => cache.get('k') === 'late');
});

test('jitter shortens each ttl by a random time, so that keys that were set together do not expire together', async () => {
  const { cache, clock } = await local<number>({ random: new SeededRandom(3) });
  for (let i = 0; i < 200; i++) await cache.getOrSet(`k${i}`, () => i, { ttl: '10s', jitter: '4s' });
  clock.pass(5_999);
  assert.equal([...cache.keys()].length, 200);
  clock.pass(2_001);
  const left = [...cache.keys()].length;
  assert.ok(left > 60 && left < 140, `${left}`);
  clock.pass(2_000);
  assert.equal([...cache.keys()].length, 0);
});

test('a refresh without callers ends after hardTimeout, and only an event reports its error', async () => {
  const { cache, clock } = await local<string>();
  const errors: string[] = [];
  cache.on('error', (error) => errors.push((error as { code?: string }).code ?? error.message));
  await cache.getOrSet('k', () => 'first', { ttl: '1s', grace: '1h' });
  clock.pass(2_000);
  const never = (): Promise<string> => new Promise(() => {});
  assert.equal(await cache.getOrSet('k', never, { grace: '1h', hardTimeout: '5s' }), 'first');
  await until('it runs', () => cache.stats().fillsInFlight === 1);
  clock.pass(5_000);
  await until('it is told', () => errors.length > 0);
  assert.deepEqual([errors, cache.stats().fillsInFlight], [['fill-timeout'], 0]);
});

test('if a caller on one node aborts, the fill continues for callers on another node', async () => {
  const [a, b] = await connected<string>(['a', 'b']);
  let runs = 0;
  const finishes: ((value: string) => void)[] = [];
  const filler = (): Promise<string> => {
    runs++;
    return new Promise((resolve) => finishes.push(resolve));
  };
  const first = a!.getOrSet('k', filler);
  await until('the filler runs', () => finishes.length === 1);
  const leaving = new AbortController();
  const second = b!.getOrSet('k', filler, { signal: leaving.signal });
  const third = b!.getOrSet('k', filler);
  leaving.abort(new Error('went away'));
  await assert.rejects(second, /went away/);
  finishes[0]!('filled');
  assert.deepEqual([await first, await third, runs], ['filled', 'filled', 1]);
  await Promise.all([a!.close(), b!.close()]);
});

test('if a filler fails on one node, its callers get the error, and the next waiting node runs its filler', async () => {
  const [a, b] = await connected<string>(['a', 'b']);
  let fail!: () => void;
  const failing = a!.getOrSet(
    'k',
    () => new Promise<string>((_, reject) => (fail = () => reject(new Error('no database')))),
  );
  await until('the filler runs', () => fail !== undefined);
  const waiting = b!.getOrSet('k', () => 'from b');
  fail();
  await assert.rejects(failing, /no database/);
  assert.equal(await waiting, 'from b');
  await until('it came', () => a!.get('k') === 'from b');
  await Promise.all([a!.close(), b!.close()]);
});

test('a result that cannot be cached is returned to the caller, reported by an event, and not stored', async () => {
  const { cache } = await local<unknown>();
  const errors: unknown[] = [];
  cache.on('error', (error) => errors.push((error as { code?: string }).code));
  const value = { run: () => 1 };
  assert.equal(await cache.getOrSet('k', () => value), value);
  assert.deepEqual([errors, cache.has('k'), cache.stats().fillsInFlight], [['not-cloneable'], false, 0]);
});

test('if a newer value was set during a fill, the waiting nodes get the newer one', async () => {
  const [a, b] = await connected<string>(['a', 'b']);
  let finish!: (value: string) => void;
  const filling = a!.getOrSet('k', () => new Promise<string>((resolve) => (finish = resolve)));
  await until('the filler runs', () => finish !== undefined);
  const waiting = b!.getOrSet('k', () => 'from b');
  a!.set('k', 'newer');
  finish('filled');
  assert.deepEqual([await filling, await waiting, a!.get('k')], ['filled', 'newer', 'newer']);
  await Promise.all([a!.close(), b!.close()]);
});

test('a filler that fails after its caller has aborted causes no unhandled rejection, whenever the abort comes', async () => {
  const [a, b] = await connected<string>(['a', 'b']);
  const filler = () => turn().then(() => Promise.reject(new Error('the database is down')));
  // Each node coordinates some of the keys.
  for (let i = 0; i < 60; i++) {
    const leaving = new AbortController();
    const result = a!.getOrSet(`k${i}`, filler, { signal: leaving.signal });
    for (let microtasks = i % 10; microtasks > 0; microtasks--) await undefined;
    leaving.abort(new Error('went away'));
    await assert.rejects(result, /went away/);
    await turn();
  }
  await Promise.all([a!.close(), b!.close()]);
});

test('a filler that modifies the stale value and then fails leaves that value unchanged', async () => {
  const { cache, clock } = await local<number[]>();
  cache.set('k', [1], { ttl: '1s', grace: '1h' });
  clock.pass(2_000);
  const { promise: modified, resolve } = Promise.withResolvers<number>();
  const result = cache.getOrSet('k', (_key, { stale }) => {
    resolve(stale!.push(2));
    throw new Error('the database is down');
  });
  assert.deepEqual([await modified, await result], [2, [1]]);
  await cache.close();
});
