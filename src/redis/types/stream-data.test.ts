import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CollectionType } from '#base';
import { Store } from '#store';
import { boundaryIntegers } from '#testing';
import { Stream } from './stream-data.ts';
import { idOf, lastSequence, maxStreamId } from './stream-ids.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const plain = { noNullPrototype: true } as const;
const bytes = fc.oneof(
  fc.uint8Array(),
  fc.constantFrom(127, 128, 4_091, 4_092).map((length) => new Uint8Array(length).fill(7)),
);
const half = fc.oneof(fc.constantFrom(0n, 2n ** 32n, 2n ** 53n, 2n ** 63n, lastSequence), fc.bigInt(0n, lastSequence));
const id = fc.tuple(half, half).map(([ms, sequence]) => idOf(ms, sequence));
const word = fc.oneof(fc.constantFrom(1, 2 ** 31, 2 ** 32 - 2), fc.nat());
/** Higher counters are stored as the highest of these. */
const counter = integer.map((value) => Math.min(value, Number.MAX_SAFE_INTEGER - 1));

test('all parts of a stream are decoded as they were encoded', async () => {
  const parts = fc.record({
    about: fc.record({ lastId: id, highestDeletedId: id, added: counter, nextGroup: word }, plain),
    entry: fc.record({ id, fields: fc.array(bytes, { minLength: 1, maxLength: 4 }) }, plain),
    group: fc.record({ name: bytes, number: word, lastId: id, read: fc.option(counter, { nil: undefined }) }, plain),
    consumer: fc.record({ name: bytes, seenMs: integer, activeMs: fc.option(integer, { nil: undefined }) }, plain),
    pending: fc.record({ id, consumer: bytes, deliveredMs: integer, deliveries: counter }, plain),
  });
  const store = new Store();
  await fc.assert(
    fc.property(parts, ({ about, entry, group, consumer, pending }) => {
      const written = new Stream(undefined);
      written.metadata = about;
      written.putEntry(entry.id, entry.fields);
      written.putGroup(group);
      written.putConsumer(group, consumer);
      written.putPending(group, pending);
      const draft = store.newDraft(CollectionType.stream);
      for (const one of written.newItems) draft.put(one);
      const read = new Stream(draft);
      assert.deepEqual(
        [
          read.metadata,
          read.entries(0n, maxStreamId),
          read.groups,
          read.consumers(group),
          read.pending(group, 0n, maxStreamId),
        ],
        [about, [entry], [group], [consumer], [pending]],
      );
    }),
  );
});
