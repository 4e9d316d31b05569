import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BytesError, utf8 } from '@dcache/base';
import { boundaryIntegers, boundaryTexts } from '@dcache/testing';
import fc from 'fast-check';
import { ConditionType } from '../command.js';
import { DcacheError } from '../errors.js';
import { decodeJobRequest, decodeJobResults, encodeJobRequest, encodeJobResults, type RemoteJob } from './job-codec.js';
import { nullArray, ok, RespDouble, RespError, RespMap, type RespReply } from './reply.js';
import { encodeRespReply } from './reply-writer.js';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: 'binary' }));
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const few = { maxLength: 4 };
const hex = (encoded: Uint8Array): string => Buffer.from(encoded).toString('hex');

const commands = [{ database: 1, args: [utf8('X')] }];
const earlier = (kind: 'single' | 'transaction'): RemoteJob => ({
  steps: [{ kind, commands, watched: [] }],
  ...{ version: 2, maxBytes: 16_384, isAlone: false, hasTexts: false, isEarlier: true },
});
const current: RemoteJob = { ...earlier('single'), isEarlier: false };
const head = { nonce: 5, number: 3, isEnd: true };

test('jobs are decoded as they were encoded', () => {
  const condition = fc.record({ type: fc.constant(ConditionType.revision), revision: integer }, plain);
  const step = fc.record(
    {
      kind: fc.constantFrom('single', 'transaction', 'part', 'wait'),
      commands: fc.array(fc.record({ database: fc.nat(15), args: fc.array(bytes, few) }, plain), few),
      watched: fc.array(fc.record({ key: bytes, condition }, plain), few),
    },
    plain,
  );
  const flags = { isAlone: fc.boolean(), hasTexts: fc.boolean(), isEarlier: fc.constant(false) };
  const job = fc.record(
    { steps: fc.array(step, few), version: fc.constantFrom(2, 3), maxBytes: integer, ...flags },
    plain,
  );
  const request = fc.record({ number: integer, term: integer, nonce: integer, jobs: fc.array(job, few) }, plain);
  fc.assert(fc.property(request, (one) => assert.deepEqual(decodeJobRequest(encodeJobRequest(one)), one)));
});

test('a client gets the same bytes from a result as from the reply itself', () => {
  const simple = fc.oneof<fc.Arbitrary<RespReply>[]>(
    ...[bytes, text, fc.maxSafeInteger(), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), fc.boolean()],
    fc.constantFrom(undefined, nullArray, ok, new RespMap([['a', 1]]), new RespDouble(1.5, '1.50')),
    fc.double().map((value) => new RespDouble(value)),
    text.map((message) => new RespError(message)),
  );
  const replies = fc.array(fc.oneof(simple, fc.array(simple, few)), few);
  fc.assert(
    fc.property(replies, fc.constantFrom(2, 3), integer, (outcomes, version, revision) => {
      const sent = { outcomes, revision, revisions: [revision], neededBytes: revision, lacksScript: true };
      const encoded = encodeJobResults({ ...head, results: [[7, sent, { ...current, version }]] });
      const [[at, result]] = decodeJobResults(encoded, () => current).results as [[number, typeof sent, unknown]];
      assert.deepEqual([at, { ...result, outcomes }], [7, sent]);
      assert.deepEqual(encodeRespReply(result.outcomes, version), encodeRespReply(outcomes, version));
    }),
  );
});

test('the failure of a job and that of one step stay apart', () => {
  const fault = new DcacheError('timeout', 'too long');
  const results = [[0, fault, current] as const, [1, { outcomes: [fault] }, current] as const];
  const [whole, step] = decodeJobResults(encodeJobResults({ ...head, results }), () => current).results;
  assert.deepEqual([whole![1], (step![1] as { outcomes: unknown }).outcomes], [fault, [fault]]);
});

test('jobs and results of version 0.2.0 keep their bytes', () => {
  const jobs = [earlier('single'), earlier('transaction')];
  const request = encodeJobRequest({ number: 3, term: 4, nonce: 5, jobs });
  assert.equal(hex(request), '0304' + '0000000000000005' + '02' + '00020101010158' + '01020101010158');
  assert.deepEqual(decodeJobRequest(request).jobs, jobs);
  const results = encodeJobResults({
    ...head,
    results: [
      [0, { outcomes: [1] }, jobs[0]!],
      [1, { outcomes: [[new RespError('E')]] }, jobs[1]!],
      [2, { outcomes: [], neededBytes: 99_999 }, jobs[0]!],
    ],
  });
  assert.equal(hex(results), '0000000000000005' + '030103' + '00000100043a310d0a' + '010001010145' + '0203');
  const outcomes = decodeJobResults(results, (at) => jobs[at]).results.map(([, result]) =>
    Buffer.from(encodeRespReply((result as { outcomes: RespReply }).outcomes, 2)).toString(),
  );
  assert.deepEqual(outcomes, ['*1\r\n:1\r\n', '*1\r\n*1\r\n-E\r\n', '*0\r\n']);
});

test('incomplete messages are refused', () => {
  const request = encodeJobRequest({ number: 300, term: 7, nonce: 2 ** 48 - 2, jobs: [current, earlier('single')] });
  const results = encodeJobResults({ ...head, results: [[0, { outcomes: [[utf8('abc'), 1], ok] }, current]] });
  for (let length = 0; length < request.length; length++)
    assert.throws(() => decodeJobRequest(request.slice(0, length)), BytesError);
  for (let length = 0; length < results.length; length++)
    assert.throws(() => decodeJobResults(results.slice(0, length), () => current), BytesError);
});
