import { concatBytes, utf8 } from '@dcache/base';
import { counted, PayloadError, type PayloadReader } from './payload-reader.js';

/*
 * Redis packs small collections into one string. Each function returns the elements of such a string.
 */

/** The first byte after the last element. */
const endMarker = 0xff;

const decimal = (value: bigint | number): Uint8Array => utf8(String(value));

/** Since Redis 7.0: total:u32 | count:u16 | elements, each followed by its length | ff */
export function listpack(reader: PayloadReader): Uint8Array[] {
  reader.take(6);
  const elements: Uint8Array[] = [];
  for (let first = reader.u8(); first !== endMarker; first = reader.u8()) {
    const [element, bytes] = listpackElement(reader, first);
    elements.push(counted(element));
    // Skip the trailing length. A leading 0 means that it has one extra byte (see `sizeLength`).
    reader.take(sizeLength(bytes) - (reader.u8() === 0 ? 0 : 1));
  }
  return elements;
}

/**
 * Returns the byte count of an element's trailing length. Redis 7 uses one extra byte for the largest size in each
 * multi-byte range. Redis 8.8 and Valkey 9.1 do not.
 */
function sizeLength(size: number): number {
  return size < 2 ** 7 ? 1 : size < 2 ** 14 ? 2 : size < 2 ** 21 ? 3 : size < 2 ** 28 ? 4 : 5;
}

/** Encodes the length that follows each element, which lets a listpack be read backwards. */
function sizeBytes(size: number, hasShortSizes: boolean): Uint8Array {
  const count = sizeLength(size < 128 || hasShortSizes ? size : size + 1);
  return Uint8Array.from({ length: count }, (_, at) => {
    const part = Math.floor(size / 128 ** (count - 1 - at)) % 128;
    return at === 0 ? part : part | 128;
  });
}

/**
 * Creates a listpack of strings and integers, for Redis 7, or with `hasShortSizes` for later servers.
 * (docs/design/commands.md#copies-for-redis)
 */
export function packed(elements: readonly (Uint8Array | bigint)[], hasShortSizes = false): Uint8Array {
  const parts = elements.flatMap((element) => {
    const encoded = typeof element === 'bigint' ? packedInteger(element) : packedString(element);
    return [
      ...encoded,
      sizeBytes(
        encoded.reduce((sum, part) => sum + part.length, 0),
        hasShortSizes,
      ),
    ];
  });
  const head = new Uint8Array(6);
  const view = new DataView(head.buffer);
  view.setUint32(
    0,
    parts.reduce((sum, part) => sum + part.length, head.length + 1),
    true,
  );
  // A count of 65,535 tells Redis to count the elements itself.
  view.setUint16(4, Math.min(elements.length, 65_535), true);
  return concatBytes([head, ...parts, Uint8Array.of(endMarker)]);
}

function packedInteger(value: bigint): readonly Uint8Array[] {
  if (value >= 0n && value < 128n) return [Uint8Array.of(Number(value))];
  const bytes = new Uint8Array(9);
  bytes[0] = 0xf4;
  new DataView(bytes.buffer).setBigInt64(1, value, true);
  return [bytes];
}

function packedString(value: Uint8Array): readonly Uint8Array[] {
  const { length } = value;
  if (length < 64) return [Uint8Array.of(0x80 | length), value];
  if (length < 4_096) return [Uint8Array.of(0xe0 | (length >> 8), length & 0xff), value];
  const head = new Uint8Array(5);
  head[0] = 0xf0;
  new DataView(head.buffer).setUint32(1, length, true);
  return [head, value];
}

/** The element, and the bytes that it takes in the listpack. */
function listpackElement(reader: PayloadReader, first: number): readonly [Uint8Array, bytes: number] {
  if (first < 0x80) return [decimal(first), 1];
  if (first < 0xc0) return [reader.take(first & 0x3f), 1 + (first & 0x3f)];
  if (first < 0xe0) {
    const value = ((first & 0x1f) << 8) | reader.u8();
    return [decimal(value >= 4_096 ? value - 8_192 : value), 2];
  }
  if (first < 0xf0) {
    const length = ((first & 0x0f) << 8) | reader.u8();
    return [reader.take(length), 2 + length];
  }
  if (first === 0xf0) {
    const length = reader.unsigned(4);
    return [reader.take(length), 5 + length];
  }
  const size = [2, 3, 4, 8][first - 0xf1];
  if (size === undefined) throw new PayloadError(`unknown listpack encoding ${first}`);
  return [decimal(reader.integer(size)), 1 + size];
}

/** Until Redis 6.2: total:u32 | tail:u32 | count:u16 | elements, each after the length of the previous one | ff */
export function ziplist(reader: PayloadReader): Uint8Array[] {
  reader.take(10);
  const elements: Uint8Array[] = [];
  for (let first = reader.u8(); first !== endMarker; first = reader.u8()) {
    if (first === 0xfe) reader.take(4);
    elements.push(counted(ziplistElement(reader, reader.u8())));
  }
  return elements;
}

function ziplistElement(reader: PayloadReader, first: number): Uint8Array {
  if (first < 0x40) return reader.take(first);
  if (first < 0x80) return reader.take(((first & 0x3f) << 8) | reader.u8());
  if (first < 0xc0) return reader.take(reader.big(4));
  const size = new Map([
    [0xc0, 2],
    [0xd0, 4],
    [0xe0, 8],
    [0xf0, 3],
    [0xfe, 1],
  ]).get(first);
  if (size !== undefined) return decimal(reader.integer(size));
  if (first < 0xf1 || first > 0xfd) throw new PayloadError(`unknown ziplist encoding ${first}`);
  return decimal((first & 0x0f) - 1);
}

/** A set of integers: the size of each one:u32 | count:u32 | integers */
export function intset(reader: PayloadReader): Uint8Array[] {
  const size = reader.unsigned(4);
  if (size !== 2 && size !== 4 && size !== 8)
    throw new PayloadError(`intset elements must be 2, 4 or 8 bytes, got ${size}`);
  const elements: Uint8Array[] = [];
  for (let left = reader.unsigned(4); left > 0; left--) elements.push(counted(decimal(reader.integer(size))));
  return elements;
}

/** A hash until Redis 2.4: count:u8 | (length | field | length | unused:u8 | value | unused bytes)* | ff */
export function zipmap(reader: PayloadReader): Uint8Array[] {
  reader.u8();
  const lengthOf = (first: number): number => (first < 254 ? first : reader.unsigned(4));
  const elements: Uint8Array[] = [];
  for (let first = reader.u8(); first !== endMarker; first = reader.u8()) {
    const field = reader.take(lengthOf(first));
    const length = lengthOf(reader.u8());
    const unused = reader.u8();
    elements.push(counted(field), counted(reader.take(length)));
    reader.take(unused);
  }
  return elements;
}
