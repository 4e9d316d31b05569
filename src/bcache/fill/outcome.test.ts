import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import type { Cache } from '../cache.ts';
import { closeAll, local, pair } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { Source } from '../test/source.ts';
import type { Filler, FillOptions } from './options.ts';

/** Returns the value and the outcomes of one call. */
async function ask(cache: Cache<string>, filler: Filler<string>, options: FillOptions = {}): Promise<string> {
  const outcomes: string[] = [];
  const value = await cache.getOrSet('k', filler, { ...options, onOutcome: (outcome) => outcomes.push(outcome) });
  return `${value} ${outcomes}`;
}

test("a caller learns whether it got a hit, a stale value, its own fill or another caller's", async () => {
  const { cache, clock } = await local<string>({ ttl: '1s', grace: '1h' });
  const both = (value: string, options?: FillOptions): Promise<string[]> =>
    Promise.all([ask(cache, () => value, options), ask(cache, () => 'unused', options)]);
  assert.deepEqual(await both('a'), ['a filled', 'a shared']);
  assert.deepEqual(await both('unused'), ['a hit', 'a hit']);
  clock.pass(2_000);
  assert.deepEqual(await both('b', { timeout: '1s' }), ['b filled', 'b shared']);
  const forced = ['unused', 'c'].map((value) => ask(cache, () => value, { forceRefresh: true }));
  assert.deepEqual(await Promise.all(forced), ['c shared', 'c filled']);
  clock.pass(2_000);
  const source = new Source();
  assert.equal(await ask(cache, source.load), 'c stale');
  const impatient = ask(cache, source.load, { timeout: '1s' });
  clock.pass(1_000);
  assert.equal(await impatient, 'c stale');
  const patient = ask(cache, source.load, { timeout: '1s' });
  source.calls[0]!.reject(new Error('down'));
  assert.equal(await patient, 'c stale');
  assert.equal(await ask(cache, source.load), 'c stale');
  await cache.close();
});

test('a cached absence and a value from the second tier are hits', async () => {
  const { cache } = await local<string>({ store: new MapStore(), maxKeys: 1, negativeTtl: '1m' });
  assert.deepEqual(
    [await ask(cache, () => undefined), await ask(cache, () => 'x')],
    ['undefined filled', 'undefined hit'],
  );
  await cache.set('k', 'stored').flush();
  cache.set('other', 'evicts k');
  assert.equal(await ask(cache, () => 'unused'), 'stored hit');
  await cache.close();
});

test("another node's fill is shared", async () => {
  const [a, b] = await pair<string>();
  const source = new Source();
  const first = ask(a, source.load);
  await until('a is filling', () => source.calls.length === 1);
  const second = ask(b, source.load);
  source.calls[0]!.resolve('v');
  assert.deepEqual(await Promise.all([first, second]), ['v filled', 'v shared']);
  await closeAll([a, b]);
});

test('batches and wrapped functions report the outcome of each key, and a failure reports none', async () => {
  const { cache } = await local<string>();
  const seen: string[] = [];
  const onOutcome = (outcome: string, key: string): void => void seen.push(`${key} ${outcome}`);
  await cache.set('a', 'x').getOrSetMany(['a', 'b'], (keys) => keys.map((key) => [key, 'y']), { onOutcome });
  const wrapped = cache.wrap(async (key: string) => key, { name: '', key: String });
  for (let i = 0; i < 2; i++) await wrapped.with({ onOutcome })('c');
  await wrapped('d');
  await assert.rejects(cache.getOrSet('e', () => Promise.reject(new Error('down')), { onOutcome }));
  assert.deepEqual(seen, ['a hit', 'b filled', 'c filled', 'c hit']);
  await assert.rejects(cache.getOrSet('a', String, { onOutcome: 1 as never }), /onOutcome must be a function/);
  await cache.close();
});

test('an expired value from the second tier is stale if the filler fails', async () => {
  const { cache, clock } = await local<string>({ store: new MapStore(), maxKeys: 1, ttl: '1s', grace: '1h' });
  cache.on('error', () => {});
  await cache.set('k', 'stored').flush();
  cache.set('other', 'evicts k');
  clock.pass(2_000);
  assert.equal(await ask(cache, () => Promise.reject(new Error('down'))), 'stored stale');
  await cache.close();
});

test('concurrent callers all get the value from the second tier, and none runs its filler', async () => {
  const { cache } = await local<string>({ store: new MapStore(), maxKeys: 1 });
  await cache.set('k', 'stored').flush();
  cache.set('other', 'evicts k');
  assert.deepEqual(await Promise.all([ask(cache, String), ask(cache, String)]), ['stored hit', 'stored hit']);
  await cache.close();
});

test('with peers, no filler runs if a concurrent read has loaded the value from the second tier', async () => {
  const [a, b] = await pair<string>({ store: new MapStore(), maxKeys: 1 });
  await a.set('k', 'stored').flush();
  await a.set('other', 'evicts k').flush();
  await until('both nodes have evicted k', () => b.has('other'));
  assert.deepEqual(await Promise.all([a.async.get('k'), ask(a, String)]), ['stored', 'stored hit']);
  await closeAll([a, b]);
});

test('an expired value that a concurrent read has loaded from the second tier is stale if the filler fails', async () => {
  const { cache, clock } = await local<string>({ store: new MapStore(), maxKeys: 1, ttl: '1s', grace: '1h' });
  cache.on('error', () => {});
  await cache.set('k', 'stored').flush();
  cache.set('other', 'evicts k');
  clock.pass(2_000);
  const results = [cache.async.get('k'), ask(cache, () => Promise.reject(new Error('down')))];
  assert.deepEqual(await Promise.all(results), [undefined, 'stored stale']);
  await cache.close();
});
