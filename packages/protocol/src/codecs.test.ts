import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteReader, BytesError, ByteWriter } from '@dcache/base';
import { boundaryIntegers, boundaryTexts } from '@dcache/testing';
import fc from 'fast-check';
import { type Reply, ReplyType } from './command.js';
import { DcacheError, type ErrorCode, errorTable } from './errors.js';
import { decodeRelayMessages, encodeRelayMessages, RelayTopic } from './relay-codec.js';
import { readReply, writeReply } from './reply-codec.js';
import { decodeJobRequest, decodeJobResults, encodeJobRequest, encodeJobResults } from './resp/job-codec.js';
import { RespEncoded, RespError } from './resp/reply.js';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: 'binary' }));
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const few = { maxLength: 4 };

test('relayed messages are decoded as they were encoded', () => {
  const message = fc.record(
    { topic: fc.constantFrom(...Object.values(RelayTopic)), parts: fc.array(bytes, few) },
    plain,
  );
  fc.assert(
    fc.property(fc.array(message, few), (all) => assert.deepEqual(decodeRelayMessages(encodeRelayMessages(all)), all)),
  );
});

test('jobs are decoded as they were encoded', () => {
  const command = fc.record({ database: fc.nat(15), args: fc.array(bytes, few) }, plain);
  const job = fc.record(
    {
      kind: fc.constantFrom('single', 'transaction', 'pipeline'),
      version: fc.constantFrom(2, 3),
      commands: fc.array(command, few),
    },
    plain,
  );
  const request = fc.record({ number: integer, term: integer, nonce: integer, jobs: fc.array(job, few) }, plain);
  fc.assert(fc.property(request, (one) => assert.deepEqual(decodeJobRequest(encodeJobRequest(one)), one)));
});

test('the results of jobs are decoded as they were encoded', () => {
  const error = text.map((message) => new RespError(message));
  const outcome = fc.oneof(
    fc.constant('declined' as const),
    error,
    fc
      .tuple(fc.constantFrom(...(Object.keys(errorTable) as ErrorCode[])), text)
      .map((parts) => new DcacheError(...parts)),
    fc.array(
      fc.oneof(
        error,
        bytes.map((part) => new RespEncoded([part])),
      ),
      few,
    ),
  );
  const results = fc.record(
    { nonce: integer, number: integer, isEnd: fc.boolean(), outcomes: fc.array(fc.tuple(integer, outcome), few) },
    plain,
  );
  fc.assert(fc.property(results, (one) => assert.deepEqual(decodeJobResults(encodeJobResults(one)), one)));
});

test('a reply is decoded as it was encoded, or the encoder refuses it', () => {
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
  fc.assert(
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
