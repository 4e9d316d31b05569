import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock } from '#testing';
import { type Cache, createCache } from '../cache.ts';
import type { FillOptions } from './options.ts';

type Call = (load: () => unknown, options: FillOptions) => Promise<unknown>;

const methods: Record<string, (cache: Cache) => Call> = {
  getOrSet: (cache) => (load, options) => cache.getOrSet('k', load, options),
  getWithFiller: (cache) => (load, options) => cache.getWithFiller('k', load, options),
  wrap: (cache) => (load, options) => cache.wrap(load, { ...options, name: '', key: () => 'k' })(),
  getOrSetMany: (cache) => async (load, options) =>
    (await cache.getOrSetMany(['k'], async () => new Map([['k', await load()]]), options)).get('k'),
};
const never = (): Promise<never> => new Promise(() => {});

const checks: Record<keyof FillOptions, (call: Call, cache: Cache, clock: HandClock) => Promise<void>> = {
  async ttl(call, cache) {
    await call(() => 1, { ttl: '10s' });
    assert.equal(cache.ttl('k'), 10_000);
  },
  async jitter(call, cache) {
    await call(() => 1, { ttl: '10s', jitter: '2s' });
    assert.equal(cache.ttl('k'), 9_000);
  },
  async tags(call, cache) {
    await call(() => 1, { tags: ['t'] });
    cache.invalidateTags('t');
    assert.equal(cache.has('k'), false);
  },
  async grace(call, _, clock) {
    await call(() => 1, { ttl: '1s', grace: '1m' });
    clock.pass(2_000);
    assert.equal(await call(() => 2, {}), 1);
  },
  async timeout(call, cache, clock) {
    cache.set('k', 1, { ttl: '1s', grace: '1m' });
    clock.pass(2_000);
    assert.equal(await call(() => 2, { timeout: '1s' }), 2);
  },
  async hardTimeout(call, _, clock) {
    const result = call(never, { hardTimeout: '1s' });
    clock.pass(1_000);
    await assert.rejects(result, { code: 'fill-timeout' });
  },
  async negativeTtl(call) {
    await call(() => undefined, { negativeTtl: '1s' });
    assert.equal(await call(() => 1, {}), undefined);
  },
  async refreshAhead(call, cache, clock) {
    const slow = (): number => {
      clock.pass(1_000);
      return 1;
    };
    await call(slow, { ttl: '10s' });
    for (const [refreshAhead, expected] of [
      [1, 1],
      [100, 2],
    ]) {
      assert.equal(await call(() => 2, { refreshAhead }), 1);
      await setImmediate();
      assert.equal(cache.get('k'), expected);
    }
  },
  async forceRefresh(call, cache) {
    cache.set('k', 1);
    assert.deepEqual([await call(() => 2, { forceRefresh: true }), cache.get('k')], [2, 2]);
  },
  async onOutcome(call) {
    const outcomes: string[] = [];
    for (let i = 0; i < 2; i++) await call(() => 1, { onOutcome: (outcome) => outcomes.push(outcome) });
    assert.deepEqual(outcomes, ['filled', 'hit']);
  },
  async signal(call) {
    const controller = new AbortController();
    const result = call(never, { signal: controller.signal });
    controller.abort(new Error('canceled'));
    await assert.rejects(result, /canceled/);
  },
};

for (const [method, callOf] of Object.entries(methods))
  for (const [option, check] of Object.entries(checks))
    test(`${method} applies the option ${option}`, async (context) => {
      const clock = new HandClock();
      const cache = await createCache({ clock, random: { next: () => 0.5, below: () => 0 } });
      context.after(() => cache.close());
      await check(callOf(cache), cache, clock);
    });

test('getOrSetMany adds one listener to its signal, and removes it', async () => {
  const cache = await createCache();
  const { signal } = new AbortController();
  const result = cache.getOrSetMany(['a', 'b', 'c'], () => [], { signal });
  assert.equal(getEventListeners(signal, 'abort').length, 1);
  await result;
  await cache.close();
  assert.equal(getEventListeners(signal, 'abort').length, 0);
});
