import { fromUtf8, lendBuffer, maxEagerBytes, returnBuffer } from '#base';

/*
 * A fast codec for messages with a key, a value, or both (`string` or `bytes` fields 1 and 2). The protobuf library
 * would take longer than the rest of a small call. Reads only the usual encoding: each field once, in order, with a
 * short length. The library decodes everything else and decides what is invalid.
 */

const field1Tag = 0x0a;
const field2Tag = 0x12;
const noBytes = new Uint8Array(0);

/** A request that keeps its key as bytes and decodes it only when `key` is accessed. */
export class FlatRequest<Name extends string> {
  readonly $typeName: Name;
  readonly keyBytes: Uint8Array;
  readonly value: Uint8Array;

  constructor(typeName: Name, keyBytes: Uint8Array, value: Uint8Array) {
    this.$typeName = typeName;
    this.keyBytes = keyBytes;
    this.value = value;
  }

  get key(): string {
    return fromUtf8(this.keyBytes);
  }
}

/**
 * Decodes a request into views of `bytes`. Returns undefined if the protobuf library must decode it instead. `hasValue`
 * says whether the message type has a value field after its key.
 */
export function readFlat<Name extends string>(
  typeName: Name,
  bytes: Uint8Array,
  hasValue: boolean,
): FlatRequest<Name> | undefined {
  if (bytes[0] !== field1Tag) return undefined;
  const keyLength = lengthAt(bytes, 1);
  if (keyLength === -1) return undefined;
  const keyStart = 1 + varintSize(keyLength);
  const keyEnd = keyStart + keyLength;
  if (keyEnd > bytes.length) return undefined;
  // ASCII is valid UTF-8. Other bytes are left to the library.
  for (let i = keyStart; i < keyEnd; i++) if (bytes[i]! > 0x7f) return undefined;
  const key = new Uint8Array(bytes.buffer, bytes.byteOffset + keyStart, keyLength);
  if (keyEnd === bytes.length) return new FlatRequest(typeName, key, noBytes);
  if (!hasValue || bytes[keyEnd] !== field2Tag) return undefined;
  const valueLength = lengthAt(bytes, keyEnd + 1);
  const valueStart = keyEnd + 1 + varintSize(valueLength);
  if (valueLength === -1 || valueStart + valueLength !== bytes.length) return undefined;
  return new FlatRequest(typeName, key, new Uint8Array(bytes.buffer, bytes.byteOffset + valueStart, valueLength));
}

/**
 * Encodes a message with `value` as its only field. If `value` came from the buffer pool, it is released, so the caller
 * must not use it afterwards. A large result comes from that pool.
 */
export function writeFlat(value: Uint8Array): Buffer {
  const { length } = value;
  if (length === 0) return Buffer.alloc(0);
  const start = 1 + varintSize(length);
  const bytes = length > maxEagerBytes ? lendBuffer(start + length) : Buffer.allocUnsafe(start + length);
  bytes[0] = field1Tag;
  let at = 1;
  let remainingBits = length;
  while (remainingBits >= 0x80) {
    bytes[at++] = (remainingBits & 0x7f) | 0x80;
    remainingBits >>>= 7;
  }
  bytes[at] = remainingBits;
  bytes.set(value, start);
  returnBuffer(value);
  return bytes;
}

/** Reads a minimally encoded varint below 2^28. Returns -1 for anything else. */
function lengthAt(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let shift = 0; shift <= 21; shift += 7) {
    const byte = bytes[at++];
    if (byte === undefined) return -1;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return byte === 0 && shift > 0 ? -1 : value;
  }
  return -1;
}

function varintSize(length: number): number {
  if (length < 0x80) return 1;
  if (length < 0x4000) return 2;
  if (length < 0x20_0000) return 3;
  return length < 0x1000_0000 ? 4 : 5;
}
