/* Scans RESP bulk strings (`$<length>\r\n<data>\r\n`) in place, for fast paths that bypass the request parser. */

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const digitZero = 0x30;
const digitOne = 0x31;
const digitNine = 0x39;
const lowercaseOffset = 0x20;

/**
 * Whether `bytes` contains `prefix` at offset `at`. The range of `prefix` from `nameAt` to `nameEnd` is an uppercase
 * command name, which is matched case-insensitively. At least one more byte must follow the prefix.
 */
export function beginsWith(
  bytes: Uint8Array,
  at: number,
  prefix: Uint8Array,
  nameAt: number,
  nameEnd: number,
): boolean {
  if (at + prefix.length + 1 > bytes.length) return false;
  for (let i = 0; i < prefix.length; i++) {
    const byte = bytes[at + i]!;
    if (byte !== prefix[i] && !(i >= nameAt && i < nameEnd && byte === prefix[i]! + lowercaseOffset)) return false;
  }
  return true;
}

/**
 * Returns the data offset of the bulk string whose length starts at `from`. Returns -1 if the length has more than
 * `maxDigits` digits or a leading zero, so that the request parser handles the command instead.
 */
export function bulkStart(bytes: Uint8Array, from: number, maxDigits: number): number {
  if (!(bytes[from]! >= digitOne && bytes[from]! <= digitNine)) return -1;
  for (let at = from; at <= from + maxDigits; at++) {
    const byte = bytes[at]!;
    if (byte === carriageReturn) return bytes[at + 1] === lineFeed ? at + 2 : -1;
    if (!(byte >= digitZero && byte <= digitNine)) return -1;
  }
  return -1;
}

/** Returns a bulk string's end offset, or -1 if it is incomplete. `start` must come from `bulkStart` for `from`. */
export function bulkEnd(bytes: Uint8Array, from: number, start: number): number {
  let length = 0;
  for (let at = from; bytes[at] !== carriageReturn; at++) length = length * 10 + bytes[at]! - digitZero;
  const end = start + length;
  return bytes[end] === carriageReturn && bytes[end + 1] === lineFeed ? end : -1;
}
