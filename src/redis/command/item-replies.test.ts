import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  CollectionType,
  type Item,
  isLent,
  item,
  noBytes,
  objectBytes,
  packItems,
  times,
  utf8,
  withMeter,
} from '#base';
import { LuaWriter } from '#lua';
import {
  encodeRespReply,
  type ItemFormat,
  type ItemsShape,
  RespDouble,
  RespItems,
  RespMap,
  RespPairs,
  type RespReply,
  RespReplyWriter,
  RespSet,
} from '#protocol/commands';
import { encodeIfLarge } from '../execution/listing.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { writeReply, writeTypedReply } from '../shared/lua-values.ts';
import { idOf, idText } from '../types/stream-ids.ts';
import { entryFormat, entryItem } from '../types/stream-items.ts';
import { memberAndScore, memberAndValue, memberOnly, valueOnly } from './item-replies.ts';

const { hash, list, set, sortedSet, stream } = CollectionType;

const replyOf = (shape: ItemsShape, format: ItemFormat, type: CollectionType, items: readonly Item[]): RespItems =>
  new RespItems(shape, format, type, items.length, packItems(items, type));

/** Around these lengths, a string takes another path. */
const length = fc.oneof({ arbitrary: fc.nat(200), weight: 9 }, fc.constantFrom(8_190, 8_193, 16_383, 16_384));
const bytes = length.map((size) => new Uint8Array(size).map((_, at) => size + at));
const score = fc.oneof(fc.double({ noNaN: true }), fc.maxSafeInteger(), fc.constantFrom(9, 10, 1e9, 1e15, 2 ** 53));
const half = fc.oneof(fc.bigInt(0n, 2n ** 64n - 1n), fc.bigInt(0n, 2n ** 42n), fc.constantFrom(2n ** 53n + 1n));
const some = <Value>(value: fc.Arbitrary<Value>): fc.Arbitrary<Value[]> => fc.array(value, { maxLength: 12 });
const entry = fc.tuple(half, half, some(bytes)).map(([ms, sequence, fields]) => ({
  stored: entryItem(idOf(ms, sequence), fields),
  reply: [idText(idOf(ms, sequence)), fields],
}));

/** A reply of packed items, and the same reply with an object for each element. */
const replies = fc.oneof<fc.Arbitrary<readonly [RespItems, RespReply]>[]>(
  some(bytes).map((values) => {
    const items = values.map((value) => item(noBytes, value));
    return [replyOf('array', valueOnly, list, items), values];
  }),
  some(bytes).map((members) => {
    const items = members.map((member) => item(member));
    return [replyOf('set', memberOnly, set, items), new RespSet(members)];
  }),
  fc.tuple(some(fc.tuple(bytes, bytes)), fc.constantFrom('map', 'flat')).map(([pairs, shape]) => {
    const items = pairs.map(([member, value]) => item(member, value));
    return [replyOf(shape, memberAndValue, hash, items), shape === 'map' ? new RespMap(pairs) : pairs.flat()];
  }),
  some(fc.tuple(bytes, score)).map((pairs) => {
    const items = pairs.map(([member, value]) => item(member, noBytes, value));
    const expected = new RespPairs(pairs.map(([member, value]) => [member, new RespDouble(value)]));
    return [replyOf('pairs', memberAndScore, sortedSet, items), expected];
  }),
  some(entry).map((entries) => {
    const items = entries.map(({ stored }) => stored);
    return [replyOf('array', entryFormat, stream, items), entries.map(({ reply }) => reply)];
  }),
  entry.map(({ stored, reply }) => [replyOf('single', entryFormat, stream, [stored]), reply]),
);

test('clients, scripts and accelerated clients get the same reply from packed items as from objects', async () => {
  const writer = new LuaWriter();
  const forScript = (write: typeof writeReply, reply: RespReply): Uint8Array => {
    write(writer.begin(), reply);
    return writer.buffer.slice(0, writer.length);
  };
  await fc.assert(
    fc.property(replies, ([packed, expected]) => {
      for (const reply of [packed, packed.expand()] as const) {
        for (const version of [2, 3] as const)
          assert.deepEqual(encodeRespReply(reply, version), encodeRespReply(expected, version));
        for (const write of [writeReply, writeTypedReply])
          assert.deepEqual(forScript(write, reply), forScript(write, expected));
      }
    }),
  );
});

test('many popped items are encoded in steps, with the same bytes', async () => {
  const items = times(2_500, (at) => item(utf8(`member${at}`), noBytes, at / 2));
  const chunk = Buffer.concat(packItems(items, sortedSet));
  const reply = new RespItems('pairs', memberAndScore, sortedSet, items.length, [chunk]);
  for (const version of [2, 3] as const) {
    let turns = 0;
    const encoded = await encodeIfLarge(reply, version, async () => void turns++);
    assert.equal(turns, 2);
    assert.deepEqual(encodeRespReply(encoded, version), encodeRespReply(reply, version));
  }
});

test('a request is charged for packed items, for their encoded size, and for the objects of an expanded reply', () => {
  let spent = 0;
  const metered = <Result>(work: () => Result): Result => {
    spent = 0;
    const spend = (size: number): void => {
      spent += size;
    };
    return withMeter({ spend }, work);
  };
  const items = [
    entryItem(1n, Array(1_000).fill(noBytes)),
    entryItem(2n, [new Uint8Array(9_000), noBytes]),
    entryItem(3n, [noBytes, noBytes]),
  ];
  const reply = metered(() => replyOf('array', entryFormat, stream, items));
  assert.equal(spent, Buffer.concat(reply.chunks).length);
  assert.ok(replyMemoryBytes(reply) >= encodeRespReply(reply, 2).length);
  metered(() => reply.expand());
  assert.ok(spent >= 1_004 * objectBytes);
});

test('a large item has its own array, so a slow reader of a reply does not keep the items that it has read', () => {
  const values = [10, 20_000, 20_000, 10].map((size) => item(noBytes, new Uint8Array(size)));
  const [, first, second] = packItems(values, list);
  assert.deepEqual([first!.length, second!.length], [20_003, 20_003]);
  assert.notEqual(first!.buffer, second!.buffer);
});

test('a writer that releases the items of a reply changes neither its own output nor other replies', () => {
  const replyWith = (fill: number): RespItems => {
    const items = times(100, (at) => item(noBytes, new Uint8Array(at === 50 ? 20_000 : 1_000).fill(fill)));
    return replyOf('array', valueOnly, list, items);
  };
  const [kept, released] = [replyWith(1), replyWith(1)];
  const expected = Buffer.from(encodeRespReply(kept, 2));
  const lentChunks = released.chunks.filter(isLent);
  const writer = new RespReplyWriter({ releasesItems: true });
  writer.write(released);
  assert.ok(lentChunks.length > 0 && !lentChunks.some(isLent));
  replyWith(2);
  assert.ok(expected.equals(writer.takeWhole()) && expected.equals(encodeRespReply(kept, 2)));
  assert.throws(() => encodeRespReply(released, 2), /after their release/);
});
