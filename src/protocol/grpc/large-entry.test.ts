import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, fromBinary } from '@bufbuild/protobuf';
import { EntrySchema, GetResponseSchema } from '../gen/dcache/v1/cache_pb.ts';
import { encodeGetResponse } from './large-entry.ts';

test('an entry of any size survives encoding and decoding', () => {
  for (const length of [0, 1, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152]) {
    const entry = create(EntrySchema, {
      value: new Uint8Array(Buffer.alloc(length, 'value')),
      revision: 2n ** 40n,
      ttlMs: BigInt(length),
    });
    const response = create(GetResponseSchema, { entry });
    assert.deepEqual(fromBinary(GetResponseSchema, new Uint8Array(encodeGetResponse(response))), response);
  }
  const miss = create(GetResponseSchema);
  assert.deepEqual(fromBinary(GetResponseSchema, encodeGetResponse(miss)), miss);
});
