import { layout } from './layout.ts';
import type { Memory } from './memory.ts';

/*
 * Number conversions that the host performs for the C code. The C library emulates 128-bit numbers, which takes
 * microseconds, although most numbers in scripts are integers.
 *
 * `parseInteger`, `formatNumber` and `formatInteger` return 1 if they handled the conversion, and 0 to leave it to C.
 * The parameters `text`, `format`, `values` and `result` are addresses in the module's memory.
 */

const minus = 0x2d;
const zero = 0x30;
const letterD = 0x64;
const letterL = 0x6c;
/** A double can exactly represent every integer with up to this many digits. */
export const maxExactDigits = 15;

export function isDigit(byte: number | undefined): boolean {
  return byte! >= zero && byte! <= zero + 9;
}

/** A fast path for `luaO_str2d` that handles short integers. */
export function parseInteger(memory: Memory, text: number, result: number): number {
  const { bytes } = memory;
  const digitsStart = bytes[text] === minus ? text + 1 : text;
  let at = digitsStart;
  let integer = 0;
  for (; isDigit(bytes[at]) && at - digitsStart < maxExactDigits; at++) integer = 10 * integer + bytes[at]! - zero;
  if (at === digitsStart || bytes[at] !== 0) return 0;
  memory.view.setFloat64(result, digitsStart === text ? integer : -integer, /* littleEndian */ true);
  return 1;
}

/** A fast path for `sprintf("%.14g")` that handles integers. */
export function formatNumber(memory: Memory, text: number, format: number, values: number): number {
  const number = memory.numberAt(values);
  if (format !== layout.numberFormat || !isWrittenInFull(number, 14)) return 0;
  const { bytes } = memory;
  if (number < 0) bytes[text++] = minus;
  // Two halves of seven digits, because 32-bit integers divide faster.
  const high = (Math.abs(number) / 1e7) | 0;
  let rest = (Math.abs(number) - high * 1e7) | 0;
  // Count the digits, then write them backwards, switching to the upper half after seven.
  let digitCount = high > 0 ? 8 : 1;
  for (let leading = high || rest; leading >= 10; leading = (leading / 10) | 0) digitCount++;
  bytes[text + digitCount] = 0;
  for (let position = 1; position <= digitCount; position++) {
    bytes[text + digitCount - position] = zero + (rest % 10);
    rest = position === 7 ? high : (rest / 10) | 0;
  }
  return 1;
}

/**
 * Whether `number` is an integer for which `%g` with precision `digits` is known to give the same text as `String`. The
 * check is conservative: below 14 digits, it accepts only 0.
 */
export function isWrittenInFull(number: number, digits: number): boolean {
  let limit = 1;
  if (digits >= 17) limit = 2 ** 53;
  else if (digits >= 14) limit = 1e14;
  return Number.isInteger(number) && Math.abs(number) < limit && !Object.is(number, -0);
}

/** Replaces `sprintf` for a `string.format` conversion, such as `%08lx`, whose argument does not fit in 31 bits. */
export function formatInteger(memory: Memory, text: number, format: number): number {
  // The patched `string.format` saves its full argument here, because C passes only 32 bits of it.
  const number = memory.numberAt(layout.wideNumber);
  if (number >= 0 && number < 2 ** 31) return 0;
  const { bytes } = memory;
  const end = bytes.indexOf(0, format);
  // Lua adds the length modifier `l` only to integer conversions.
  if (bytes[end - 2] !== letterL) return 0;
  // A bare `%ld` needs no padding or prefix.
  const isPlain = end - format === 3 && bytes[end - 1] === letterD && Number.isSafeInteger(number);
  const formatted = isPlain ? String(number) : integerText(memory.latin1(format, end - format), number);
  for (let i = 0; i < formatted.length; i++) bytes[text + i] = formatted.charCodeAt(i);
  bytes[text + formatted.length] = 0;
  return 1;
}

/** Converts a double to a `long` as x86 does. */
export function toLong(number: number): bigint {
  return Math.abs(number) < 2 ** 63 ? BigInt(Math.trunc(number)) : -(2n ** 63n);
}

function toUnsignedLong(number: number): bigint {
  if (number >= 2 ** 63) return number < 2 ** 64 ? BigInt(number) : 0n;
  return BigInt.asUintN(64, toLong(number));
}

/** Formats `d`, `i`, `o`, `u`, `x` and `X` as in C11 §7.21.6.1. Lua has already validated the format. */
function integerText(format: string, number: number): string {
  // The format is `%[flags][width][.precision]l<letter>`.
  const [, flags = '', width, precision, letter = ''] = /^%([-+ #0]*)(\d*)(?:\.(\d*))?l(.)$/.exec(format)!;
  const isSigned = letter === 'd' || letter === 'i';
  const isHex = letter === 'x' || letter === 'X';
  const value = isSigned ? toLong(number) : toUnsignedLong(number);
  let radix = 10;
  if (isHex) radix = 16;
  else if (letter === 'o') radix = 8;
  const magnitude = (value < 0n ? -value : value).toString(radix);
  // Zero gets its digit from the padding, because C prints nothing for it with a precision of 0.
  let digits = (value === 0n ? '' : magnitude).padStart(Number(precision ?? 1), '0');
  let prefix = '';
  if (isSigned) {
    if (value < 0n) prefix = '-';
    else if (flags.includes('+')) prefix = '+';
    else if (flags.includes(' ')) prefix = ' ';
  }
  if (flags.includes('#') && isHex && value !== 0n) prefix = '0x';
  if (flags.includes('#') && letter === 'o' && !digits.startsWith('0')) digits = `0${digits}`;
  const isLeftAligned = flags.includes('-');
  if (flags.includes('0') && !isLeftAligned && precision === undefined)
    digits = digits.padStart(Number(width) - prefix.length, '0');
  const text = isLeftAligned ? (prefix + digits).padEnd(Number(width)) : (prefix + digits).padStart(Number(width));
  return letter === 'X' ? text.toUpperCase() : text;
}
