import { concatBytes, utf8 } from '#base';
import { chargeElement, PayloadError, type PayloadReader } from './payload-reader.ts';

/*
 * Redis's compact encodings, which store a small collection in a single string. All four can be decoded, with integers
 * returned as decimal text. Only listpacks can be encoded.
 *
 * A backlen is the size stored after each listpack element, so that the list can be traversed backwards.
 */

/** The first byte after the last element. */
const endMarker = 0xff;

const listpackHeaderBytes = 6;
const ziplistHeaderBytes = 10;

/** The size in bytes of a ziplist integer, by its encoding byte. */
const ziplistIntegerSizes = new Map([
  [0xc0, 2],
  [0xd0, 4],
  [0xe0, 8],
  [0xf0, 3],
  [0xfe, 1],
]);

const toDecimal = (value: bigint | number): Uint8Array => utf8(String(value));

/** Decodes a listpack (Redis 7.0 and later): `total:u32 | count:u16 | (element | backlen)* | 0xff`. */
export function decodeListpack(reader: PayloadReader): Uint8Array[] {
  reader.take(listpackHeaderBytes);
  const elements: Uint8Array[] = [];
  for (let firstByte = reader.u8(); firstByte !== endMarker; firstByte = reader.u8()) {
    const [element, bytes] = readListpackElement(reader, firstByte);
    elements.push(chargeElement(element));
    // Skip the backlen. A leading 0 means that it has one extra byte (see `backlenSize`).
    const isPadded = reader.u8() === 0;
    reader.take(backlenSize(bytes) - (isPadded ? 0 : 1));
  }
  return elements;
}

/**
 * Returns the minimum size of the backlen for an element of `size` bytes. Redis 7 uses one extra byte for the largest
 * size in each multi-byte range. Redis 8.8 and Valkey 9.1 do not.
 */
function backlenSize(size: number): number {
  if (size < 2 ** 7) return 1;
  if (size < 2 ** 14) return 2;
  if (size < 2 ** 21) return 3;
  return size < 2 ** 28 ? 4 : 5;
}

/** Encodes a backlen in groups of seven bits, most significant first. All bytes but the first have the top bit set. */
function encodeBacklen(size: number, hasShortBacklen: boolean): Uint8Array {
  // Adding 1 moves the largest size of each range into the next range, which gives Redis 7's extra byte.
  const count = backlenSize(size < 128 || hasShortBacklen ? size : size + 1);
  return Uint8Array.from({ length: count }, (_, at) => {
    const part = Math.floor(size / 128 ** (count - 1 - at)) % 128;
    return at === 0 ? part : part | 128;
  });
}

/**
 * Encodes strings and integers as a listpack for Redis 7, or for newer servers if `hasShortBacklen` is set
 * (docs/design/commands.md#copies-for-redis).
 */
export function encodeListpack(elements: readonly (Uint8Array | bigint)[], hasShortBacklen = false): Uint8Array {
  const parts = elements.flatMap((element) => {
    const encoded = typeof element === 'bigint' ? encodeInteger(element) : encodeString(element);
    const size = encoded.reduce((sum, part) => sum + part.length, 0);
    return [...encoded, encodeBacklen(size, hasShortBacklen)];
  });
  const header = new Uint8Array(listpackHeaderBytes);
  const view = new DataView(header.buffer);
  const totalBytes = parts.reduce((sum, part) => sum + part.length, header.length + 1);
  view.setUint32(0, totalBytes, true);
  // A count of 65,535 tells Redis to count the elements itself.
  view.setUint16(4, Math.min(elements.length, 65_535), true);
  return concatBytes([header, ...parts, Uint8Array.of(endMarker)]);
}

/** Encodes a listpack integer in the 7-bit or 64-bit form. `readListpackElement` lists the forms. */
function encodeInteger(value: bigint): readonly Uint8Array[] {
  if (value >= 0n && value < 128n) return [Uint8Array.of(Number(value))];
  const bytes = new Uint8Array(9);
  bytes[0] = 0xf4;
  new DataView(bytes.buffer).setBigInt64(1, value, true);
  return [bytes];
}

/** Encodes a listpack string as its length prefix and its bytes. */
function encodeString(value: Uint8Array): readonly Uint8Array[] {
  const { length } = value;
  if (length < 64) return [Uint8Array.of(0x80 | length), value];
  if (length < 4_096) return [Uint8Array.of(0xe0 | (length >> 8), length & 0xff), value];
  const header = new Uint8Array(5);
  header[0] = 0xf0;
  new DataView(header.buffer).setUint32(1, length, true);
  return [header, value];
}

/**
 * Reads the element that starts with `firstByte`. Also returns its encoded size, excluding the backlen.
 *
 *   0xxxxxxx   7-bit unsigned integer
 *   10xxxxxx   string with a 6-bit length
 *   110xxxxx   13-bit signed integer
 *   1110xxxx   string with a 12-bit length
 *   0xf0       string with a 32-bit length
 *   0xf1-0xf4  signed integer of 2, 3, 4 or 8 bytes
 */
function readListpackElement(reader: PayloadReader, firstByte: number): readonly [Uint8Array, bytes: number] {
  if (firstByte < 0x80) return [toDecimal(firstByte), 1];
  if (firstByte < 0xc0) return [reader.take(firstByte & 0x3f), 1 + (firstByte & 0x3f)];
  if (firstByte < 0xe0) {
    const value = ((firstByte & 0x1f) << 8) | reader.u8();
    return [toDecimal(value >= 4_096 ? value - 8_192 : value), 2];
  }
  if (firstByte < 0xf0) {
    const length = ((firstByte & 0x0f) << 8) | reader.u8();
    return [reader.take(length), 2 + length];
  }
  if (firstByte === 0xf0) {
    const length = reader.unsigned(4);
    return [reader.take(length), 5 + length];
  }
  const size = [2, 3, 4, 8][firstByte - 0xf1];
  if (size === undefined) throw new PayloadError(`unknown listpack encoding ${firstByte}`);
  return [toDecimal(reader.integer(size)), 1 + size];
}

/** Decodes a ziplist (up to Redis 6.2): `total:u32 | tail:u32 | count:u16 | (prevlen | element)* | 0xff`. */
export function decodeZiplist(reader: PayloadReader): Uint8Array[] {
  reader.take(ziplistHeaderBytes);
  const elements: Uint8Array[] = [];
  for (let firstByte = reader.u8(); firstByte !== endMarker; firstByte = reader.u8()) {
    // Skip the previous element's length: either one byte, or 0xfe followed by four bytes.
    if (firstByte === 0xfe) reader.take(4);
    const encoding = reader.u8();
    elements.push(chargeElement(readZiplistElement(reader, encoding)));
  }
  return elements;
}

/**
 * Reads the element that starts with `firstByte`. Below 0xc0, it is a string with a length of 6, 14 or 32 bits. The
 * bytes 0xf1 to 0xfd stand for the integers 0 to 12. The other valid bytes give the size of an integer that follows.
 */
function readZiplistElement(reader: PayloadReader, firstByte: number): Uint8Array {
  if (firstByte < 0x40) return reader.take(firstByte);
  if (firstByte < 0x80) return reader.take(((firstByte & 0x3f) << 8) | reader.u8());
  if (firstByte < 0xc0) return reader.take(reader.big(4));
  const size = ziplistIntegerSizes.get(firstByte);
  if (size !== undefined) return toDecimal(reader.integer(size));
  if (firstByte < 0xf1 || firstByte > 0xfd) throw new PayloadError(`unknown ziplist encoding ${firstByte}`);
  return toDecimal((firstByte & 0x0f) - 1);
}

/** Decodes an intset: `bytes per integer:u32 | count:u32 | integer*`. */
export function decodeIntset(reader: PayloadReader): Uint8Array[] {
  const size = reader.unsigned(4);
  if (size !== 2 && size !== 4 && size !== 8)
    throw new PayloadError(`intset elements must be 2, 4 or 8 bytes, got ${size}`);
  const elements: Uint8Array[] = [];
  for (let remaining = reader.unsigned(4); remaining > 0; remaining--)
    elements.push(chargeElement(toDecimal(reader.integer(size))));
  return elements;
}

/**
 * Decodes a zipmap, the hash encoding up to Redis 2.4:
 * `count:u8 | (length | field | length | unused:u8 | value | unused bytes)* | 0xff`.
 */
export function decodeZipmap(reader: PayloadReader): Uint8Array[] {
  reader.u8();
  const readLength = (firstByte: number): number => (firstByte < 254 ? firstByte : reader.unsigned(4));
  const elements: Uint8Array[] = [];
  for (let firstByte = reader.u8(); firstByte !== endMarker; firstByte = reader.u8()) {
    const field = reader.take(readLength(firstByte));
    const length = readLength(reader.u8());
    const paddingBytes = reader.u8();
    elements.push(chargeElement(field), chargeElement(reader.take(length)));
    reader.take(paddingBytes);
  }
  return elements;
}
