/** The number of slots of a Redis Cluster. */
export const slotCount = 16_384;

const open = 0x7b;
const close = 0x7d;

/** CRC-16/XMODEM of each byte. */
const crcOf = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
  return crc;
});

/** Returns a key's hash slot. Hashes its first `{tag}`, or the whole key if the tag is empty or missing. */
export function slotOf(key: Uint8Array): number {
  const from = key.indexOf(open);
  const to = from === -1 ? -1 : key.indexOf(close, from + 1);
  const hasPart = to > from + 1;
  const end = hasPart ? to : key.length;
  let crc = 0;
  for (let at = hasPart ? from + 1 : 0; at < end; at++) crc = ((crc << 8) & 0xffff) ^ crcOf[(crc >> 8) ^ key[at]!]!;
  return crc % slotCount;
}
