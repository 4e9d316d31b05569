/** Encodes the primitives of Redis's RDB and DUMP formats. */

import { concatBytes } from '#base';
import { checksumBytes, writeChecksum } from './crc64.ts';

/** The default format version of a DUMP payload. Redis 5 and later can read it. */
const version = 9;

/**
 * Encodes an RDB length, which is also used for plain numbers. The first byte selects the width: 6 bits (`00xxxxxx`),
 * 14 bits (`01xxxxxx`), 32 bits (0x80) or 64 bits (0x81).
 */
export function lengthBytes(length: number | bigint): Uint8Array {
  if (length < 64) return Uint8Array.of(Number(length));
  if (length < 16_384) return Uint8Array.of(0x40 | (Number(length) >> 8), Number(length) & 0xff);
  const isWide = length >= 2 ** 32;
  const bytes = new Uint8Array(isWide ? 9 : 5);
  const view = new DataView(bytes.buffer);
  bytes[0] = isWide ? 0x81 : 0x80;
  if (isWide) view.setBigUint64(1, BigInt(length));
  else view.setUint32(1, Number(length));
  return bytes;
}

/** Encodes a little-endian 64-bit float. */
export function doubleBytes(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, value, true);
  return bytes;
}

/** Encodes a timestamp in milliseconds as a little-endian 64-bit integer. */
export function timeBytes(timeMs: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(timeMs), true);
  return bytes;
}

/** Encodes a length-prefixed string. */
export const stringParts = (value: Uint8Array): readonly Uint8Array[] => [lengthBytes(value.length), value];

/** Completes a DUMP payload by appending the format version and checksum. */
export function sealed(parts: readonly Uint8Array[], formatVersion: number = version): Uint8Array {
  const footer = new Uint8Array(2 + checksumBytes);
  footer[0] = formatVersion;
  const payload = concatBytes([...parts, footer]);
  writeChecksum(payload);
  return payload;
}
