import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn, until } from '#testing';
import type { Cache } from '../cache.ts';
import { connected, local } from '../test/local.ts';

/** A row of a database. Each reader sees the data of the moment at which it asks, and gets it when the test allows. */
class Row {
  value = 'old';
  reads = 0;
  readonly #finish: (() => void)[] = [];

  readonly read = async (): Promise<string> => {
    this.reads++;
    const seen = this.value;
    await new Promise<void>((resolve) => this.#finish.push(resolve));
    return seen;
  };

  /** Number of readers that wait. */
  get readers(): number {
    return this.#finish.length;
  }

  finish(): void {
    for (const one of this.#finish.splice(0)) one();
  }
}

type Get = (cache: Cache<string>, row: Row) => Promise<string | undefined>;

const tagged = { tags: ['tag'] };
const reads: Readonly<Record<string, Get>> = {
  getOrSet: (cache, { read }) => cache.getOrSet('key', read, tagged),
  'getOrSet with tags of the filler': (cache, { read }) =>
    cache.getOrSet('key', (_, { setTags }) => read().finally(() => setTags(['tag']))),
  wrap: (cache, { read }) => cache.wrap(read, { name: '', key: () => 'key', tags: () => ['tag'] })(),
  getOrSetMany: async (cache, { read }) =>
    (await cache.getOrSetMany(['key', 'other'], async () => [['key', await read()]], tagged)).get('key'),
};
const invalidations: Readonly<Record<string, (cache: Cache<string>) => unknown>> = {
  delete: (cache) => cache.delete('key'),
  deleteMany: (cache) => cache.deleteMany(['key']),
  'set with a ttl of 0': (cache) => cache.set('key', '', { ttl: 0 }),
  clear: (cache) => cache.clear(),
  deletePrefix: (cache) => cache.deletePrefix('k'),
  invalidateTags: (cache) => cache.invalidateTags('tag'),
};

for (const [read, get] of Object.entries(reads))
  test(`${read} after an invalidation returns the new data, although an earlier fill still runs`, async () => {
    for (const [name, invalidate] of Object.entries(invalidations)) {
      const { cache } = await local<string>({ ttl: '1h' });
      const row = new Row();
      const early = [get(cache, row), get(cache, row)];
      await until('the first filler runs', () => row.readers === 1);
      row.value = 'new';
      invalidate(cache);
      const late = [get(cache, row), get(cache, row)];
      // The fillers that set their tags at the end run after the first one, all others beside it.
      while (cache.stats().fillsInFlight > 0) {
        row.finish();
        await turn();
      }
      assert.deepEqual(await Promise.all(early), ['old', 'old'], name);
      assert.deepEqual(await Promise.all(late), ['new', 'new'], name);
      assert.equal(cache.get('key'), 'new', name);
      assert.equal(row.reads, 2, `${name}: late callers share a filler`);
      await cache.close();
    }
  });

test('a caller after an invalidation does not join the refresh of an expired value that began before', async () => {
  const { cache, clock } = await local<string>();
  const options = { ttl: '1s', grace: '1h' } as const;
  cache.set('key', 'expired', options);
  clock.pass(1_000);
  const row = new Row();
  assert.equal(await cache.getOrSet('key', row.read, options), 'expired');
  await until('the refresh runs', () => row.readers === 1);
  row.value = 'new';
  cache.delete('key');
  const late = cache.getOrSet('key', row.read, options);
  await until('another filler runs', () => row.readers === 2);
  row.finish();
  assert.deepEqual([await late, cache.get('key')], ['new', 'new']);
  await cache.close();
});

test('what a filler made of an outdated answer is returned to earlier callers, and not cached', async () => {
  const { cache } = await local<string>();
  const row = new Row();
  const user = (): Promise<string> => cache.getOrSet('user', row.read);
  const page = (): Promise<string> => cache.getOrSet('page', async () => `page of ${await user()}`);
  const site = (): Promise<string> => cache.getOrSet('site', async () => `site with ${await page()}`);
  const early = site();
  await until('the filler runs', () => row.readers === 1);
  row.value = 'new';
  cache.delete('user');
  const late = [site(), page()];
  await until('another filler runs', () => row.readers === 2);
  row.finish();
  assert.equal(await early, 'site with page of old');
  assert.deepEqual(await Promise.all(late), ['site with page of new', 'page of new']);
  assert.deepEqual(
    ['user', 'page', 'site'].map((key) => cache.get(key)),
    ['new', 'page of new', 'site with page of new'],
  );
  await cache.close();
});

test('a filler that deletes its own key and asks for it gets recursive-fill', async () => {
  const { cache } = await local<string>();
  const get = (): Promise<string> =>
    cache.getOrSet('key', () => {
      cache.delete('key');
      return get();
    });
  await assert.rejects(get(), { code: 'recursive-fill' });
  await cache.close();
});

test('each node returns the new data after an invalidation, whichever node fills', async () => {
  const caches = await connected<string>(['a', 'b', 'c']);
  let deletions = 0;
  for (const filler of caches)
    for (const writer of caches) {
      const key = `filled by ${filler.peerId}, written by ${writer.peerId}`;
      const row = new Row();
      const early = filler.getOrSet(key, row.read);
      await until('the first filler runs', () => row.readers === 1);
      row.value = 'new';
      writer.delete(key);
      deletions++;
      const own = writer.getOrSet(key, row.read);
      await until('the deletion has arrived', () => caches.every((cache) => cache.stats().tombstones === deletions));
      const others = caches.map((cache) => cache.getOrSet(key, row.read));
      await until('the new data is read', () => {
        row.finish();
        return caches.every((cache) => cache.get(key) === 'new');
      });
      // The new value has replaced the deletion.
      deletions--;
      assert.deepEqual(await Promise.all([early, own, ...others]), ['old', 'new', 'new', 'new', 'new'], key);
    }
  for (const cache of caches) await cache.close();
});

test('a writer finds its new row, although another node has just found none', async () => {
  const [a, b] = await connected<string | undefined>(['a', 'b']);
  for (const key of ['k1', 'k2', 'k3', 'k4']) {
    let row: string | undefined;
    let finish: (() => void) | undefined;
    const read = async (): Promise<string | undefined> => {
      const seen = row;
      if (finish === undefined) await new Promise<void>((resolve) => (finish = resolve));
      return seen;
    };
    const early = a!.getOrSet(key, read);
    await until('the first filler runs', () => finish !== undefined);
    row = 'new';
    b!.delete(key);
    const late = b!.getOrSet(key, read);
    finish!();
    assert.deepEqual([await early, await late], [undefined, 'new']);
  }
  await Promise.all([a!.close(), b!.close()]);
});

test('a filler that deletes its own key before its first await runs once', async () => {
  const { cache } = await local<number>();
  for (const remove of [() => cache.delete('k'), () => cache.invalidateTags('tag'), () => cache.clear()]) {
    let calls = 0;
    const filler = (): number => {
      if (++calls < 5) remove();
      return calls;
    };
    assert.deepEqual([await cache.getOrSet('k', filler, { tags: ['tag'] }), cache.has('k')], [1, false]);
  }
});
