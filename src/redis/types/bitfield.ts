import { valueLength, valuePart } from '#base';
import { type Found, RespError, type RespReply } from '#protocol/commands';
import type { Arguments, Entries } from '../command/command.ts';
import { ifValid, keywordOf, requireInteger, syntaxError, textOf } from '../syntax/arguments.ts';
import { longestValueBytes, parseBitOffset, writePart } from './bits.ts';

type Overflow = 'WRAP' | 'SAT' | 'FAIL';

/** One GET, SET or INCRBY. */
interface Operation {
  readonly name: 'GET' | 'SET' | 'INCRBY';
  readonly isSigned: boolean;
  readonly bits: number;
  /** The offset of the first bit. */
  readonly offset: number;
  /** The value for SET, or the increment for INCRBY. */
  readonly amount: bigint;
  readonly overflow: Overflow;
}

/** A byte range of a value. `to` is exclusive. */
interface Span {
  readonly from: number;
  readonly to: number;
}

/** Changed fields further apart than this are written separately, to avoid logging the bytes between them. */
const maxGapBytes = 1_024;

const hashSign = 0x23;

/** Parses a field type: `i` (signed) or `u` (unsigned), followed by the width in bits. */
function parseType(argument: Uint8Array): Pick<Operation, 'isSigned' | 'bits'> {
  const [, sign, digits] = /^([iu])([1-9]\d?)$/.exec(textOf(argument)) ?? [];
  const bits = Number(digits);
  if (!(bits >= 1 && bits <= (sign === 'i' ? 64 : 63)))
    throw new RespError(
      'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
    );
  return { isSigned: sign === 'i', bits };
}

/** Parses a bit offset. With a `#` prefix it counts fields, so `#3` means `3 * bits`. */
function parseOffset(argument: Uint8Array, bits: number, maxValueBytes: number): number {
  if (argument[0] !== hashSign) return parseBitOffset(argument, maxValueBytes);
  const offset = parseBitOffset(argument.subarray(1), maxValueBytes) * bits;
  // Parse the product again, so that it gets the same range check and error.
  return parseBitOffset(Buffer.from(String(offset)), maxValueBytes);
}

function parseOperations(args: Arguments, maxValueBytes: number): readonly Operation[] {
  const operations: Operation[] = [];
  let overflow: Overflow = 'WRAP';
  for (let at = 2; at < args.length;) {
    const name = keywordOf(args[at]);
    if (name === 'OVERFLOW' && at + 1 < args.length) {
      const mode = keywordOf(args[at + 1]);
      if (mode !== 'WRAP' && mode !== 'SAT' && mode !== 'FAIL')
        throw new RespError('ERR Invalid OVERFLOW type specified');
      overflow = mode;
      at += 2;
      continue;
    }
    const argumentCount = name === 'GET' ? 3 : 4;
    if ((name !== 'GET' && name !== 'SET' && name !== 'INCRBY') || at + argumentCount > args.length)
      throw syntaxError();
    const type = parseType(args[at + 1]!);
    // A read does not grow the value, so its offset may exceed the configured size limit.
    const offset = parseOffset(args[at + 2]!, type.bits, name === 'GET' ? longestValueBytes : maxValueBytes);
    const amount = name === 'GET' ? 0n : requireInteger(args[at + 3]);
    operations.push({ name, ...type, offset, amount, overflow });
    at += argumentCount;
  }
  return operations;
}

/** The bytes that contain the bits of an operation, and the number of bits after them in the last byte. */
function spanOf({ offset, bits }: Operation): Span & { readonly trailingBits: bigint } {
  const to = Math.floor((offset + bits + 7) / 8);
  return { from: Math.floor(offset / 8), to, trailingBits: BigInt(8 * to - offset - bits) };
}

/** Returns the offset after the last byte that a BITFIELD command writes, or 0 if it writes nothing or is invalid. */
export function bitfieldEndOffset(args: Arguments): number {
  const operations = ifValid(() => parseOperations(args, longestValueBytes)) ?? [];
  return operations.reduce((max, one) => (one.name === 'GET' ? max : Math.max(max, spanOf(one).to)), 0);
}

/** A value overlaid with one command's changes. Only the bytes that the command accesses are copied. */
class PatchedValue {
  readonly #entry: Found | undefined;
  readonly #patches = new Map<number, number>();
  /** The length before the changes. */
  readonly length: number;

  constructor(found: Found | undefined) {
    this.#entry = found;
    this.length = valueLength(found);
  }

  /** Returns a byte range with the changes applied, zero-padded beyond the end of the value. */
  bytes(from: number, to: number): Uint8Array {
    const bytes = new Uint8Array(to - from);
    bytes.set(valuePart(this.#entry, from, to));
    for (let at = from; at < to; at++) bytes[at - from] = this.#patches.get(at) ?? bytes[at - from]!;
    return bytes;
  }

  set(at: number, byte: number): void {
    this.#patches.set(at, byte);
  }
}

function readBigEndian(value: PatchedValue, from: number, to: number): bigint {
  return value.bytes(from, to).reduce((number, byte) => (number << 8n) | BigInt(byte), 0n);
}

function readField(value: PatchedValue, operation: Operation): bigint {
  const { from, to, trailingBits } = spanOf(operation);
  const number = readBigEndian(value, from, to) >> trailingBits;
  return operation.isSigned ? BigInt.asIntN(operation.bits, number) : BigInt.asUintN(operation.bits, number);
}

/** Applies the overflow mode to a number. Returns undefined if it does not fit and the mode is FAIL. */
function applyOverflow(number: bigint, { isSigned, bits, overflow }: Operation): bigint | undefined {
  const width = BigInt(bits);
  const min = isSigned ? -(1n << (width - 1n)) : 0n;
  const max = (1n << (isSigned ? width - 1n : width)) - 1n;
  if (number >= min && number <= max) return number;
  if (overflow === 'FAIL') return undefined;
  if (overflow === 'SAT') return number > max ? max : min;
  return isSigned ? BigInt.asIntN(bits, number) : BigInt.asUintN(bits, number);
}

function writeField(value: PatchedValue, operation: Operation, number: bigint): void {
  const { from, to, trailingBits } = spanOf(operation);
  const mask = ((1n << BigInt(operation.bits)) - 1n) << trailingBits;
  let spanBits = (readBigEndian(value, from, to) & ~mask) | ((number << trailingBits) & mask);
  for (let at = to - 1; at >= from; at--, spanBits >>= 8n) value.set(at, Number(spanBits & 0xffn));
}

/** Implements BITFIELD, which reads and changes integers of arbitrary width within a string. */
export function bitfield(args: Arguments, entries: Entries): RespReply {
  const operations = parseOperations(args, entries.maxValueBytes);
  const key = args[1]!;
  const value = new PatchedValue(entries.find(key));
  const writes = operations.filter(({ name }) => name !== 'GET');
  const length = writes.reduce((max, operation) => Math.max(max, spanOf(operation).to), value.length);
  // Writing the new last byte extends the value, even if no field changes.
  const changedSpans: Span[] = length > value.length ? [{ from: length - 1, to: length }] : [];
  const replies = operations.map((operation) => {
    const oldValue = readField(value, operation);
    if (operation.name === 'GET') return oldValue;
    const { amount, isSigned, name } = operation;
    let rawResult = amount;
    if (name === 'INCRBY') rawResult = oldValue + amount;
    // As in Redis, SET casts a negative value to an unsigned 64-bit integer, so SAT clamps it to the maximum.
    else if (!isSigned) rawResult = BigInt.asUintN(64, amount);
    const newValue = applyOverflow(rawResult, operation);
    if (newValue === undefined) return undefined;
    if (newValue !== oldValue) {
      writeField(value, operation, newValue);
      changedSpans.push(spanOf(operation));
    }
    return name === 'SET' ? oldValue : newValue;
  });
  for (const { from, to } of mergeSpans(changedSpans)) writePart(entries, key, from, value.bytes(from, to));
  return replies;
}

/** Merges nearby spans, so that a typical command produces one write and one event, as in Redis. */
function mergeSpans(spans: readonly Span[]): readonly Span[] {
  const result: { from: number; to: number }[] = [];
  for (const { from, to } of spans.toSorted((a, b) => a.from - b.from)) {
    const last = result.at(-1);
    if (last && from - last.to <= maxGapBytes) last.to = Math.max(last.to, to);
    else result.push({ from, to });
  }
  return result;
}

export function bitfieldReadOnly(args: Arguments, { find, maxValueBytes }: Omit<Entries, 'apply'>): RespReply {
  const operations = parseOperations(args, maxValueBytes);
  if (operations.some(({ name }) => name !== 'GET'))
    throw new RespError('ERR BITFIELD_RO only supports the GET subcommand');
  const value = new PatchedValue(find(args[1]!));
  return operations.map((operation) => readField(value, operation));
}
