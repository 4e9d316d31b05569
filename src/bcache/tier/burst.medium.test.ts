import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '../cache.ts';
import type { CacheError } from '../errors.ts';
import { MapStore } from '../test/map-store.ts';

/** A store that can refuse a value. */
class SlowStore extends MapStore {
  calls = 0;
  refused: string | undefined;

  override async set(key: string, value: string): Promise<void> {
    this.calls++;
    if (key === this.refused) throw new Error('not this one');
    await super.set(key, value);
  }
}

/** The same with `setMany`, which writes all values or none. */
class ManyStore extends SlowStore {
  async setMany(entries: { key: string; value: string }[]): Promise<boolean[]> {
    this.calls++;
    await new Promise(setImmediate);
    if (entries.some(({ key }) => key === this.refused)) return entries.map(() => false);
    for (const { key, value } of entries) this.data.set(key, value);
    return entries.map(() => true);
  }
}

/** Without the key that tests whether the store works, which is written after a time limit. */
const sizeOf = ({ data }: SlowStore): number => [...data.keys()].filter((key) => key.startsWith('bcache::')).length;
const fails = (): never => assert.fail('a filler ran');
const large = 'x'.repeat(300_000);

for (const Store of [SlowStore, ManyStore]) {
  test(`${Store.name}: after a burst that is larger than the queue, the store has all values`, async () => {
    const store = new Store();
    const cache = await createCache<string>({ store, maxQueueBytes: '1mb' });
    for (let i = 0; i < 100; i++) cache.set(`k${i}`, `${i} ${large}`);
    cache.delete('k0');
    await cache.flush();
    assert.equal(sizeOf(store), 99);
    await cache.close();
    const again = await createCache<string>({ store });
    for (let i = 1; i < 100; i++) assert.equal(await again.getOrSet(`k${i}`, fails), `${i} ${large}`);
    await again.close();
  });

  test(`${Store.name}: close writes what the queue has left to the memory`, async () => {
    const store = new Store();
    const cache = await createCache<string>({ store, maxQueueBytes: 1_000 });
    for (let i = 0; i < 50; i++) cache.set(`k${i}`, 'x'.repeat(500));
    await cache.close();
    assert.equal(sizeOf(store), 50);
  });
}

test('values that are evicted before the store takes them are lost only above maxQueueBytes, and reported', async () => {
  for (const [maxQueueBytes, isLost] of [
    ['10mb', false],
    ['3mb', true],
  ] as const) {
    const store = new SlowStore();
    const cache = await createCache<string>({ store, maxKeys: 1, maxQueueBytes });
    const errors: CacheError[] = [];
    cache.on('error', (error) => errors.push(error as CacheError));
    cache.set('k0', 'an outdated value');
    await cache.flush();
    for (let i = 0; i < 10; i++) for (let j = 0; j < 10; j++) cache.set(`k${i * 10 + j}`, large.slice(0, 100_000));
    if (!isLost) await cache.flush();
    else {
      await assert.rejects(cache.flush(), (error: CacheError) => {
        assert.equal(error.code, 'writes-lost');
        assert.match(error.message, /values were evicted before they reached the store and were lost: "k0", "k1"/);
        assert.ok(error.keys!.some(({ key }) => key === 'k0'));
        return true;
      });
      // Reported once.
      await cache.flush();
    }
    assert.deepEqual(
      errors.map(({ code }) => code),
      isLost ? ['writes-lost'] : [],
    );
    const missing = errors[0]?.keys?.length ?? 0;
    assert.equal(sizeOf(store), 100 - missing);
    // No value is better than an outdated one.
    assert.equal(await cache.getOrSet('k0', () => 'filled'), isLost ? 'filled' : large.slice(0, 100_000));
    await cache.close();
  }
});

test('many small values are written by few calls, and one that the store refuses does not keep the others away', async () => {
  const store = new ManyStore();
  store.refused = 'bcache::k7';
  const cache = await createCache<number>({ store });
  for (let i = 0; i < 2_000; i++) cache.set(`k${i}`, i);
  await cache.flush();
  assert.equal(sizeOf(store), 1_999);
  assert.ok(store.calls < 700, `${store.calls} calls`);
  await cache.close();
});

test('a value that another node has deleted since does not come into the store', async () => {
  const store = new SlowStore();
  let open!: () => void;
  const isOpen = new Promise<void>((resolve) => (open = resolve));
  const get = store.get.bind(store);
  store.get = async (key) => isOpen.then(() => get(key));
  const cache = await createCache<string>({ store });
  cache.set('kept', 'value', { tags: ['old'] }).set('gone', 'value', { tags: ['gone'] });
  cache.invalidateTags('gone');
  open();
  await cache.flush();
  assert.deepEqual([store.data.has('bcache::kept'), store.data.has('bcache::gone')], [true, false]);
  await cache.close();
});
