import { RespError, withoutZeros } from '#protocol/commands';
import { textOf } from './arguments.ts';

/** Number of digits after the decimal point in a sum. */
const maxFractionDigits = 17;
/** Size of the significand of an 80-bit float, in bits. */
const significandBits = 64;
/** An 80-bit float is less than 2 to the power of this number. */
const maxExponent = 16_384;
/** The smallest positive 80-bit float is 2 to the power of this number. */
const minExponent = -16_445;
/** Larger exponents are always outside the range of an 80-bit float, because the text has a limited length. */
const maxParsedExponent = 20_000;
/** The longest number that Redis parses. */
const maxTextBytes = 5_119;

/** The number `significand` * 2^`exponent`. In an 80-bit float, `significand` has at most 64 bits. */
interface Float {
  readonly significand: bigint;
  readonly exponent: number;
}

/**
 * Adds two numbers as Redis does: in 80-bit floats, with up to 17 digits after the decimal point. Throws a `RespError`.
 */
export function addDecimals(first: string, second: string): string {
  const a = parseFloat80(first);
  const b = parseFloat80(second);
  if (a === 'infinite' || b === 'infinite') throw notFinite();
  const exponent = Math.min(a.exponent, b.exponent);
  const significand =
    (a.significand << BigInt(a.exponent - exponent)) + (b.significand << BigInt(b.exponent - exponent));
  const sum =
    exponent < 0
      ? nearestFloat(significand, 1n << BigInt(-exponent))
      : nearestFloat(significand << BigInt(exponent), 1n);
  if (isTooLarge(sum)) throw notFinite();
  return formatFloat(sum);
}

/** Returns whether a number is finite. Throws a `RespError` with `message` if the text is not a number. */
export function checkDecimal(text: Uint8Array, message: string): boolean {
  try {
    return parseFloat80(textOf(text)) !== 'infinite';
  } catch {
    throw new RespError(message);
  }
}

function notFinite(): RespError {
  return new RespError('ERR increment would produce NaN or Infinity');
}

function notNumber(): RespError {
  return new RespError('ERR value is not a valid float');
}

/** Parses any number that C's `strtold` accepts, except NaN. */
function parseFloat80(text: string): Float | 'infinite' {
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return 'infinite';
  if (text.length > maxTextBytes) throw notNumber();
  // Both patterns capture the sign, the whole part, the fraction and the exponent. The second is for hexadecimal.
  const decimal = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(text);
  const [, sign, whole = '', fraction = '', power = '0'] =
    decimal ?? /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i.exec(text) ?? [];
  if (whole.length + fraction.length === 0 || sign === undefined) throw notNumber();
  const significand = BigInt(`${decimal ? '' : '0x'}${whole}${fraction}`);
  if (significand === 0n) return { significand, exponent: 0 };
  // A hexadecimal number's exponent is a power of two, so each fraction digit lowers it by 4.
  const scale = Number(power) - fraction.length * (decimal ? 1 : 4);
  if (Math.abs(scale) > maxParsedExponent) throw notNumber();
  const factor = (decimal ? 10n : 2n) ** BigInt(Math.abs(scale));
  const value = scale < 0 ? nearestFloat(significand, factor) : nearestFloat(significand * factor, 1n);
  const isTooSmall = bitLength(value.significand) + value.exponent <= minExponent;
  if (isTooLarge(value) || isTooSmall) throw notNumber();
  return sign === '-' ? { significand: -value.significand, exponent: value.exponent } : value;
}

function isTooLarge({ significand, exponent }: Float): boolean {
  return bitLength(significand) + exponent > maxExponent;
}

function bitLength(value: bigint): number {
  return value === 0n ? 0 : (value < 0n ? -value : value).toString(2).length;
}

/** Rounds a fraction to the nearest 80-bit float. */
function nearestFloat(numerator: bigint, denominator: bigint): Float {
  // Scale up until the quotient has more bits than the significand, then round away the excess.
  const shift = Math.max(0, significandBits + 1 + bitLength(denominator) - bitLength(numerator));
  const scaled = numerator << BigInt(shift);
  const excessBits = Math.max(0, bitLength(scaled / denominator) - significandBits);
  return { significand: divideToEven(scaled, denominator << BigInt(excessBits)), exponent: excessBits - shift };
}

/** Divides, rounding half to even. */
function divideToEven(numerator: bigint, denominator: bigint): bigint {
  if (numerator < 0n) return -divideToEven(-numerator, denominator);
  const quotient = numerator / denominator;
  const doubledRemainder = 2n * (numerator % denominator);
  return doubledRemainder > denominator || (doubledRemainder === denominator && quotient % 2n === 1n)
    ? quotient + 1n
    : quotient;
}

function formatFloat({ significand, exponent }: Float): string {
  const scaled = significand * 10n ** BigInt(maxFractionDigits);
  const units = exponent < 0 ? divideToEven(scaled, 1n << BigInt(-exponent)) : scaled << BigInt(exponent);
  if (units === 0n) return '0';
  const text = String(units < 0n ? -units : units).padStart(maxFractionDigits + 1, '0');
  const pointAt = text.length - maxFractionDigits;
  return withoutZeros(`${units < 0n ? '-' : ''}${text.slice(0, pointAt)}.${text.slice(pointAt)}`);
}
