import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock, turn, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { closeAll, connected, local, pair } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { Source } from '../test/source.ts';

const forced = { forceRefresh: true };

test('a forced refresh replaces a fresh value, which other callers get until then', async () => {
  const { cache } = await local<string>();
  const source = new Source();
  const refresh = cache.set('k', 'old').getOrSet('k', source.load, forced);
  await setImmediate();
  assert.equal(await cache.getOrSet('k', source.load), 'old');
  source.calls[0]!.resolve('new');
  assert.deepEqual([await refresh, cache.get('k'), source.calls.length], ['new', 'new', 1]);
  await cache.close();
});

test('a forced refresh that fails, times out or skips keeps the old value', async () => {
  const { cache, clock } = await local<string>();
  cache.set('k', 'old');
  await assert.rejects(
    cache.getOrSet('k', () => Promise.reject(new Error('down')), forced),
    /down/,
  );
  const slow = cache.getOrSet('k', new Source().load, forced);
  await setImmediate();
  clock.pass(30_000);
  await assert.rejects(slow, { code: 'fill-timeout' });
  assert.equal(await cache.getOrSet('k', (_, { skip }) => skip(), forced), undefined);
  const recursive = (): Promise<string> => cache.getOrSet('k', recursive, forced);
  await assert.rejects(recursive(), { code: 'recursive-fill' });
  assert.deepEqual([cache.get('k'), cache.stats().fillsInFlight], ['old', 0]);
  await cache.close();
});

test('forced refreshes share a fill, but never one that began before their call', async () => {
  const { cache } = await local<string>();
  const source = new Source();
  const refresh = (): Promise<string> => cache.getOrSet('k', source.load, forced);
  const first = [refresh(), refresh()];
  await setImmediate();
  const second = [refresh()];
  await setImmediate();
  second.push(refresh());
  source.calls[0]!.resolve('v1');
  await setImmediate();
  source.calls[1]!.resolve('v2');
  assert.deepEqual(await Promise.all([...first, ...second]), ['v1', 'v1', 'v2', 'v2']);
  assert.deepEqual([cache.get('k'), source.calls.length], ['v2', 2]);
  await cache.close();
});

test('an earlier fill that hangs neither blocks a forced refresh nor overwrites its result', async () => {
  for (const options of [{}, forced])
    for (const result of ['new', undefined]) {
      const { cache, clock } = await local<string>();
      const source = new Source();
      const earlier = cache.getOrSet('k', source.load, options);
      await setImmediate();
      const refresh = cache.getOrSet('k', () => result, forced);
      if (options === forced) clock.pass(1_000);
      assert.equal(await refresh, result);
      source.calls[0]!.resolve('old');
      assert.deepEqual([await earlier, cache.get('k')], ['old', result]);
      await cache.close();
    }
});

test('a write during a forced refresh wins', async () => {
  const { cache } = await local<string>();
  for (const result of ['refreshed', undefined]) {
    await cache.getOrSet('k', () => (cache.set('k', 'written') ? result : undefined), forced);
    assert.equal(cache.get('k'), 'written');
  }
  await cache.close();
});

test('a forced refresh reaches the other nodes, even during their own fill or if it finds no value', async () => {
  const [a, b] = await pair<string>();
  const source = new Source();
  const earlier = b.getOrSet('k', source.load);
  await until('b is filling', () => source.calls.length === 1);
  assert.equal(await a.getOrSet('k', () => 'new', forced), 'new');
  await until('b has the new value', () => b.get('k') === 'new');
  source.calls[0]!.resolve('old');
  await earlier;
  assert.deepEqual([a.get('k'), b.get('k')], ['new', 'new']);
  await a.getOrSet('k', () => undefined, forced);
  await until('the value is gone', () => !a.has('k') && !b.has('k'));

  const [ownA, ownB] = [a, b].map((cache) => cache.namespace('own', { mode: 'invalidate' }));
  await ownB!.getOrSet('k', () => 'old');
  b.set('seen', 'yes');
  await until('a has seen the time of b', () => a.has('seen'));
  await ownA!.getOrSet('k', () => 'new', forced);
  await until('b has dropped its copy', () => !ownB!.has('k'));
  assert.equal(ownA!.get('k'), 'new');
  await closeAll([a, b]);
});

test('a forced refresh does not take its value from the second tier, and replaces the value there', async () => {
  for (const mode of ['replicate', 'invalidate'] as const)
    for (const result of ['new', undefined]) {
      const store = new MapStore();
      const [a, b] = await pair<string>({ store });
      const [ownA, ownB] = [a, b].map((cache) => cache.namespace('own', { mode }));
      await ownB!.getOrSet('k', () => 'old');
      await b.set('seen', 'yes').flush();
      await until('a has seen the time of b', () => a.has('seen'));
      assert.equal(await ownA!.getOrSet('k', () => result, forced), result);
      await until('b has dropped the old value', () => ownB!.get('k') !== 'old');
      await closeAll([a, b]);
      const { cache } = await local<string>({ store });
      assert.equal(await cache.namespace('own', { mode }).getOrSet('k', () => 'missing'), result ?? 'missing', mode);
      await cache.close();
    }
});

test('every method that fills can force a refresh', async () => {
  const { cache } = await local<number>();
  let version = 0;
  const load = (): number => ++version;
  const wrapped = cache.wrap(load, { name: 'load' });
  assert.deepEqual([await wrapped(), await wrapped.with(forced)(), await wrapped()], [1, 2, 2]);
  assert.equal(await cache.set('a', 0).getWithFiller('a', load, forced), 3);
  const batches: string[] = [];
  const loadMany = (keys: readonly string[]): [string, number][] => {
    batches.push(keys.join());
    return keys.map((key) => [key, 9]);
  };
  assert.deepEqual([...(await cache.getOrSetMany(['a', 'b'], loadMany, forced)).values()], [9, 9]);
  assert.deepEqual([batches, cache.get('a')], [['a,b'], 9]);
  await assert.rejects(cache.getOrSet('a', load, { forceRefresh: 'yes' as never }), /forceRefresh must be a boolean/);
  assert.throws(() => cache.namespace('n', forced as never), { code: 'bad-argument' });
  assert.throws(() => wrapped.with({ ttl: '1s' } as never), { code: 'bad-argument' });
  await cache.close();
});

test('a forced refresh of a stale value reports its failure to its caller only', async () => {
  const { cache, clock } = await local<string>();
  const options = { ttl: '1s', grace: '1h' } as const;
  await cache.getOrSet('k', () => 'old', options);
  clock.pass(2_000);
  const errors: unknown[] = [];
  cache.on('error', (error) => errors.push(error));
  await assert.rejects(
    cache.getOrSet('k', () => Promise.reject(new Error('down')), { ...options, ...forced }),
    /down/,
  );
  assert.deepEqual(errors, []);
  await cache.close();
});

test('queued forced refreshes run the filler of the last call, in its asynchronous context', async () => {
  const { cache } = await local<string>();
  const source = new Source();
  const request = new AsyncLocalStorage<string>();
  const first = cache.getOrSet('k', source.load, forced);
  await setImmediate();
  const outcomes: string[] = [];
  const save = (row: string): Promise<string> =>
    request.run(row, () =>
      cache.getOrSet('k', () => `${row} of ${request.getStore()}`, {
        ...forced,
        onOutcome: (outcome) => outcomes.push(outcome),
      }),
    );
  const batch = cache.getOrSetMany(['k', 'other'], (keys) => keys.map((key) => [key, 'v2'] as const), forced);
  const queued = [save('v3'), save('v4')];
  source.calls[0]!.resolve('v1');
  assert.deepEqual(await Promise.all([first, ...queued]), ['v1', 'v4 of v4', 'v4 of v4']);
  assert.deepEqual(
    [[...(await batch).values()], outcomes, cache.get('k')],
    [['v4 of v4', 'v2'], ['shared', 'filled'], 'v4 of v4'],
  );
  await cache.close();
});

test('the result of a forced refresh reaches the peers without waiting for a tick', async () => {
  const [a, b] = await pair<string>({ clock: new HandClock() });
  await turn();
  await a.getOrSet('k', () => 'new', forced);
  await until('b has the value', () => b.get('k') === 'new');
  await closeAll([a, b]);
});

test('the results of a forced batch reach the peers in one message', async (context) => {
  const hub = new MemoryHub();
  const [a, b] = await connected<string>(['a', 'b'], { clock: new HandClock() }, hub);
  await a!.flush({ peers: true });
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  const deliver = context.mock.method(hub, 'deliver');
  await a!.getOrSetMany(keys, (missing) => new Map(missing.map((key) => [key, 'new'])), forced);
  await until('b has the values', () => b!.stats().keys === keys.length);
  assert.ok(deliver.mock.callCount() < 10);
  await closeAll([a!, b!]);
});

test("a copy of a filler's context has all its members", async () => {
  const { cache } = await local<string>();
  await cache.getOrSet('k', (_, context) => {
    const copy = { ...context };
    assert.ok(copy.signal instanceof AbortSignal && copy.signal === context.signal);
    for (const wrapper of [new Proxy(context, {}), Object.create(context) as typeof context])
      assert.equal(wrapper.signal, copy.signal);
    copy.setTtl('1h');
    return 'value';
  });
  assert.equal(cache.ttl('k'), 3_600_000);
  await cache.close();
});

test('in invalidate mode, a forced refresh removes the values of other nodes even if a later fill has replaced it', async () => {
  const caches = await pair<string>();
  const [a, b] = caches.map((cache) => cache.namespace('rows', { mode: 'invalidate' }));
  const source = new Source();
  await b!.getOrSet('k', () => 'old');
  // After this write, a's stamps are higher than that of b's value.
  await caches[1].set('time', 'shared').flush({ peers: true });
  const slow = a!.getOrSet('k', source.load, { ...forced, tags: ['slow'] });
  await until('the filler runs', () => source.calls.length === 1);
  a!.invalidateTags('slow');
  await a!.getOrSet('k', () => 'new');
  source.calls[0]!.resolve('new');
  await slow;
  await caches[0].flush({ peers: true });
  assert.deepEqual([a!.get('k'), b!.get('k')], ['new', undefined]);
  await closeAll(caches);
});
