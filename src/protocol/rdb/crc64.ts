/*
 * The checksum at the end of a dumped value: CRC-64 with the Jones polynomial, reflected and without inversion. It is
 * computed in two 32-bit halves, because JavaScript numbers have no 64-bit operators.
 */

/** 0xad93d23594c935a9 with its bits in reverse order. */
const polynomial = 0x95ac9329ac4bc9b5n;

/** The size of the checksum, which is stored in little-endian order. */
export const checksumBytes = 8;

/**
 * Four tables of 256 checksums, each as its low and high half. Table `n` is for a byte that `n` more bytes follow, so
 * that four bytes can be processed at once (slicing-by-4: Kounavis and Berry, ISCC 2005).
 */
const tables = new Int32Array(4 * 256 * 2);
for (let byte = 0; byte < 256; byte++) {
  let sum = BigInt(byte);
  for (let table = 0; table < 4; table++) {
    for (let bit = 0; bit < 8; bit++) sum = (sum & 1n) === 0n ? sum >> 1n : (sum >> 1n) ^ polynomial;
    tables.set([Number(sum & 0xffff_ffffn), Number(sum >> 32n)], 2 * (256 * table + byte));
  }
}

/** The result of `compute`. A bigint would cost more than the checksum of a small value. */
const result = new DataView(new ArrayBuffer(checksumBytes));

/** Computes the checksum. To continue an earlier checksum, pass it as `previousChecksum`. */
export function crc64(bytes: Uint8Array, previousChecksum = 0n): bigint {
  compute(bytes, bytes.length, Number(previousChecksum & 0xffff_ffffn), Number(previousChecksum >> 32n));
  return result.getBigUint64(0, /* littleEndian */ true);
}

/** Overwrites the last `checksumBytes` with the checksum of the bytes before them. */
export function writeChecksum(bytes: Uint8Array): void {
  const end = bytes.length - checksumBytes;
  compute(bytes, end, 0, 0);
  for (let at = 0; at < checksumBytes; at++) bytes[end + at] = result.getUint8(at);
}

/** Whether the last `checksumBytes` are the checksum of the bytes before them. */
export function hasValidChecksum(bytes: Uint8Array): boolean {
  const end = bytes.length - checksumBytes;
  compute(bytes, end, 0, 0);
  for (let at = 0; at < checksumBytes; at++) if (bytes[end + at] !== result.getUint8(at)) return false;
  return true;
}

/** Continues the checksum with these halves over the bytes before `end`, and stores it in `result`. */
function compute(bytes: Uint8Array, end: number, low: number, high: number): void {
  low |= 0;
  high |= 0;
  let next = 0;
  for (; next + 4 <= end; next += 4) {
    const a = 2 * (768 + ((low ^ bytes[next]!) & 0xff));
    const b = 2 * (512 + (((low >>> 8) ^ bytes[next + 1]!) & 0xff));
    const c = 2 * (256 + (((low >>> 16) ^ bytes[next + 2]!) & 0xff));
    const d = 2 * ((low >>> 24) ^ bytes[next + 3]!);
    low = high ^ tables[a]! ^ tables[b]! ^ tables[c]! ^ tables[d]!;
    high = tables[a + 1]! ^ tables[b + 1]! ^ tables[c + 1]! ^ tables[d + 1]!;
  }
  for (; next < end; next++) {
    const at = 2 * ((low ^ bytes[next]!) & 0xff);
    low = ((low >>> 8) | (high << 24)) ^ tables[at]!;
    high = (high >>> 8) ^ tables[at + 1]!;
  }
  result.setInt32(0, low, /* littleEndian */ true);
  result.setInt32(4, high, /* littleEndian */ true);
}
