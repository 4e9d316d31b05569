import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import type { Namespace } from '../api/namespace.ts';
import { MemoryHub } from '../bus/memory-bus.ts';
import type { Cache } from '../cache.ts';
import { closeAll, connected, local, pair } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';

const rowsOf = (cache: Cache<string>): Namespace<string> => cache.namespace('rows', { mode: 'invalidate' });

test('a peer finds the stored value of a set, until it is deleted', async () => {
  const caches = await pair<string>({ store: new MapStore(), clock: new HandClock() });
  const [a, b] = caches.map(rowsOf);
  for (const value of ['first', 'second', undefined]) {
    if (value === undefined) a!.delete('k');
    else a!.set('k', value);
    await caches[0].flush({ peers: true });
    assert.equal(await b!.async.get('k'), value);
  }
  await closeAll(caches);
});

test('a new node ignores a stored value if its peer has set a newer one', async () => {
  const [hub, store] = [new MemoryHub(), new MapStore()];
  const options = { store, clock: new HandClock() };
  const [a] = await connected<string>(['a'], options, hub);
  rowsOf(a!).set('k', 'old');
  await a!.flush();
  const [[storeKey, oldText]] = [...store.data] as [[string, string]];
  rowsOf(a!).set('k', 'new');
  await a!.flush();
  const newText = store.data.get(storeKey)!;
  const [b] = await connected<string>(['b'], options, hub);
  await turn();
  store.data.set(storeKey, oldText);
  assert.equal(await rowsOf(b!).async.get('k'), undefined);
  store.data.set(storeKey, newText);
  assert.equal(await rowsOf(b!).async.get('k'), 'new');
  await closeAll([a!, b!]);
});

test('a value reaches the store although it was evicted before its write began', async () => {
  await using cache = (await local<string>({ store: new MapStore(), maxKeys: 1 })).cache;
  const rows = rowsOf(cache);
  const keys = ['a', 'b', 'c'];
  for (const key of keys) rows.set(key, key);
  await cache.flush();
  for (const key of keys) assert.equal(await rows.async.get(key), key);
});
