import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, item, utf8 } from '#base';
import { Store } from '../store.ts';

test('frozen entries do not change while the store is overwritten and cleared', () => {
  const store = new Store();
  let revision = 0;
  const fill = (value: string): void => {
    store.set(utf8('value'), utf8(value), { revision: ++revision, expiresAtMs: 1_000 + revision });
    for (const [key, count] of [
      ['packed', 3],
      ['tree', 2_000],
    ] as const)
      store.edit(utf8(key), CollectionType.hash, ++revision, (draft) => {
        for (let at = 0; at < count; at++) draft.put(item(utf8(`field ${at}`), utf8(value)));
        return true;
      });
  };
  fill('old');
  const { liveBytes } = store.stats();
  const frozen = store.freeze();
  fill('new');
  store.delete(utf8('tree'));
  fill('now');
  store.clear();
  const seen = [...frozen].map(({ key, value, collection, expiresAtMs }) => {
    const values = collection?.range(0, collection.size).map((one) => one.value) ?? [value];
    return [fromUtf8(key), values.length, [...new Set(values.map(fromUtf8))].join(), expiresAtMs];
  });
  frozen.close();
  assert.deepEqual(seen, [
    ['value', 1, 'old', 1_001],
    ['packed', 3, 'old', 0],
    ['tree', 2_000, 'old', 0],
  ]);
  assert.equal(store.peakBytes, liveBytes);
});
