import { valueLength, valuePart } from '#base';
import { CommandType, RespError, type RespReply } from '#protocol/commands';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { keywordOf, requireInteger, syntaxError, throwIfRejected } from '../syntax/arguments.ts';
import { bitfield, bitfieldReadOnly } from './bitfield.ts';
import { bitAt, longestValueBytes, parseBitOffset, writePart } from './bits.ts';
import { setCommand } from './strings.ts';

const empty: Uint8Array = new Uint8Array();
const digitZero = 0x30;
const digitOne = 0x31;

function setBit([, key, position, bit]: Arguments, entries: Entries): RespReply {
  const offset = parseBitOffset(position, entries.maxValueBytes);
  if (bit!.length !== 1 || (bit![0] !== digitZero && bit![0] !== digitOne))
    throw new RespError('ERR bit is not an integer or out of range');
  const at = Math.floor(offset / 8);
  const byte = valuePart(entries.find(key!), at, at + 1);
  const oldBit = bitAt(byte, offset & 7);
  const isSame = oldBit === bit![0]! - digitZero;
  // A bit beyond the end must be written even if it stays 0, because that extends the value.
  if (isSame && byte.length > 0) return oldBit;
  const flipMask = isSame ? 0 : 1 << (7 - (offset & 7));
  writePart(entries, key!, at, Uint8Array.of((byte[0] ?? 0) ^ flipMask));
  return oldBit;
}

function getBit([, key, position]: Arguments, { find }: Pick<Entries, 'find'>): RespReply {
  const found = find(key!);
  // As in Redis, an invalid offset is reported before a wrong type.
  const offset = parseBitOffset(position, longestValueBytes);
  const at = Math.floor(offset / 8);
  return bitAt(valuePart(found, at, at + 1), offset & 7);
}

interface BitRange {
  /** Bit offsets: `from` is inclusive and `to` is exclusive. */
  readonly from: number;
  readonly to: number;
}

/** Whether the unit of a range is `BIT`. Throws a `RespError`. */
function parseIsBitUnit(unit: Uint8Array | undefined): boolean {
  if (unit !== undefined && keywordOf(unit) !== 'BIT' && keywordOf(unit) !== 'BYTE') throw syntaxError();
  return keywordOf(unit) === 'BIT';
}

/** Converts inclusive byte or bit positions to a bit range. Negative positions count from the end. */
function rangeOf(length: number, first: bigint, last: bigint, isBitUnit: boolean): BitRange {
  const total = BigInt(length) * (isBitUnit ? 8n : 1n);
  const toOffset = (at: bigint): bigint => {
    if (at >= 0n) return at;
    return at + total > 0n ? at + total : 0n;
  };
  const end = toOffset(last) >= total ? total - 1n : toOffset(last);
  const scale = isBitUnit ? 1 : 8;
  return { from: Number(toOffset(first)) * scale, to: (Number(end) + 1) * scale };
}

function countBits(value: Uint8Array, { from, to }: BitRange): number {
  let count = 0;
  let at = from;
  for (; at < to && (at & 7) !== 0; at++) count += bitAt(value, at);
  const view = new DataView(value.buffer, value.byteOffset, value.length);
  // Count 32 bits at a time with a parallel population count: sum pairs of bits, then nibbles, then bytes.
  for (; at + 32 <= to; at += 32) {
    let bits = view.getInt32(at >>> 3, true);
    bits = (bits - ((bits >>> 1) & 0x5555_5555)) | 0;
    bits = (bits & 0x3333_3333) + ((bits >>> 2) & 0x3333_3333);
    count += Math.imul((bits + (bits >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
  }
  for (; at < to; at++) count += bitAt(value, at);
  return count;
}

/** Implements `BITCOUNT key [start end [BYTE | BIT]]`. */
function bitCount(args: Arguments, { find }: Pick<Entries, 'find'>): RespReply {
  if (args.length === 3 || args.length > 5) throw syntaxError();
  const first = args.length === 2 ? 0n : requireInteger(args[2]);
  const last = args.length === 2 ? -1n : requireInteger(args[3]);
  const isBitUnit = parseIsBitUnit(args[4]);
  const found = find(args[1]!);
  const { from, to } = rangeOf(valueLength(found), first, last, isBitUnit);
  // In Redis, only BITCOUNT compares negative bounds before converting them to offsets.
  if (first < 0n && last < 0n && first > last) return 0;
  const at = Math.floor(from / 8);
  return countBits(valuePart(found, at, Math.ceil(to / 8)), { from: from - 8 * at, to: to - 8 * at });
}

/** Implements `BITPOS key bit [start [end [BYTE | BIT]]]`. Returns -1 if no bit matches. */
function bitPosition(args: Arguments, { find }: Pick<Entries, 'find'>): RespReply {
  const requestedBit = requireInteger(args[2]);
  if (requestedBit !== 0n && requestedBit !== 1n) throw new RespError('ERR The bit argument must be 1 or 0.');
  const bit = Number(requestedBit);
  if (args.length > 6) throw syntaxError();
  const first = args.length > 3 ? requireInteger(args[3]) : 0n;
  const isBitUnit = parseIsBitUnit(args[5]);
  const hasEnd = args.length > 4;
  const last = hasEnd ? requireInteger(args[4]) : -1n;
  const value = find(args[1]!)?.value;
  // A missing value is an endless sequence of zeros.
  if (!value) return bit === 1 ? -1 : 0;
  const { from, to } = rangeOf(value.length, first, last, isBitUnit);
  const byteToSkip = bit === 1 ? 0 : 0xff;
  for (let at = from; at < to; at++) {
    while ((at & 7) === 0 && at + 8 <= to && value[at >>> 3] === byteToSkip) at += 8;
    if (at < to && bitAt(value, at) === bit) return at;
  }
  // Without an explicit end, the value is treated as padded with zeros.
  return bit === 0 && !hasEnd && from < to ? to : -1;
}

/** The operations that combine the first value with the union of the others. */
const asymmetricOperations = new Map<string, (first: number, others: number) => number>([
  ['DIFF', (first, others) => first & ~others],
  ['DIFF1', (first, others) => ~first & others],
  ['ANDOR', (first, others) => first & others],
]);

function bitOperation(args: Arguments, entries: Entries): RespReply {
  const [, , target, ...sources] = args;
  const operation = keywordOf(args[1]);
  const isAsymmetric = asymmetricOperations.has(operation);
  if (!isAsymmetric && !['AND', 'OR', 'XOR', 'NOT', 'ONE'].includes(operation)) throw syntaxError();
  if (isAsymmetric && sources.length < 2)
    throw new RespError(`ERR BITOP ${operation} must be called with at least two source keys.`);
  if (operation === 'NOT' && sources.length !== 1)
    throw new RespError('ERR BITOP NOT must be called with a single source key.');
  const values = sources.map((key) => entries.find(key)?.value ?? empty);
  const length = values.reduce((max, value) => Math.max(max, value.length), 0);
  if (length === 0) {
    entries.apply({ type: CommandType.delete, key: target! });
    return 0;
  }
  throwIfRejected(entries.apply(setCommand(target!, combineValues(operation, values, length))));
  return length;
}

/** Computes the result of BITOP, 32 bits at a time. Shorter values are padded with zeros to `length` bytes. */
function combineValues(operation: string, values: readonly Uint8Array[], length: number): Uint8Array {
  const asymmetricOperation = asymmetricOperations.get(operation);
  const wordCount = Math.ceil(length / 4);
  const scratch = new Int32Array(wordCount);
  /** Copies a value into zero-padded 32-bit words. The result is valid until the next call. */
  const loadWords = (value: Uint8Array): Int32Array => {
    new Uint8Array(scratch.buffer).fill(0, value.length).set(value);
    return scratch;
  };
  const result = loadWords(asymmetricOperation ? empty : values[0]!).slice();
  /** For `ONE`: the bits that are set in more than one value. */
  const duplicateBits = operation === 'ONE' ? new Int32Array(wordCount) : undefined;
  for (const value of values.slice(1)) {
    const words = loadWords(value);
    if (duplicateBits) for (let at = 0; at < wordCount; at++) duplicateBits[at]! |= result[at]! & words[at]!;
    if (operation === 'AND') for (let at = 0; at < wordCount; at++) result[at]! &= words[at]!;
    else if (operation === 'XOR') for (let at = 0; at < wordCount; at++) result[at]! ^= words[at]!;
    else for (let at = 0; at < wordCount; at++) result[at]! |= words[at]!;
  }
  if (duplicateBits) for (let at = 0; at < wordCount; at++) result[at]! ^= duplicateBits[at]!;
  if (asymmetricOperation) {
    const first = loadWords(values[0]!);
    for (let at = 0; at < wordCount; at++) result[at] = asymmetricOperation(first[at]!, result[at]!);
  }
  if (operation === 'NOT') for (let at = 0; at < wordCount; at++) result[at] = ~result[at]!;
  return new Uint8Array(result.buffer, 0, length);
}

export const bitmapCommands: readonly RespCommand[] = define('bitmap', [
  {
    syntax: 'getbit key offset',
    flags: 'readonly fast',
    summary: 'Returns a bit of a value.',
    read: getBit,
  },
  {
    syntax: 'setbit key offset value',
    flags: 'write denyoom',
    summary: 'Sets or clears a bit of a value.',
    change: setBit,
  },
  {
    syntax: 'bitcount key [(start end [BYTE | BIT])]',
    summary: 'Counts the set bits of a value.',
    read: bitCount,
  },
  {
    syntax: 'bitpos key bit [(start [(end [BYTE | BIT])])]',
    summary: 'Finds the first set or clear bit.',
    read: bitPosition,
  },
  {
    syntax: 'bitop (AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) destkey key ...',
    flags: 'write denyoom',
    summary: 'Performs a bitwise operation on strings and stores the result.',
    change: bitOperation,
  },
  {
    syntax:
      'bitfield key [(GET (encoding offset) | SET (encoding offset value) | INCRBY (encoding offset increment) | OVERFLOW (WRAP | SAT | FAIL)) ...]',
    flags: 'write denyoom',
    summary: 'Reads and changes integer bit fields in a string.',
    change: bitfield,
  },
  {
    syntax: 'bitfield_ro key [GET (encoding offset) ...]',
    flags: 'readonly fast',
    summary: 'Reads integer bit fields from a string.',
    read: bitfieldReadOnly,
  },
]);
