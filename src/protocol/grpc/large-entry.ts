/** Encoders for read responses that copy large values less often than the protobuf library does. */

import { create, toBinary } from '@bufbuild/protobuf';
import { lendBuffer, maxEagerBytes, returnBuffer } from '#base';
import {
  type BatchResponse,
  BatchResponseSchema,
  BatchResultSchema,
  EntrySchema,
  type GetResponse,
  GetResponseSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import { smallBytes } from '../limits.ts';
import { asBuffer } from './method.ts';

/** The tags of length-delimited fields 1 and 2. */
const field1Tag = 0x0a;
const field2Tag = 0x12;

/**
 * Encodes a `GetResponse`. The library encodes nested messages separately, so it would copy a large value twice. For a
 * large value, the result comes from the buffer pool. If the value itself came from that pool, it is released, so the
 * caller must not use it afterwards.
 */
export function encodeGetResponse(response: GetResponse): Buffer {
  const { entry } = response;
  if (!entry || entry.value.length <= maxEagerBytes || entry.$unknown || response.$unknown)
    return asBuffer(toBinary(GetResponseSchema, response));
  const bytes = joinParts(encodeGetParts(response));
  returnBuffer(entry.value);
  return bytes;
}

/**
 * Encodes a `BatchResponse`, copying each large value only once. The result may come from the buffer pool. The values
 * are not returned to the pool, because the server keeps them for retries.
 */
export function encodeBatchResponse(batch: BatchResponse): Buffer {
  const getsByResult = batch.results.map(({ response }) => {
    if (response.case === 'getMany') return response.value.results;
    return response.case === 'get' ? [response.value] : [];
  });
  const hasLargeValue = (gets: GetResponse[]) => gets.some(({ entry }) => entry && entry.value.length > smallBytes);
  if (!getsByResult.some(hasLargeValue)) return asBuffer(toBinary(BatchResponseSchema, batch));
  // Field 1 holds the results of a batch and of a `GetMany`. In a `BatchResult`, `get` is field 1 and `getMany` is 2.
  const parts = batch.results.flatMap((result, at) => {
    if (!hasLargeValue(getsByResult[at]!)) return encodeField(field1Tag, [toBinary(BatchResultSchema, result)]);
    const getParts = getsByResult[at]!.flatMap((get) => encodeField(field1Tag, encodeGetParts(get)));
    return encodeField(field1Tag, result.response.case === 'get' ? getParts : encodeField(field2Tag, getParts));
  });
  return joinParts(parts);
}

/** Encodes a `GetResponse` as a list of parts, one of which is the uncopied value. */
function encodeGetParts({ entry }: GetResponse): Uint8Array[] {
  if (!entry) return [];
  const otherFields = toBinary(EntrySchema, create(EntrySchema, { revision: entry.revision, ttlMs: entry.ttlMs }));
  return encodeField(field1Tag, [...encodeField(field1Tag, [entry.value]), otherFields]);
}

/** Prepends a field's tag and length to its content. */
function encodeField(tag: number, parts: readonly Uint8Array[]): Uint8Array[] {
  return [Uint8Array.of(tag, ...encodeVarint(lengthOf(parts))), ...parts];
}

function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, part) => sum + part.length, 0);
}

function joinParts(parts: readonly Uint8Array[]): Buffer {
  const bytes = lendBuffer(lengthOf(parts));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

function encodeVarint(value: number): readonly number[] {
  const bytes: number[] = [];
  let remainingBits = value;
  for (; remainingBits > 0x7f; remainingBits >>>= 7) bytes.push((remainingBits & 0x7f) | 0x80);
  return [...bytes, remainingBits];
}
