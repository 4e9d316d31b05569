import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, type KeptCollection, times, utf8, withMeter } from '#base';
import { encodeRespReply, type RespVersion } from '#protocol/commands';
import { Store } from '#store';
import { memberAndScore, memberOnly, scoredShape } from '../command/item-replies.ts';
import { buildListingReply, createListing, encodeInSteps, isLargeListing, randomListing } from './listing.ts';

test('a reply that is encoded in steps has the same bytes, although the collection changes meanwhile', async () => {
  const store = new Store({ maxBytes: 10_000_000 });
  const key = utf8('z');
  const add = (from: number, to: number): void => {
    store.edit(key, CollectionType.sortedSet, 1, (draft) => {
      for (let i = from; i < to; i++) draft.put(item(utf8(`member-${i}`), undefined, i));
      return true;
    });
  };
  add(0, 3_500);
  for (const version of [2, 3] as readonly RespVersion[])
    for (const step of [1, -1] as const) {
      const { collection } = store.get(key)!;
      const { size } = collection!;
      const [shape, format] = scoredShape(true);
      const part = { at: step === 1 ? 5 : size - 6, count: size - 10, step };
      const listing = createListing(collection, shape, format, part);
      assert.ok(isLargeListing(listing));
      const right = encodeRespReply(buildListingReply(listing), version);
      let turns = 0;
      const reply = await encodeInSteps(listing, collection!.keep(), version, async () => {
        add(10_000 + 10 * turns, 10_010 + 10 * turns);
        turns++;
      });
      assert.ok(turns >= 3);
      assert.deepEqual(encodeRespReply(reply, version), right);
    }
});

test('the memory of a collection returns if the client has gone', async () => {
  const store = new Store({ maxBytes: 10_000_000 });
  store.edit(utf8('s'), CollectionType.set, 1, (draft) => {
    for (let i = 0; i < 3_000; i++) draft.put(item(utf8(`member-${i}`)));
    return true;
  });
  const { collection } = store.get(utf8('s'))!;
  const kept = collection!.keep();
  let isReleased = false;
  const watched = {
    packedRange: kept.packedRange.bind(kept),
    type: kept.type,
    release: () => {
      isReleased = true;
      kept.release();
    },
  } as KeptCollection;
  const gone = new Error('gone');
  const listing = createListing(collection, 'set', memberOnly);
  await assert.rejects(
    encodeInSteps(listing, watched, 2, () => Promise.reject(gone)),
    gone,
  );
  assert.ok(isReleased);
});

test('random items share arrays, because a request is not charged for an object per item', () => {
  const store = new Store({ maxBytes: 10_000_000 });
  // The larger collection is stored in trees.
  for (const size of [3, 3_000]) {
    const key = utf8(`z${size}`);
    store.edit(key, CollectionType.sortedSet, 1, (draft) => {
      for (let i = 0; i < size; i++) draft.put(item(utf8(`m${i}`), undefined, i));
      return true;
    });
    const listing = randomListing(store.get(key)!.collection, -500, 'pairs', memberAndScore);
    const reply = buildListingReply({ ...listing, rankOf: (position) => (7 * position) % size });
    assert.equal(reply.chunks.length, 1);
    const ranks = times(500, (position) => (7 * position) % size);
    const expected = ranks.flatMap((rank) => [`m${rank}`, `${rank}`]);
    assert.deepEqual(encodeRespReply(reply, 2), encodeRespReply(expected, 2));
  }
});

test('a request is charged for the items that it copies from a small or a large collection', () => {
  const store = new Store({ maxBytes: 10_000_000 });
  for (const count of [3, 900]) {
    const key = utf8(`s${count}`);
    store.edit(key, CollectionType.set, 1, (draft) => {
      for (let i = 0; i < count; i++) draft.put(item(utf8(`member-${i}`)));
      return true;
    });
    const listing = createListing(store.get(key)!.collection, 'set', memberOnly);
    let spentBytes = 0;
    const spend = (bytes: number): void => {
      spentBytes += bytes;
    };
    const { chunks } = withMeter({ spend }, () => buildListingReply(listing));
    assert.equal(spentBytes, Buffer.concat(chunks).length);
  }
});
