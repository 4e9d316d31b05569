import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, utf8 } from '#base';
import { Store } from '#store';
import { KeyPages, type ScannedCache } from './key-pages.ts';

const nothing = new Uint8Array();

function cacheOf(store: Store): ScannedCache & { store: Store } {
  return { store, readStore: async (_, read) => read(), nowMs: () => 1_000 };
}

function filled(count: number, seed = 1): Store {
  const store = new Store({ maxBytes: 100_000_000, seed });
  for (let at = 0; at < count; at++)
    store.set(utf8(`${at % 100 === 0 ? 'rare' : 'many'}:${at}`), nothing, {
      revision: at + 1,
      expiresAtMs: 0,
      flags: 0,
    });
  return store;
}

test('all pages together have every key; each is close to the limit and checks a bounded number of entries', async () => {
  const pages = new KeyPages(cacheOf(filled(30_000)));
  for (const [prefix, limit, count] of [
    ['', 1_024, 30_000],
    ['rare:', 10, 300],
    ['none', 1_024, 0],
  ] as const) {
    const found = new Set<string>();
    let cursor = '';
    let steps = 0;
    do {
      const page = await pages.page(utf8(prefix), cursor, limit, {});
      assert.ok(page.keys.length <= limit + 4, `${page.keys.length} keys`);
      for (const { key } of page.keys) found.add(Buffer.from(key).toString());
      cursor = page.cursor;
      steps++;
    } while (cursor !== '');
    assert.equal(found.size, count);
    assert.ok(steps >= 3, 'no page looks at all');
  }
});

test('a store with the same seed continues a scan; another one refuses the cursor, because it would skip keys', async () => {
  const cache = cacheOf(filled(5_000));
  const pages = new KeyPages(cache);
  const { cursor } = await pages.page(nothing, '', 10, {});
  const second = await pages.page(nothing, cursor, 10, {});
  cache.store = filled(5_000);
  assert.deepEqual(await pages.page(nothing, cursor, 10, {}), second);
  cache.store = filled(5_000, 2);
  for (const foreign of [cursor, 'x', '1-', '99999999999-n0', `${2 ** 32}-${cache.store.scanOrder.toString(36)}`])
    await assert.rejects(pages.page(nothing, foreign, 10, {}), {
      code: 'bad-argument',
      message: /start without a cursor/,
    });
});

test('a page tells the type and the number of items of a collection', async () => {
  const store = filled(1);
  store.edit(utf8('list'), CollectionType.list, 2, (draft) => {
    for (let i = 0; i < 300; i++) draft.insert(i, nothing);
    return true;
  });
  const { keys } = await new KeyPages(cacheOf(store)).page(nothing, '', 100, {});
  const found = keys.map(({ key, collection }) => [fromUtf8(key), collection] as const);
  assert.deepEqual(
    new Map(found),
    new Map([
      ['rare:0', undefined],
      ['list', { type: 'list', items: 300 }],
    ]),
  );
});
