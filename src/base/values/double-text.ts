/** Integers up to this size are written with all their digits. */
const maxExactInteger = 2 ** 62;

/** Formats a number like Redis 7.2 and later, using the fewest digits that round-trip. */
export function formatDouble(value: number): string {
  if (Number.isSafeInteger(value)) return Object.is(value, -0) ? '-0' : String(value);
  if (Number.isNaN(value)) return 'nan';
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf';
  const magnitude = Math.abs(value);
  if (magnitude >= 0.001 && magnitude < 10_000) return String(value);
  if (Number.isInteger(value) && magnitude <= maxExactInteger) return String(BigInt(value));
  const scientific = value.toExponential();
  const [significand, power] = scientific.split('e') as [string, string];
  const digits = significand.replace('.', '');
  // The number is `digits` times 10 to this power. A minus sign in `digits` does not count as a digit.
  const scale = Number(power) + 1 - digits.length + (value < 0 ? 1 : 0);
  // Use plain notation for up to seven trailing zeros or six decimal places, and scientific notation beyond that.
  if (scale >= 0) return scale < 8 ? digits + '0'.repeat(scale) : scientific;
  return scale > -7 ? String(value) : scientific;
}

/** Counts the decimal digits of a non-negative safe integer. */
export function digitCount(value: number): number {
  let count = 1;
  for (let limit = 10; value >= limit; limit *= 10) count++;
  return count;
}

/** Writes a non-negative safe integer as `count` decimal digits, without creating a string. Returns their end. */
export function writeDigits(bytes: Uint8Array, at: number, count: number, value: number): number {
  // Only 32-bit integers divide quickly.
  if (count > 9) {
    const high = Math.floor(value / 1e9);
    return writeDigits(bytes, writeDigits(bytes, at, count - 9, high), 9, value - high * 1e9);
  }
  let rest = value | 0;
  for (let i = at + count - 1; i >= at; i--) {
    const tens = (rest / 10) | 0;
    bytes[i] = 0x30 + rest - 10 * tens;
    rest = tens;
  }
  return at + count;
}
