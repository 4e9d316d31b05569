/*
 * The checksum at the end of a dumped value: CRC-64 with the Jones polynomial, reflected and without inversion. It is
 * computed in two 32-bit halves, because JavaScript numbers have no 64-bit operators.
 */

/** 0xad93d23594c935a9 with its bits in reverse order. */
const polynomial = 0x95ac9329ac4bc9b5n;

const highTable = new Uint32Array(256);
const lowTable = new Uint32Array(256);
for (let byte = 0; byte < 256; byte++) {
  let sum = BigInt(byte);
  for (let bit = 0; bit < 8; bit++) sum = (sum & 1n) === 0n ? sum >> 1n : (sum >> 1n) ^ polynomial;
  highTable[byte] = Number(sum >> 32n);
  lowTable[byte] = Number(sum & 0xffff_ffffn);
}

/** Computes the checksum. To continue an earlier checksum, pass it as `previousChecksum`. */
export function crc64(bytes: Uint8Array, previousChecksum = 0n): bigint {
  let high = Number(previousChecksum >> 32n) | 0;
  let low = Number(previousChecksum & 0xffff_ffffn) | 0;
  for (let next = 0; next < bytes.length; next++) {
    const at = (low ^ bytes[next]!) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ lowTable[at]!;
    high = (high >>> 8) ^ highTable[at]!;
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}
