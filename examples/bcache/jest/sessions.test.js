const { createCache, MemoryHub } = require('dcache/bcache');
const { addToCart } = require('./sessions.js');

/** The caches of a test. Each test has its own, so that no test sees the values of another one. */
const caches = [];
async function makeCache(options) {
  const cache = await createCache(options);
  caches.push(cache);
  return cache;
}

afterEach(async () => {
  jest.useRealTimers();
  await Promise.all(caches.splice(0).map((cache) => cache.close()));
});

test('an item is added to the cart', async () => {
  const cache = await makeCache(); // without `listen` it opens no port
  await addToCart(cache, 's1', 'teapot');
  expect(await addToCart(cache, 's1', 'cup')).toEqual({ cart: ['teapot', 'cup'] });
});

test('a session ends after half an hour', async () => {
  const cache = await makeCache();
  jest.useFakeTimers();
  cache.set('s1', { cart: ['teapot'] }, '30m');
  jest.advanceTimersByTime(30 * 60_000);
  expect(cache.get('s1')).toBe(undefined);
});

test('no item is lost if two servers add one at the same time', async () => {
  const hub = new MemoryHub(); // connects the caches without a network
  const [one, two] = await Promise.all(['one', 'two'].map((name) => makeCache({ bus: hub.bus(name), peerId: name })));
  await Promise.all([addToCart(one, 's1', 'teapot'), addToCart(two, 's1', 'cup')]);
  const { cart } = await one.update('s1', (old) => old);
  expect([...cart].sort()).toEqual(['cup', 'teapot']);
});
