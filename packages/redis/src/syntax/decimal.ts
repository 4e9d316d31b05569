import { RespError, withoutZeros } from '@dcache/protocol/commands';
import { textOf } from './arguments.js';

/** Number of digits after the decimal point in a sum. */
const maxFractionDigits = 17;
/** Size of the significand of an 80-bit float, in bits. */
const significandBits = 64;
/** An 80-bit float is less than 2 to the power of this number. */
const maxExponent = 16_384;
/** The smallest positive 80-bit float is 2 to the power of this number. */
const minExponent = -16_445;
/** Larger exponents are always outside the range of an 80-bit float, because the text has a limited length. */
const maxPower = 20_000;
/** The longest number that Redis parses. */
const maxTextBytes = 5_119;

/** The number `digits` * 2^`exponent`. In an 80-bit float, `digits` has at most 64 bits. */
interface Float {
  readonly digits: bigint;
  readonly exponent: number;
}

/**
 * Adds two numbers as Redis does: in 80-bit floats, with up to 17 digits after the decimal point. Throws a `RespError`.
 */
export function addDecimals(first: string, second: string): string {
  const a = parse(first);
  const b = parse(second);
  if (a === 'infinite' || b === 'infinite') throw notFinite();
  const exponent = Math.min(a.exponent, b.exponent);
  const digits = (a.digits << BigInt(a.exponent - exponent)) + (b.digits << BigInt(b.exponent - exponent));
  const sum =
    exponent < 0 ? nearestFloat(digits, 1n << BigInt(-exponent)) : nearestFloat(digits << BigInt(exponent), 1n);
  if (isTooLarge(sum)) throw notFinite();
  return formatFloat(sum);
}

/** Returns whether a number is finite. Throws a `RespError` with `message` if the text is not a number. */
export function checkDecimal(text: Uint8Array, message: string): boolean {
  try {
    return parse(textOf(text)) !== 'infinite';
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
function parse(text: string): Float | 'infinite' {
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return 'infinite';
  if (text.length > maxTextBytes) throw notNumber();
  // Both patterns capture the sign, the whole part, the fraction and the exponent. The second is for hexadecimal.
  const decimal = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(text);
  const [, sign, whole = '', fraction = '', power = '0'] =
    decimal ?? /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i.exec(text) ?? [];
  if (whole.length + fraction.length === 0 || sign === undefined) throw notNumber();
  const digits = BigInt(`${decimal ? '' : '0x'}${whole}${fraction}`);
  if (digits === 0n) return { digits, exponent: 0 };
  const scale = Number(power) - fraction.length * (decimal ? 1 : 4);
  if (Math.abs(scale) > maxPower) throw notNumber();
  const factor = (decimal ? 10n : 2n) ** BigInt(Math.abs(scale));
  const value = scale < 0 ? nearestFloat(digits, factor) : nearestFloat(digits * factor, 1n);
  if (isTooLarge(value) || bitLength(value.digits) + value.exponent <= minExponent) throw notNumber();
  return sign === '-' ? { digits: -value.digits, exponent: value.exponent } : value;
}

function isTooLarge({ digits, exponent }: Float): boolean {
  return bitLength(digits) + exponent > maxExponent;
}

function bitLength(value: bigint): number {
  return value === 0n ? 0 : (value < 0n ? -value : value).toString(2).length;
}

/** Rounds a fraction to the nearest 80-bit float. */
function nearestFloat(numerator: bigint, denominator: bigint): Float {
  const shift = Math.max(0, significandBits + 1 + bitLength(denominator) - bitLength(numerator));
  const scaled = numerator << BigInt(shift);
  const surplus = Math.max(0, bitLength(scaled / denominator) - significandBits);
  return { digits: divideToEven(scaled, denominator << BigInt(surplus)), exponent: surplus - shift };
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

function formatFloat({ digits, exponent }: Float): string {
  const scaled = digits * 10n ** BigInt(maxFractionDigits);
  const units = exponent < 0 ? divideToEven(scaled, 1n << BigInt(-exponent)) : scaled << BigInt(exponent);
  if (units === 0n) return '0';
  const text = String(units < 0n ? -units : units).padStart(maxFractionDigits + 1, '0');
  const pointAt = text.length - maxFractionDigits;
  return withoutZeros(`${units < 0n ? '-' : ''}${text.slice(0, pointAt)}.${text.slice(pointAt)}`);
}
