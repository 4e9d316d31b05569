import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import type { CacheError } from '../errors.ts';
import { closeAll, connected, local, pair } from '../test/local.ts';
import type { Namespace } from './namespace.ts';

const maxBytes = 100_000;
/** Its encoding fits the limit, and its objects do not. */
const rows = Array.from({ length: 1_500 }, (_, id) => ({ id, at: new Date(id), tags: ['new'] }));

const writes: Readonly<Record<string, (space: Namespace) => unknown>> = {
  set: (space) => space.set('large', rows),
  'set just below the limit': (space) => space.set('large', 'x'.repeat(maxBytes - 100)),
  update: (space) => space.update('large', () => rows),
  getOrSet: async (space) => {
    space.delete('large');
    assert.deepEqual(await space.getOrSet('large', () => rows), rows);
  },
};

for (const [name, write] of Object.entries(writes))
  for (const limited of ['cache', 'namespace'])
    test(`a value that would empty its ${limited} is reported, and removes only its older value: ${name}`, async (context) => {
      const caches = await pair(limited === 'cache' ? { maxBytes } : {});
      context.after(() => closeAll(caches));
      const codes: string[] = [];
      for (const cache of caches) cache.on('error', (error) => codes.push((error as CacheError).code));
      const spaces = caches.map((cache) => cache.namespace('n', limited === 'cache' ? {} : { maxBytes }));
      for (let i = 0; i < 100; i++) spaces[0]!.set(`k${i}`, i);
      spaces[0]!.set('large', 'old');
      await until('both have the old value', () => spaces[1]!.has('large'));
      await write(spaces[0]!);
      await until('both have reported', () => codes.length >= 2);
      assert.deepEqual([...new Set(codes)], ['too-large']);
      for (const space of spaces) assert.deepEqual([space.stats().keys, space.get('large')], [100, undefined]);
    });

test('a node with room keeps a value that its writer does not keep', async (context) => {
  const hub = new MemoryHub();
  const caches = [...(await connected(['a'], { maxBytes }, hub)), ...(await connected(['b'], {}, hub))];
  context.after(() => closeAll(caches));
  caches[0]!.on('error', () => {}).set('large', rows);
  await until('it has arrived', () => caches[1]!.has('large'));
  assert.equal(caches[0]!.has('large'), false);
});

test('a new limit of a namespace evicts its oversized value, and not the others', async () => {
  const { cache } = await local();
  cache.namespace('n').set('small', 1).set('large', rows);
  assert.deepEqual([...cache.namespace('n', { maxBytes }).keys()], ['small']);
  await cache.close();
});

test('a refresh that is too large ends the grace of the older value', async () => {
  for (const value of [rows, 'x'.repeat(maxBytes * 2)]) {
    const { cache, clock } = await local({ maxBytes, ttl: '1s', grace: '1h' });
    cache.on('error', () => {}).set('k', 'old');
    clock.pass(2_000);
    assert.equal(await cache.getOrSet('k', () => value), 'old');
    await turn();
    assert.equal(await cache.getOrSet('k', () => 'new'), 'new');
    await cache.close();
  }
});

test('a set that throws too-large removes the older value on all nodes', async (context) => {
  const caches = await pair({ maxBytes });
  context.after(() => closeAll(caches));
  caches[0].set('k', 'old');
  await until('it has arrived', () => caches[1].has('k'));
  assert.throws(() => caches[0].set('k', 'x'.repeat(maxBytes * 2)), { code: 'too-large' });
  await until('it has gone', () => caches.every((cache) => !cache.has('k')));
});

test('a large value can take the room of the value that it replaces', async () => {
  const { cache } = await local({ maxBytes });
  for (const letter of 'ab') cache.set('k', letter.repeat(maxBytes * 0.95));
  assert.equal(String(cache.get('k'))[0], 'b');
  await cache.close();
});
