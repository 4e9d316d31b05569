// Parses and formats numbers as Redis does. Parsing takes linear time.

const decimal = /^[+-]?(\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const hexadecimal = /^[+-]?0x([\da-f]+(?:\.[\da-f]*)?|\.[\da-f]+)(?:p([+-]?\d+))?$/i;
const infinite = /^[+-]?inf(?:inity)?$/i;

/** Size of the significand of a double, in bits. */
const significandBits = 53;
/** The smallest positive double is 2 to the power of this number. */
const minExponent = -1_074;
/** A double is less than 2 to the power of this number. */
const maxExponent = 1_024;
/** The number of hexadecimal digits needed to round a significand correctly. */
const significantDigits = 16;

/**
 * Parses a number like C's `strtod`, allowing overflow and underflow. Returns undefined for invalid text, never NaN.
 */
export function parseAnyDouble(text: string): number | undefined {
  if (decimal.test(text)) return Number(text);
  const sign = text.startsWith('-') ? -1 : 1;
  if (infinite.test(text)) return sign * Number.POSITIVE_INFINITY;
  const [, digits, power = '0'] = hexadecimal.exec(text) ?? [];
  return digits === undefined ? undefined : sign * fromHexadecimal(digits, Number(power));
}

/** Like `parseAnyDouble`, but returns undefined on overflow, or on underflow to 0. */
export function parseDouble(text: string): number | undefined {
  const value = parseAnyDouble(text);
  if (value === undefined || (value !== 0 && Number.isFinite(value))) return value;
  // The result is 0 or infinite. If the text has a nonzero digit, the cause is underflow or overflow.
  const [, digits = ''] = decimal.exec(text) ?? hexadecimal.exec(text) ?? [];
  return /[^0.]/.test(digits) ? undefined : value;
}

/** Returns the text that C's `strtod` would parse: everything between leading whitespace and the first NUL byte. */
export function numberPartOf(text: string): string {
  const end = text.indexOf('\0');
  const whole = end === -1 ? text : text.slice(0, end);
  const start = whole.search(/[^\t-\r ]/);
  return start === -1 ? whole : whole.slice(start);
}

/** Rounds `text` * 2^`power` to the nearest double, with ties to even. */
function fromHexadecimal(text: string, power: number): number {
  const [whole = '', fraction = ''] = text.split('.');
  const allDigits = whole + fraction;
  const first = allDigits.search(/[^0]/);
  if (first === -1) return 0;
  // Append a sticky bit, which is set if any discarded digit is nonzero.
  const leadingDigits = BigInt(`0x${allDigits.slice(first, first + significantDigits).padEnd(significantDigits, '0')}`);
  const digits = 2n * leadingDigits + (/[^0]/.test(allDigits.slice(first + significantDigits)) ? 1n : 0n);
  // The value is `digits` * 2^`exponent`. Each hexadecimal digit has four bits, and the sticky bit adds one.
  const exponent = power + 4 * (whole.length - first - significantDigits) - 1;
  const topExponent = exponent + digits.toString(2).length;
  if (topExponent > maxExponent) return Number.POSITIVE_INFINITY;
  if (topExponent < minExponent) return 0;
  // The exponent of the result's last bit (unit in the last place). Subnormal numbers keep fewer bits.
  const ulpExponent = Math.max(topExponent - significandBits, minExponent);
  const droppedBits = BigInt(ulpExponent - exponent);
  // Add just under half a unit, plus the last retained bit, so that a tie rounds up only from an odd number.
  const belowHalf = (1n << (droppedBits - 1n)) - 1n;
  const rounded = (digits + belowHalf + ((digits >> droppedBits) & 1n)) >> droppedBits;
  return scaleByPowerOfTwo(Number(rounded), ulpExponent);
}

/** Returns `value` * 2^`exponent`. The result must be exactly representable as a double. */
function scaleByPowerOfTwo(value: number, exponent: number): number {
  // `**` is not exact in all versions of V8. Use two factors, because a single one could overflow.
  const half = Math.trunc(Math.abs(exponent) / 2);
  const firstFactor = Number(1n << BigInt(half));
  const secondFactor = Number(1n << BigInt(Math.abs(exponent) - half));
  return exponent < 0 ? value / firstFactor / secondFactor : value * firstFactor * secondFactor;
}

/** Strips trailing zeros from the fraction, and the decimal point if no digits remain after it. */
export function withoutZeros(text: string): string {
  if (!text.includes('.')) return text;
  let end = text.length;
  while (text[end - 1] === '0') end--;
  return text.slice(0, text[end - 1] === '.' ? end - 1 : end);
}
