import type { Random } from '#base';
import { crc64 } from '#server/simulation';

/** What DUMP of Redis 7.0 returns for small values of each type and encoding, without version and checksum. */
const bodies = [
  '000474657874',
  '00c13930',
  '00c30a405002616261e04201016162',
  '120102101000000003008161020101f178ec03ff',
  '0b140400000003000000010000000200000070110100',
  '020201620161',
  '10121200000004008161020101816202817802ff',
  '1114140000000400816102010181620283322e3504ff',
  '0501c3094041016161e03400016161000000000000f83f',
  '04010161c3094041016262e03400016262',
  '130110000000000000000100000000000000012c2c000000110002010001010181610200010201000100010101040100010101dfff02010181620202010601ff02020001010000020101670101010100000000000000010000000000000001010000000000000002010163a62989b0a20100000100000000000000010000000000000001',
].map((hex) => Buffer.from(hex, 'hex').toString('latin1'));

/** Lengths of 14, 32 and 64 bits, marks of encodings, and the end of a NaN and of an infinity. */
const damages = [
  ...['', '\0', '\x01', '\x7f', '\xc3', '\xfd', '\xff', '\x7f\xff', '\xf8\x7f', '\xf0\x7f'],
  ...['\x80\x7f\xff\xff\xff', '\x80\xff\xff\xff\xff', `\x81${'\xff'.repeat(8)}`, `\x81\0\x20${'\0'.repeat(6)}`],
];

function sealed(body: string): string {
  const bytes = Buffer.from(`${body}\x0a\0${'\0'.repeat(8)}`, 'latin1');
  bytes.writeBigUInt64LE(crc64(bytes.subarray(0, -8)), bytes.length - 8);
  return bytes.toString('latin1');
}

/** Valid values for RESTORE. */
export const payloads: readonly string[] = bodies.map(sealed);

/** A value for RESTORE with a change in one place, and a correct checksum. */
export function damagedPayload(random: Random): string {
  const body = bodies[random.below(bodies.length)]!;
  const at = random.below(body.length);
  const damage = damages[random.below(damages.length + 4)] ?? String.fromCharCode(random.below(256));
  return sealed(body.slice(0, at) + damage + body.slice(at + (random.below(2) === 0 ? 1 : damage.length)));
}
