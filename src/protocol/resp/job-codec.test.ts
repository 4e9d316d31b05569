import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError, utf8 } from '#base';
import { boundaryIntegers, boundaryTexts, toCharacter } from '#testing';
import { ConditionType } from '../command.ts';
import { DcacheError } from '../errors.ts';
import { decodeJobRequest, decodeJobResults, encodeJobRequest, encodeJobResults, type RemoteJob } from './job-codec.ts';
import { nullArray, ok, RespDouble, RespError, RespMap, type RespReply } from './reply.ts';
import { encodeRespReply } from './reply-writer.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: fc.nat().map(toCharacter) }));
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const few = { maxLength: 4 };
const hex = (encoded: Uint8Array): string => Buffer.from(encoded).toString('hex');

const commands = [{ database: 1, args: [utf8('X')] }];
const current: RemoteJob = {
  steps: [{ kind: 'single', commands, watched: [] }],
  ...{ version: 2, maxBytes: 16_384, isAlone: false, hasTexts: false },
};
const head = { nonce: 5, number: 3, isEnd: true };

test('jobs are decoded as they were encoded', async () => {
  const condition = fc.record({ type: fc.constant(ConditionType.revision), revision: integer }, plain);
  const step = fc.record(
    {
      kind: fc.constantFrom('single', 'transaction', 'part', 'wait'),
      commands: fc.array(fc.record({ database: fc.nat(15), args: fc.array(bytes, few) }, plain), few),
      watched: fc.array(fc.record({ key: bytes, condition }, plain), few),
    },
    plain,
  );
  const flags = { isAlone: fc.boolean(), hasTexts: fc.boolean() };
  const job = fc.record(
    { steps: fc.array(step, few), version: fc.constantFrom(2, 3), maxBytes: integer, ...flags },
    plain,
  );
  const request = fc.record({ number: integer, term: integer, nonce: integer, jobs: fc.array(job, few) }, plain);
  await fc.assert(fc.property(request, (one) => assert.deepEqual(decodeJobRequest(encodeJobRequest(one)), one)));
});

test('a client gets the same bytes from a result as from the reply itself', async () => {
  const simple = fc.oneof<fc.Arbitrary<RespReply>[]>(
    ...[bytes, text, fc.maxSafeInteger(), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), fc.boolean()],
    fc.constantFrom(undefined, nullArray, ok, new RespMap([['a', 1]]), new RespDouble(1.5, '1.50')),
    fc.double().map((value) => new RespDouble(value)),
    text.map((message) => new RespError(message)),
  );
  const replies = fc.array(fc.oneof(simple, fc.array(simple, few)), few);
  await fc.assert(
    fc.property(replies, fc.constantFrom(2, 3), integer, (outcomes, version, revision) => {
      const sent = { outcomes, revision, revisions: [revision], neededBytes: revision, lacksScript: true };
      const encoded = encodeJobResults({ ...head, results: [[7, sent, version]] });
      const [[at, result]] = decodeJobResults(encoded).results as [[number, typeof sent, unknown]];
      assert.deepEqual([at, { ...result, outcomes }], [7, sent]);
      assert.deepEqual(encodeRespReply(result.outcomes, version), encodeRespReply(outcomes, version));
    }),
  );
});

test('the failure of a job and that of one step stay apart', () => {
  const fault = new DcacheError('timeout', 'too long');
  const results = [[0, fault, 2] as const, [1, { outcomes: [fault] }, 2] as const];
  const [whole, step] = decodeJobResults(encodeJobResults({ ...head, results })).results;
  assert.deepEqual([whole![1], (step![1] as { outcomes: unknown }).outcomes], [fault, [fault]]);
});

test('jobs and results keep their bytes', () => {
  const request = encodeJobRequest({ number: 3, term: 4, nonce: 5, jobs: [current] });
  assert.equal(hex(request), '0304' + '0000000000000005' + '01' + '030200808001' + '01' + '00010101015800');
  const results = encodeJobResults({ ...head, results: [[0, { outcomes: [1], revision: 7 }, 2]] });
  assert.equal(hex(results), '0000000000000005' + '030101' + '00' + '0400000700' + '010501');
});

test('incomplete messages are refused', () => {
  const request = encodeJobRequest({ number: 300, term: 7, nonce: 2 ** 48 - 2, jobs: [current, current] });
  const results = encodeJobResults({ ...head, results: [[0, { outcomes: [[utf8('abc'), 1], ok] }, 2]] });
  for (let length = 0; length < request.length; length++)
    assert.throws(() => decodeJobRequest(request.slice(0, length)), BytesError);
  for (let length = 0; length < results.length; length++)
    assert.throws(() => decodeJobResults(results.slice(0, length)), BytesError);
});

test('results keep their bytes when the buffers in which they were encoded are used again', () => {
  const outcomes = ['a', 'b'].map((letter) => new RespMap(Array(200).fill([letter, letter.repeat(50)])));
  const result = decodeJobResults(encodeJobResults({ ...head, results: [[0, { outcomes }, 3]] })).results[0]![1];
  const encode = (reply: RespReply): string => hex(encodeRespReply(reply, 3));
  assert.deepEqual((result as { outcomes: readonly RespReply[] }).outcomes.map(encode), outcomes.map(encode));
});
