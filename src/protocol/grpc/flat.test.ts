import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { seedCount } from '#testing';
import { GetResponseSchema, SetRequestSchema } from '../gen/cache_pb.ts';
import { readFlat, writeFlat } from './flat.ts';

/** Lengths below and above the limits of a varint's size. */
const length = fc.constantFrom(0, 1, 5, 127, 128, 300, 16_383, 16_384, 70_000);

test('a request gives the same result as with the protobuf library, and keeps its bytes', async () => {
  await fc.assert(
    fc.property(length, length, (keyBytes, valueBytes) => {
      const key = 'k'.repeat(keyBytes);
      const value = new Uint8Array(valueBytes).fill(200);
      const bytes = toBinary(SetRequestSchema, create(SetRequestSchema, { key, value }));
      const read = readFlat('pb.SetRequest', bytes, true);
      // Without a key, the library's encoding starts with the value.
      if (!read) return assert.equal(keyBytes, 0);
      assert.equal(read.key, key);
      assert.equal(read.keyBytes.length, keyBytes);
      assert.deepEqual(read.value, value);
    }),
  );
});

test('other bytes are left to the library', async () => {
  const seed = toBinary(SetRequestSchema, create(SetRequestSchema, { key: 'key-1', value: new Uint8Array(130) }));
  const almost = fc
    .array(fc.record({ at: fc.nat(seed.length - 1), to: fc.nat(255) }), { maxLength: 3 })
    .map((changes) => {
      const bytes = seed.slice();
      for (const { at, to } of changes) bytes[at] = to;
      return bytes;
    });
  const cut = fc.tuple(almost, fc.nat(20)).map(([bytes, by]) => bytes.subarray(0, bytes.length - by));
  const headed = fc.uint8Array({ maxLength: 12 }).map((rest) => Uint8Array.of(0x0a, ...rest));
  await fc.assert(
    fc.property(fc.oneof(almost, cut, headed), (bytes) => {
      const read = readFlat('pb.SetRequest', bytes, true);
      if (!read) return;
      const { key, value, $unknown } = fromBinary(SetRequestSchema, bytes);
      assert.deepEqual({ key: read.key, value: read.value, $unknown }, { key, value, $unknown: undefined });
    }),
    { numRuns: seedCount(5_000, 1_500) },
  );
});

test('a response has the same bytes as with the library', async () => {
  await fc.assert(
    fc.property(length, (valueBytes) => {
      const value = new Uint8Array(valueBytes).fill(7);
      const bytes = toBinary(GetResponseSchema, create(GetResponseSchema, { value }));
      assert.ok(writeFlat(value).equals(bytes));
    }),
  );
});
