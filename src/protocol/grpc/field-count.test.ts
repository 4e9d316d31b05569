import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SetManyRequestSchema } from '../gen/dcache/v1/cache_pb.ts';
import { maxManyKeys } from '../limits.ts';
import { cacheServiceV1 } from './cache.ts';
import { maxFields } from './field-count.ts';

const { setMany } = cacheServiceV1;

test('a request with too many fields is refused before it is decoded, wherever they are', () => {
  const many = (hex: string): string => hex.repeat(maxFields + 1);
  for (const hex of [many('0a00'), many('7800'), `0a828004${many('7800')}`, `7b${many('7800')}7c`])
    assert.throws(() => setMany.requestDeserialize(Buffer.from(hex, 'hex')), /more than 32768 fields/);
  assert.throws(() => setMany.requestDeserialize(Buffer.from(`08828004${many('7800')}`, 'hex')), /wire type 0/);
});

test('the request with the most fields is decoded', () => {
  const condition = { case: 'ifRevision', value: 1n } as const;
  const set = { key: Buffer.alloc(50), value: Buffer.alloc(50), ttlMs: 1n, noTtl: true, condition };
  const request = create(SetManyRequestSchema, { sets: Array(maxManyKeys).fill(set), session: { session: 1n } });
  assert.equal(setMany.requestDeserialize(setMany.requestSerialize(request)).sets.length, maxManyKeys);
});
