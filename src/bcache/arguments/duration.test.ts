import assert from 'node:assert/strict';
import { test } from 'node:test';
import { local } from '../test/local.ts';
import type { Duration } from './duration.ts';

test('every method that stores a value takes a time to live as its last argument, in the same forms', async () => {
  const { cache } = await local<number>();
  const load = async (): Promise<number> => 1;
  const store: Readonly<Record<string, (ttl: Duration) => unknown>> = {
    set: (ttl) => cache.set('k', 1, ttl),
    setMany: (ttl) => cache.setMany([['k', 1]], ttl),
    increment: (ttl) => cache.increment('k', 1, ttl),
    touch: (ttl) => cache.set('k', 1).touch('k', ttl),
    getOrSet: (ttl) => cache.getOrSet('k', load, ttl),
    getWithFiller: (ttl) => cache.getWithFiller('k', load, ttl),
    getOrSetMany: (ttl) => cache.getOrSetMany(['k'], (keys) => keys.map((key) => [key, 1]), ttl),
    wrap: (ttl) => cache.namespace<number>('w').wrap(load, ttl)(),
  };
  const forms = { '1h': 3_600_000, '5 min': 300_000, '1h30m': 5_400_000, '2 days': 172_800_000, 1500: 1_500 };
  for (const [name, call] of Object.entries(store)) {
    for (const [text, ms] of Object.entries(forms)) {
      cache.clear();
      cache.namespace('w').clear();
      await call(text === '1500' ? 1_500 : text);
      const holder = name === 'wrap' ? cache.namespace<number>('w') : cache;
      assert.equal(holder.ttl([...holder.keys()][0]!), ms, `${name} ${text}`);
    }
    for (const wrong of [new Date(), 'soon', '', '60', ' 1.5 '] as Duration[]) {
      cache.delete('k');
      await assert.rejects(async () => call(wrong), { code: 'bad-argument' }, `${name} ${wrong}`);
    }
  }
  assert.throws(() => cache.set('k', 1, { ttl: new Date() as never }), /got a Date; for a point in time/);
  assert.throws(() => cache.set('k', 1, '60'), /milliseconds or a string with a unit such as '60s', got "60"/);
  assert.equal(cache.set('k', 1).set('k', 1, '0').has('k'), false);
  await cache.close();
});

test('cache.ttl never returns a negative number', async () => {
  const { cache, clock } = await local<number>();
  cache.set('k', 1, { ttl: 10, grace: '1h' });
  for (let i = 0; i <= 20; i++) {
    const left = cache.ttl('k');
    assert.ok(i < 10 ? left === 10 - i : left === undefined, `${i} ms: ${left}`);
    clock.pass(1);
  }
  await cache.close();
});
