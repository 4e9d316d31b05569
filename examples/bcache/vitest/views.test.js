import { createCache, MemoryHub } from 'dcache/bcache';
import { afterEach, expect, test, vi } from 'vitest';
import { countView } from './views.js';

/** The caches of a test. Each test has its own, so that no test sees the values of another one. */
const caches = [];
async function makeCache(options) {
  const cache = await createCache(options);
  caches.push(cache);
  return cache;
}

afterEach(async () => {
  vi.useRealTimers();
  await Promise.all(caches.splice(0).map((cache) => cache.close()));
});

test('a view is counted', async () => {
  const cache = await makeCache(); // without `listen` it opens no port
  expect(await countView(cache, 'home')).toBe(1);
  expect(await countView(cache, 'home')).toBe(2);
});

test('the count ends after a day', async () => {
  const cache = await makeCache();
  vi.useFakeTimers();
  await countView(cache, 'home');
  vi.advanceTimersByTime(24 * 3_600_000);
  expect(cache.get('home')).toBe(undefined);
});

test('two servers count together', async () => {
  const hub = new MemoryHub(); // connects the caches without a network
  const one = await makeCache({ bus: hub.bus('one') });
  const two = await makeCache({ bus: hub.bus('two') });
  await Promise.all([countView(one, 'home'), countView(two, 'home')]);
  await expect.poll(() => [one.get('home'), two.get('home')]).toEqual([2, 2]);
});
