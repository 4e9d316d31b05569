import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { CommandType } from '../command.ts';
import { BatchCallSchema, BatchResponseSchema, Cache } from '../gen/dcache/v1/cache_pb.ts';
import { latestLevel, levelOf } from '../levels.ts';
import { v1BatchRequest } from './batch.ts';
import { cacheServiceV1 } from './cache.ts';
import { encodeBatchRequest } from './client-codec.ts';
import { grpcMethods } from './method.ts';

const library = grpcMethods(Cache).batch;
const names = ['get', 'getMany', 'set', 'setMany', 'delete', 'increment', 'touch'] as const;

test('a batch is encoded as the library encodes it', () => {
  for (const length of [0, 1, 123, 124, 125, 126, 16_380, 16_381, 200_000]) {
    const key = Buffer.alloc(length, 'k');
    const calls = names.map((name) => create(BatchCallSchema, { request: { case: name, value: { key } } as never }));
    const request = v1BatchRequest(calls, { session: 2 ** 40, sequence: 300, lowestUnanswered: 1 });
    const bytes = encodeBatchRequest(request, cacheServiceV1)!;
    assert.deepEqual(bytes, library.requestSerialize(request));
    assert.equal(
      library.requestSerialize({ ...request, attempt: { case: 'retry', value: true } }).length,
      bytes.length,
    );
  }
});

test('the results of a batch are decoded as the library decodes them', () => {
  const sums = [0n, 1n, -1n, -(2n ** 52n), 2n ** 52n, 2n ** 63n - 1n, -(2n ** 63n)];
  const usual = [
    ...names.map((name) => ({ case: name, value: {} })),
    ...sums.map((value) => ({ case: 'increment', value: { value, revision: 7n } })),
  ];
  for (const other of [[], [{ case: undefined }], [{ case: 'error', value: { code: 'full' } }]]) {
    const results = [...usual, ...other].map((response) => ({ response }) as never);
    const bytes = library.responseSerialize(create(BatchResponseSchema, { results }));
    assert.deepEqual(cacheServiceV1.batch.responseDeserialize(bytes), library.responseDeserialize(bytes));
    assert.throws(() => cacheServiceV1.batch.responseDeserialize(bytes.subarray(0, -1)));
  }
});

test('large results of a batch are encoded as the library encodes them', () => {
  const get = { entry: { value: Buffer.alloc(300_000, 'v'), revision: 7n, ttlMs: 9n } };
  const responses = [
    { case: 'get', value: get },
    { case: 'set', value: {} },
    { case: 'getMany', value: { results: [get, {}, get] } },
    { case: undefined },
  ];
  const batch = create(BatchResponseSchema, { results: responses.map((response) => ({ response }) as never) });
  assert.ok(cacheServiceV1.batch.responseSerialize(batch).equals(library.responseSerialize(batch)));
});

test('a batch with a SetMany needs a feature level that version 0.10.0 does not have', () => {
  const level = levelOf({
    type: CommandType.transaction,
    checks: [],
    writes: [{ type: CommandType.setMany, sets: [] }],
  });
  assert.ok(level > 13 && level <= latestLevel);
});
