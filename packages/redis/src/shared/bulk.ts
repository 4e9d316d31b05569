const carriageReturn = 0x0d;
const lineFeed = 0x0a;

/**
 * Whether `bytes` contains `prefix` at offset `at`. The range of `prefix` from `nameAt` to `nameEnd` is an uppercase
 * command name, which is matched case-insensitively.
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
    if (byte !== prefix[i] && !(i >= nameAt && i < nameEnd && byte === prefix[i]! + 0x20)) return false;
  }
  return true;
}

/**
 * Returns the data offset of the bulk string whose length starts at `from`. Returns -1 if the length has more than
 * `maxDigits` digits or a leading zero, leaving it to the general path.
 */
export function bulkStart(bytes: Uint8Array, from: number, maxDigits: number): number {
  if (!(bytes[from]! >= 0x31 && bytes[from]! <= 0x39)) return -1;
  for (let at = from; at <= from + maxDigits; at++) {
    const byte = bytes[at]!;
    if (byte === carriageReturn) return bytes[at + 1] === lineFeed ? at + 2 : -1;
    if (!(byte >= 0x30 && byte <= 0x39)) return -1;
  }
  return -1;
}

/** Returns a bulk string's end offset, or -1 if it is incomplete. `start` must come from `bulkStart` for `from`. */
export function bulkEnd(bytes: Uint8Array, from: number, start: number): number {
  let length = 0;
  for (let at = from; bytes[at] !== carriageReturn; at++) length = length * 10 + bytes[at]! - 0x30;
  const end = start + length;
  return bytes[end] === carriageReturn && bytes[end + 1] === lineFeed ? end : -1;
}
