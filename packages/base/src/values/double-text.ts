/** Integers up to this size are written with all their digits. */
const maxExactInteger = 2 ** 62;

/** Formats a number like Redis 7.2 and later, using the fewest digits that round-trip. */
export function formatDouble(value: number): string {
  if (Number.isSafeInteger(value)) return Object.is(value, -0) ? '-0' : String(value);
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : value < 0 ? '-inf' : 'nan';
  const size = Math.abs(value);
  if (size >= 0.001 && size < 10_000) return String(value);
  if (Number.isInteger(value) && size <= maxExactInteger) return String(BigInt(value));
  const scientific = value.toExponential();
  const [significand, power] = scientific.split('e') as [string, string];
  const digits = significand.replace('.', '');
  // The number is `digits` times 10 to this power.
  const scale = Number(power) + 1 - digits.length + (value < 0 ? 1 : 0);
  if (scale >= 0) return scale < 8 ? digits + '0'.repeat(scale) : scientific;
  return scale > -7 ? String(value) : scientific;
}
