import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import { createCache } from '../cache.ts';
import { connected } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { MemoryHub } from './memory-bus.ts';

const { setImmediate: realImmediate } = globalThis;
const turns = async (count = 20): Promise<void> => {
  for (let i = 0; i < count; i++) await new Promise<void>((resolve) => realImmediate(resolve));
};

test('a cache without a peerId takes the id of its bus, so that its nodes fill and update together', async () => {
  const caches = await connected<number>(['a', 'b']);
  assert.deepEqual(
    caches.map(({ peerId }) => peerId),
    ['a', 'b'],
  );
  let fills = 0;
  const load = async (): Promise<number> => ++fills;
  for (let i = 0; i < 10; i++) await Promise.all(caches.map((cache) => cache.getOrSet(`k${i}`, load)));
  assert.equal(fills, 10);
  const updates = caches.flatMap((cache) => [1, 2, 3].map(() => cache.update('n', (old = 0) => old + 1)));
  assert.deepEqual((await Promise.all(updates)).sort(), [1, 2, 3, 4, 5, 6]);
  for (const cache of caches) await cache.close();
});

test('with fake timers, messages and writes to a store arrive', async (context) => {
  const store = new MapStore();
  const [a, b] = await connected<number>(['a', 'b'], { store });
  context.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] });
  a!.set('k', 1);
  await turns();
  assert.equal(b!.get('k'), 1);
  assert.equal(await b!.update('k', (old = 0) => old + 1), 2);
  assert.equal(await b!.getOrSet('filled', () => 3), 3);
  await turns();
  assert.deepEqual([a!.get('k'), a!.get('filled'), store.data.has('bcache::filled')], [2, 3, true]);
  context.mock.timers.reset();
  await Promise.all([a!.close(), b!.close()]);
});

test('a later cache takes over an id, and the earlier one reports this and works alone', async () => {
  const hub = new MemoryHub();
  const [first, other] = await connected<number>(['a', 'b'], {}, hub);
  const errors: unknown[] = [];
  first!.on('error', (error) => errors.push((error as { code?: string }).code));
  const second = await createCache<number>({ bus: hub.bus('a') });
  other!.set('k', 1);
  await until('the later one has it', () => second.has('k'));
  assert.deepEqual([errors, first!.members().length, first!.has('k')], [['duplicate-id'], 1, false]);
  await first!.close();
  assert.equal(other!.members().length, 2);
  await Promise.all([other!.close(), second.close()]);
});
