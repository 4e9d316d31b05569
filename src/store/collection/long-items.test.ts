import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, noBytes, utf8 } from '#base';
import { Store } from '../store.ts';

const key = utf8('key');
const bytesOf = (length: number): Uint8Array => new Uint8Array(length).map((_, at) => (at + length) % 251);

test('a search tells long elements apart by any single byte', () => {
  const store = new Store();
  const element = bytesOf(5_000);
  store.edit(key, CollectionType.list, 1, (draft) => draft.insert(0, element) ?? true);
  const collection = store.get(key)!.collection!;
  assert.equal(collection.search(element, 0, 1), 0);
  for (let at = 0; at < element.length; at++) assert.equal(collection.search(element.with(at, 255), 0, 1), undefined);
});

test('long items keep their content, and have the state hash of earlier releases', () => {
  const values = [300_000, 401, 262_144, 1_025, 4_096, 20_001, 4_097].map(bytesOf);
  const { list, hash, sortedSet } = CollectionType;
  const store = new Store({ maxBytes: 1e8, evictionVersion: 1 });
  for (const [at, type] of [list, hash, sortedSet].entries())
    store.edit(utf8(`key${at}`), type, at + 1, (draft) => {
      for (const [rank, value] of values.entries())
        if (type === list) draft.insert(rank, value);
        else draft.put(type === hash ? item(value, value) : item(value, noBytes, rank));
      if (type === list) draft.removeAt(3, 1);
      else draft.remove(values[3]!);
      const kept = values.toSpliced(3, 1);
      const items = type === list ? draft.range(0, kept.length) : kept.map((member) => draft.find(member)!);
      assert.deepEqual(
        items.map(({ member, value }) => (type === sortedSet ? member : value)),
        kept,
      );
      return true;
    });
  assert.equal(store.stateHash(), '4d9a5ee980b63fbc');
});

test('a small share of a large sorted set is removed from both of its trees', () => {
  new Store().edit(key, CollectionType.sortedSet, 1, (draft) => {
    for (let i = 0; i < 6_000; i++) draft.put(item(utf8(String(i)), noBytes, i));
    draft.removeAt(100, 600);
    assert.equal(draft.size, 5_400);
    for (let i = 0; i < 6_000; i++) assert.equal(draft.find(utf8(String(i))) === undefined, i >= 100 && i < 700);
    return true;
  });
});
