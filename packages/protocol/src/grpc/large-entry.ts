import { create, toBinary } from '@bufbuild/protobuf';
import { lendBuffer, maxEagerBytes, returnBuffer } from '@dcache/base';
import { EntrySchema, type GetResponse, GetResponseSchema } from '../gen/dcache/v1/cache_pb.js';

/** The tag of field 1 in both messages. */
const firstField = 0x0a;

/**
 * Encodes a `GetResponse`. The library encodes a nested message separately, so it would copy a large value twice into
 * new memory. A lent value is returned, and the result is lent.
 */
export function encodeGetResponse(response: GetResponse): Buffer {
  const { entry } = response;
  if (!entry || entry.value.length <= maxEagerBytes || entry.$unknown || response.$unknown) {
    const bytes = toBinary(GetResponseSchema, response);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }
  const { value, revision, ttlMs } = entry;
  const rest = toBinary(EntrySchema, create(EntrySchema, { revision, ttlMs }));
  const valueLength = varint(value.length);
  const entryLength = varint(1 + valueLength.length + value.length + rest.length);
  const head = Uint8Array.from([firstField, ...entryLength, firstField, ...valueLength]);
  const bytes = lendBuffer(head.length + value.length + rest.length);
  bytes.set(head);
  bytes.set(value, head.length);
  bytes.set(rest, head.length + value.length);
  returnBuffer(value);
  return bytes;
}

function varint(value: number): readonly number[] {
  const bytes: number[] = [];
  let left = value;
  for (; left > 0x7f; left >>>= 7) bytes.push((left & 0x7f) | 0x80);
  return [...bytes, left];
}
