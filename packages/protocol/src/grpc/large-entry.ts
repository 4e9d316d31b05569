import { create, toBinary } from '@bufbuild/protobuf';
import { EntrySchema, type GetResponse, GetResponseSchema } from '../gen/dcache/v1/cache_pb.js';

/** Larger values are copied only once here. For smaller ones, the library is as fast. */
const largeBytes = 16_384;
/** The tag of field 1 in both messages. */
const firstField = 0x0a;

/**
 * Encodes a `GetResponse`. The library encodes a nested message separately, so it would copy a large value twice into
 * new memory.
 */
export function encodeGetResponse(response: GetResponse): Buffer {
  const { entry } = response;
  if (!entry || entry.value.length < largeBytes || entry.$unknown || response.$unknown) {
    const bytes = toBinary(GetResponseSchema, response);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }
  const { value, revision, ttlMs } = entry;
  const rest = toBinary(EntrySchema, create(EntrySchema, { revision, ttlMs }));
  const valueLength = varint(value.length);
  const entryLength = varint(1 + valueLength.length + value.length + rest.length);
  const head = Uint8Array.from([firstField, ...entryLength, firstField, ...valueLength]);
  return Buffer.concat([head, value, rest]);
}

function varint(value: number): readonly number[] {
  const bytes: number[] = [];
  let left = value;
  for (; left > 0x7f; left >>>= 7) bytes.push((left & 0x7f) | 0x80);
  return [...bytes, left];
}
