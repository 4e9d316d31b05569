import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BytesError, utf8 } from '@dcache/base';
import { DcacheError } from '../errors.js';
import {
  decodeJobRequest,
  decodeJobResults,
  encodeJobRequest,
  encodeJobResults,
  type JobResults,
} from './job-codec.js';
import { RespEncoded, RespError } from './reply.js';

const request = {
  number: 300,
  term: 7,
  nonce: 2 ** 48 - 2,
  jobs: [
    { kind: 'single' as const, version: 2 as const, commands: [{ database: 0, args: [utf8('EVALSHA'), utf8('')] }] },
    { kind: 'transaction' as const, version: 3 as const, commands: [] },
    { kind: 'pipeline' as const, version: 2 as const, commands: [] },
  ],
};
const results: JobResults = {
  nonce: 5,
  number: 300,
  isEnd: true,
  outcomes: [
    [0, [new RespEncoded([utf8(':1\r\n')]), new RespError('ERR é')]],
    [2, new RespError('WRONGTYPE')],
    [1, new DcacheError('timeout', 'too long')],
    [3, 'declined'],
  ],
};

test('requests for the leader and their results are the same after encoding and decoding', () => {
  assert.deepEqual(decodeJobRequest(encodeJobRequest(request)), request);
  const decoded = decodeJobResults(encodeJobResults(results));
  assert.deepEqual(JSON.stringify(decoded), JSON.stringify(results));
  assert.deepEqual(
    decoded.outcomes.map(([, outcome]) => (outcome instanceof Error ? `${outcome}` : typeof outcome)),
    ['object', 'RespError: WRONGTYPE', `${results.outcomes[2]![1]}`, 'string'],
  );
});

test('incomplete messages are refused', () => {
  for (const [encoded, decode] of [
    [encodeJobRequest(request), decodeJobRequest],
    [encodeJobResults(results), decodeJobResults],
  ] as const)
    for (let length = 0; length < encoded.length - 1; length += 3)
      assert.throws(() => decode(encoded.slice(0, length)), BytesError);
});
