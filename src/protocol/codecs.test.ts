import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ByteReader, BytesError, ByteWriter } from '#base';
import { boundaryIntegers } from '#testing';
import { type Reply, ReplyType } from './command.ts';
import { decodeRelayMessages, encodeRelayMessages, RelayTopic } from './relay-codec.ts';
import { readReply, writeReply } from './reply-codec.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const few = { maxLength: 4 };

test('relayed messages are decoded as they were encoded', async () => {
  const message = fc.record(
    { topic: fc.constantFrom(...Object.values(RelayTopic)), parts: fc.array(bytes, few) },
    plain,
  );
  await fc.assert(
    fc.property(fc.array(message, few), (all) => assert.deepEqual(decodeRelayMessages(encodeRelayMessages(all)), all)),
  );
});

test('a reply is decoded as it was encoded, or the encoder refuses it', async () => {
  const replyWith = (results: fc.Arbitrary<readonly Reply[] | undefined>) =>
    fc.record(
      { type: fc.constantFrom(...Object.values(ReplyType)), revision: integer, count: integer, value: bytes, results },
      { requiredKeys: ['type', 'revision'] },
    ) as fc.Arbitrary<Reply>;
  const reply = replyWith(fc.array(replyWith(fc.constantFrom(undefined, undefined, [])), few));
  const fieldsOf = ({ type, revision, count, value, results }: Reply): unknown => [
    type,
    revision,
    count,
    value,
    results?.map(fieldsOf),
  ];
  await fc.assert(
    fc.property(reply, (one) => {
      const writer = new ByteWriter();
      if (one.results?.some(({ results }) => results)) return assert.throws(() => writeReply(writer, one), BytesError);
      writeReply(writer, one);
      const reader = new ByteReader(writer.finish());
      assert.deepEqual(fieldsOf(readReply(reader)), fieldsOf(one));
      reader.end();
    }),
  );
});
