import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn, until } from '#testing';
import { connected, local } from '../test/local.ts';

const options = { ttl: '1s', grace: '1h' } as const;

/** A source that fails while `isDown`, and counts its calls. */
class Source {
  isDown = true;
  calls = 0;
  readonly load = async (): Promise<string> => {
    this.calls++;
    if (this.isDown) throw new Error('no database');
    return 'new';
  };
}

test('while a source is down, an expired value is refreshed after increasing delays, with one event', async () => {
  const { cache, clock } = await local<string>();
  const errors: string[] = [];
  cache.on('error', ({ message }) => errors.push(message));
  cache.set('k', 'old', options);
  const source = new Source();
  clock.pass(1_000);
  const calls: number[] = [];
  for (let second = 0; second < 300; second++) {
    assert.equal(await cache.getOrSet('k', source.load, options), 'old');
    assert.equal(await cache.getOrSet('k', source.load, { ...options, timeout: '1s' }), 'old');
    await turn();
    if (source.calls > calls.length) calls.push(second);
    clock.pass(1_000);
  }
  assert.deepEqual(calls, [0, 1, 3, 7, 15, 31, 63, 123, 183, 243]);
  assert.deepEqual(errors, ['no database']);
  source.isDown = false;
  clock.pass(60_000);
  await cache.getOrSet('k', source.load, options);
  await until('it is refreshed', () => cache.get('k') === 'new');
  // The next outage begins with short delays and has an event of its own.
  source.isDown = true;
  clock.pass(1_000);
  const before = source.calls;
  for (const _ of [1, 2, 3]) {
    await cache.getOrSet('k', source.load, options);
    await turn();
    clock.pass(1_000);
  }
  assert.deepEqual([source.calls - before, errors.length], [2, 2]);
  await cache.close();
});

test('without a value to return, each call asks the source and gets its error', async () => {
  const { cache, clock } = await local<string>();
  const source = new Source();
  for (const _ of [1, 2]) await assert.rejects(cache.getOrSet('k', source.load, options), /no database/);
  cache.set('k', 'old', { ttl: '1s', grace: '2s' });
  clock.pass(1_000);
  assert.equal(await cache.getOrSet('k', source.load, options), 'old');
  await turn();
  clock.pass(2_000);
  await assert.rejects(cache.getOrSet('k', source.load, options), /no database/);
  assert.equal(source.calls, 4);
  // A new value starts again.
  cache.set('k', 'other', options);
  clock.pass(1_000);
  source.isDown = false;
  await cache.getOrSet('k', source.load, options);
  await until('it is refreshed', () => cache.get('k') === 'new');
  await cache.close();
});

test('a short grace has short delays', async () => {
  const { cache, clock } = await local<string>();
  const source = new Source();
  cache.set('k', 'old', { ttl: 100, grace: 800 });
  clock.pass(100);
  await cache.getOrSet('k', source.load, options);
  await turn();
  source.isDown = false;
  clock.pass(100);
  await cache.getOrSet('k', source.load, options);
  await until('it is refreshed', () => cache.get('k') === 'new');
  await cache.close();
});

test('the failure of one call for many keys is one event', async () => {
  const { cache, clock } = await local<string>();
  const errors: string[] = [];
  cache.on('error', ({ message }) => errors.push(message));
  const keys = ['a', 'b', 'c'];
  for (const key of keys) cache.set(key, 'old', options);
  clock.pass(1_000);
  const fail = async (): Promise<[]> => {
    throw new Error('no database');
  };
  for (const _ of [1, 2, 3]) assert.equal((await cache.getOrSetMany(keys, fail, options)).get('b'), 'old');
  await turn();
  assert.deepEqual(errors, ['no database']);
  await cache.close();
});

test('all nodes together call a source that is down as seldom as one does, with one event', async () => {
  const clock = new HandClock();
  const caches = await connected<string>(['a', 'b', 'c'], { clock });
  const errors: string[] = [];
  for (const cache of caches) cache.on('error', ({ message }) => errors.push(message));
  caches[0]!.set('k', 'old', options);
  await until('all have it', () => caches.every((cache) => cache.has('k')));
  clock.pass(1_001);
  const source = new Source();
  for (let second = 0; second < 60; second++) {
    for (const cache of caches) {
      assert.equal(await cache.getOrSet('k', source.load, options), 'old');
      await until('the answer is here', () => cache.stats().fillsInFlight === 0);
    }
    clock.pass(1_000);
  }
  assert.ok(source.calls >= 4 && source.calls <= 8, `${source.calls} calls`);
  assert.deepEqual(errors, ['no database']);
  source.isDown = false;
  clock.pass(60_000);
  for (const cache of caches) await cache.getOrSet('k', source.load, options);
  await until('all have the new one', () => caches.every((cache) => cache.peek('k') === 'new'));
  await Promise.all(caches.map((cache) => cache.close()));
});
