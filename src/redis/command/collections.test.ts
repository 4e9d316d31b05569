import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, utf8 } from '#base';
import { Store } from '#store';
import { buildListingReply, randomListing } from '../execution/listing.ts';
import { memberOnly } from './item-replies.ts';

test('random items are different unless the count is negative, and their number is limited', () => {
  const store = new Store({ maxBytes: 1_000_000 });
  store.edit(utf8('s'), CollectionType.set, 1, (draft) => {
    for (let i = 0; i < 100; i++) draft.put(item(utf8(String(i))));
    return true;
  });
  const { collection } = store.get(utf8('s'))!;
  const pick = (count: number): readonly string[] =>
    (buildListingReply(randomListing(collection, count, 'array', memberOnly)).expand() as Uint8Array[]).map(String);
  for (const count of [0, 1, 10, 90, 100, 1_000]) {
    const found = pick(count);
    assert.equal(found.length, Math.min(count, 100));
    assert.equal(new Set(found).size, found.length);
  }
  assert.equal(pick(-1_000).length, 1_000);
  assert.throws(
    () => pick(-100_001),
    /^RespError: ERR transactions and scripts can request at most 100000 random items/,
  );
  assert.throws(
    () => pick(-10_000_000_000),
    /^RespError: ERR value is out of range: the reply would exceed 134217728 bytes/,
  );
});
