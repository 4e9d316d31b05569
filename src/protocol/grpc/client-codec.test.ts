import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, type DescMessage, fromBinary, toBinary } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { ConditionType, noTtl } from '../command.ts';
import {
  GetRequestSchema,
  GetResponseSchema,
  IncrementRequestSchema,
  SetRequestSchema,
  SetResponseSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import { cacheServiceV1 } from './cache.ts';
import { decodeGetResponse, decodeSetResponse, encodeGetRequest, encodeSetRequest } from './client-codec.ts';
import { v1GetRequest, v1IncrementRequest, v1SetRequest } from './requests.ts';

const bytes = fc
  .constantFrom(0, 1, 127, 128, 16_383, 16_384, 70_000)
  .map((length) => Buffer.alloc(length, length % 251));
const number = fc.constantFrom(0, 1, 127, 128, 2 ** 31, 2 ** 32, Number.MAX_SAFE_INTEGER);
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });

test('requests have the same bytes as with the protobuf library', async () => {
  const level = fc.constantFrom(undefined, 'local', 'lease', 'linearizable' as const);
  const condition = optional(fc.record({ type: fc.constantFrom(...Object.values(ConditionType)), revision: number }));
  const write = fc.record({ key: bytes, value: bytes, ttlMs: fc.oneof(number, fc.constant(noTtl)), condition });
  const stamp = optional(
    fc.record({ session: number, sequence: number, lowestUnanswered: number, after: optional(number) }),
  );
  await fc.assert(
    fc.property(write, stamp, level, (init, session, consistency) => {
      const get = v1GetRequest(init.key, consistency);
      assert.ok(encodeGetRequest(get)!.equals(toBinary(GetRequestSchema, get)));
      const set = v1SetRequest(init, session);
      assert.ok(encodeSetRequest(set)!.equals(toBinary(SetRequestSchema, set)));
      for (const amount of session ? [0n, 1n, -64n, 64n, 2n ** 52n, -(2n ** 63n)] : []) {
        const increment = v1IncrementRequest(init.key, amount, init.ttlMs, session!);
        assert.ok(
          cacheServiceV1.increment.requestSerialize(increment).equals(toBinary(IncrementRequestSchema, increment)),
        );
      }
    }),
    { numRuns: 300 },
  );
});

test('a number above 2^53 is encoded exactly, by the library', () => {
  const request = create(SetRequestSchema, { key: Buffer.from('k'), ttlMs: 2n ** 63n + 1n });
  assert.equal(fromBinary(SetRequestSchema, cacheServiceV1.set.requestSerialize(request)).ttlMs, request.ttlMs);
});

test('usual responses are decoded without the library, and damaged ones never differently', async () => {
  const entry = optional(fc.record({ value: bytes, revision: number.map(BigInt), ttlMs: number.map(BigInt) }));
  const damage = fc.array(fc.tuple(fc.integer({ min: -24, max: 12 }), fc.nat(255)), { maxLength: 2 });
  await fc.assert(
    fc.property(entry, damage, (found, changes) => {
      const check = (
        schema: DescMessage,
        init: Record<string, unknown>,
        decode: (bytes: Buffer) => object | undefined,
      ): void => {
        const encoded = Buffer.from(toBinary(schema, create(schema, init)));
        for (const [at, byte] of changes) encoded[at < 0 ? encoded.length + at : at] = byte;
        const decoded = decode(encoded);
        if (!decoded) return assert.notEqual(changes.length, 0);
        assert.equal(
          Buffer.compare(toBinary(schema, decoded as never), toBinary(schema, fromBinary(schema, encoded))),
          0,
        );
      };
      check(GetResponseSchema, found ? { entry: found } : {}, decodeGetResponse);
      check(SetResponseSchema, { revision: found?.revision ?? 0n }, decodeSetResponse);
    }),
    { numRuns: 2_000 },
  );
});
