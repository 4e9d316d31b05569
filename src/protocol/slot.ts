/** The number of hash slots in a Redis Cluster. */
export const slotCount = 16_384;

const openBrace = 0x7b;
const closeBrace = 0x7d;

/** CRC-16/XMODEM of each byte. */
const crcTable = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
  return crc;
});

/** Returns a key's hash slot. Hashes its first `{tag}`, or the whole key if the tag is empty or missing. */
export function slotOf(key: Uint8Array): number {
  const from = key.indexOf(openBrace);
  const to = from === -1 ? -1 : key.indexOf(closeBrace, from + 1);
  const hasTag = to > from + 1;
  const end = hasTag ? to : key.length;
  let crc = 0;
  for (let at = hasTag ? from + 1 : 0; at < end; at++) crc = ((crc << 8) & 0xffff) ^ crcTable[(crc >> 8) ^ key[at]!]!;
  return crc % slotCount;
}
