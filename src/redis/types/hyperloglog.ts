import { RespError } from '#protocol/commands';

/*
 * An element's hash selects a register. Its rank is one more than the number of trailing zeros in the rest of the hash,
 * and each register holds the highest rank that it has seen.
 *
 * HyperLogLogs are stored in Redis's format, so that applications can copy them between servers:
 *
 *   'HYLL' | encoding:u8 (0 dense, 1 sparse) | 3 unused bytes | estimate:u64, little-endian
 *
 * The highest bit of the cached estimate marks it as stale. We always set it, so that PFCOUNT never needs to write.
 *
 *   dense    16,384 registers of 6 bits, the lowest bits first
 *   sparse   runs of registers: 00nnnnnn, or 01nnnnnn nnnnnnnn: n + 1 zeros; 1vvvvvnn: n + 1 registers with v + 1
 *
 * The estimator is algorithm 6 of Ertl, New cardinality estimation algorithms for HyperLogLog sketches, 2017.
 */

const magic = Buffer.from('HYLL');
const headerBytes = 16;
const encodingAt = 4;
const Encoding = { dense: 0, sparse: 1 } as const;
const registerCount = 16_384;
const registerBits = 6;
const registerMask = 63;
/** The number of hash bits that select a register. */
const indexBits = 14;
/** The flag, in the header's last byte, that marks the cached estimate as stale. */
const staleEstimateFlag = 0x80;
/** The number of hash bits that determine a register's value. The other 14 bits select the register. */
const valueBits = 50;
const denseBytes = (registerCount * registerBits) / 8;
/** A sparse value larger than this is converted to the dense encoding. */
const maxSparseBytes = 3_000;
/** The largest register value and the longest nonzero run that the sparse encoding can represent. */
const maxSparseValue = 32;
const maxSparseRun = 4;
/** The bits that mark a sparse run of nonzero registers, and a two-byte run of zeros. */
const valueRunFlag = 0x80;
const longZeroRunFlag = 0x40;
const maxShortZeroRun = 64;

/** A decoded HyperLogLog, with one byte per register. */
export class HyperLogLog {
  readonly registers: Uint8Array = new Uint8Array(registerCount);
  isDense = false;

  /** Decodes a value. Throws a `RespError` if it is not a valid HyperLogLog. */
  static read(value: Uint8Array): HyperLogLog {
    const result = new HyperLogLog();
    result.isDense = isDenseValue(value);
    if (result.isDense) readDense(value, result.registers);
    else
      readSparse(value, (index, rank) => {
        result.registers[index] = rank;
      });
    return result;
  }

  /** Adds an element, and returns whether that changed a register. */
  add(element: Uint8Array): boolean {
    const { index, rank } = registerOf(element);
    if (rank <= this.registers[index]!) return false;
    this.registers[index] = rank;
    return true;
  }

  merge({ registers, isDense }: HyperLogLog): void {
    this.isDense ||= isDense;
    const ownRegisters = this.registers;
    // Compute the maximum without branching, because the branch would be unpredictable.
    for (let at = 0; at < registerCount; at++) {
      const difference = ownRegisters[at]! - registers[at]!;
      ownRegisters[at]! -= difference & (difference >> 31);
    }
  }

  /** The estimated number of distinct elements. */
  get count(): number | bigint {
    const { registers } = this;
    const histogram = new Int32Array(1 << registerBits);
    for (let at = 0; at < registerCount; at++) histogram[registers[at]!]!++;
    return estimateFrom(histogram);
  }

  encode(): Uint8Array {
    const body = (this.isDense ? undefined : encodeSparse(this.registers)) ?? encodeDense(this.registers);
    const value = new Uint8Array(headerBytes + body.length);
    value.set(magic);
    value[encodingAt] = body.length === denseBytes ? Encoding.dense : Encoding.sparse;
    value[headerBytes - 1] = staleEstimateFlag;
    value.set(body, headerBytes);
    return value;
  }
}

/** Whether a value uses the dense encoding. Throws a `RespError` if it is not a HyperLogLog. */
function isDenseValue(value: Uint8Array): boolean {
  const encoding = value[encodingAt] ?? 0;
  const isValid =
    value.length >= headerBytes && magic.equals(value.subarray(0, magic.length)) && encoding <= Encoding.sparse;
  if (!isValid || (encoding === Encoding.dense && value.length !== headerBytes + denseBytes))
    throw new RespError('WRONGTYPE Key is not a valid HyperLogLog string value.');
  return encoding === Encoding.dense;
}

/** Equivalent to `HyperLogLog.read(value).count`, but avoids copying the registers. */
export function estimateCardinality(value: Uint8Array): number | bigint {
  const histogram = new Int32Array(1 << registerBits);
  if (isDenseValue(value)) {
    for (let at = headerBytes; at < headerBytes + denseBytes; at += 3) {
      const fourRegisters = value[at]! | (value[at + 1]! << 8) | (value[at + 2]! << 16);
      histogram[fourRegisters & registerMask]!++;
      histogram[(fourRegisters >>> 6) & registerMask]!++;
      histogram[(fourRegisters >>> 12) & registerMask]!++;
      histogram[fourRegisters >>> 18]!++;
    }
  } else {
    readSparse(value, (_, rank) => histogram[rank]!++);
    // The registers that were not visited are zero.
    histogram[0] = histogram.reduce((remaining, count) => remaining - count, registerCount);
  }
  return estimateFrom(histogram);
}

/** Estimates the cardinality from a histogram of the register values. */
function estimateFrom(histogram: Int32Array): number | bigint {
  let sum = registerCount * tau((registerCount - histogram[valueBits + 1]!) / registerCount);
  for (let value = valueBits; value >= 1; value--) sum = 0.5 * (sum + histogram[value]!);
  sum += registerCount * sigma(histogram[0]! / registerCount);
  const estimate = Math.round((registerCount * registerCount) / (2 * Math.LN2 * sum));
  if (Number.isSafeInteger(estimate)) return estimate;
  // Only a corrupt value gives such an estimate. Beyond 63 bits, Redis on x86-64 returns the minimum integer.
  return estimate < 2 ** 63 ? BigInt(estimate) : -(2n ** 63n);
}

/** Returns an element's register, and its rank. */
function registerOf(element: Uint8Array): { readonly index: number; readonly rank: number } {
  const { high, low } = hashOf(element);
  // The rank is the position of the lowest set bit in the hash, not counting the index bits.
  const rest = low >>> indexBits;
  let rank = valueBits + 1;
  if (rest !== 0) rank = lowestBit(rest);
  else if (high !== 0) rank = 32 - indexBits + lowestBit(high);
  return { index: low & (registerCount - 1), rank };
}

/** PFADD's fast path: whether the value is dense and no element would change it. Reads one register per element. */
export function hasCounted(value: Uint8Array, elements: readonly Uint8Array[]): boolean {
  if (!isDenseValue(value)) return false;
  return elements.every((element) => {
    const { index, rank } = registerOf(element);
    const bit = index * registerBits;
    const at = headerBytes + (bit >>> 3);
    return rank <= (((value[at]! | ((value[at + 1] ?? 0) << 8)) >>> (bit & 7)) & registerMask);
  });
}

/** Ertl's correction for registers that are still zero. Sums the series until it converges. */
function sigma(x: number): number {
  if (x === 1) return Number.POSITIVE_INFINITY;
  let y = 1;
  let z = x;
  let previous = -1;
  while (z !== previous) {
    x *= x;
    previous = z;
    z += x * y;
    y += y;
  }
  return z;
}

/** Ertl's correction for registers that have the maximum value. Sums the series until it converges. */
function tau(x: number): number {
  if (x === 0 || x === 1) return 0;
  let y = 1;
  let z = 1 - x;
  let previous = -1;
  while (z !== previous) {
    x = Math.sqrt(x);
    previous = z;
    y *= 0.5;
    z -= (1 - x) ** 2 * y;
  }
  return z / 3;
}

/** Unpacks the dense encoding, in which every three bytes hold four registers. */
function readDense(value: Uint8Array, registers: Uint8Array): void {
  for (let index = 0, at = headerBytes; index < registerCount; index += 4, at += 3) {
    const fourRegisters = value[at]! | (value[at + 1]! << 8) | (value[at + 2]! << 16);
    registers[index] = fourRegisters & registerMask;
    registers[index + 1] = (fourRegisters >>> 6) & registerMask;
    registers[index + 2] = (fourRegisters >>> 12) & registerMask;
    registers[index + 3] = fourRegisters >>> 18;
  }
}

function encodeDense(registers: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(denseBytes);
  for (let index = 0, at = 0; index < registerCount; index += 4, at += 3) {
    bytes[at] = registers[index]! | (registers[index + 1]! << 6);
    bytes[at + 1] = (registers[index + 1]! >>> 2) | (registers[index + 2]! << 4);
    bytes[at + 2] = (registers[index + 2]! >>> 4) | (registers[index + 3]! << 2);
  }
  return bytes;
}

/** Calls `visit` for each nonzero register in a sparse value. */
function readSparse(value: Uint8Array, visit: (index: number, rank: number) => void): void {
  let index = 0;
  for (let at = headerBytes; at < value.length; at++) {
    const byte = value[at]!;
    if (byte >= valueRunFlag) {
      const end = index + (byte & 3) + 1;
      while (index < end) visit(index++, ((byte >>> 2) & 31) + 1);
    } else if (byte >= longZeroRunFlag) index += 1 + (((byte & 0x3f) << 8) | (value[++at] ?? 0));
    else index += 1 + byte;
  }
  if (index !== registerCount) throw new RespError('INVALIDOBJ Corrupted HLL object detected');
}

/** Run-length encodes the registers. Returns undefined if they need the dense encoding. */
function encodeSparse(registers: Uint8Array): Uint8Array | undefined {
  const bytes: number[] = [];
  for (let index = 0; index < registerCount;) {
    const value = registers[index]!;
    const maxRun = value === 0 ? registerCount : maxSparseRun;
    let run = 1;
    while (run < maxRun && registers[index + run] === value) run++;
    index += run;
    if (value > maxSparseValue || bytes.length > maxSparseBytes) return undefined;
    if (value > 0) bytes.push(valueRunFlag | ((value - 1) << 2) | (run - 1));
    else if (run <= maxShortZeroRun) bytes.push(run - 1);
    else bytes.push(longZeroRunFlag | ((run - 1) >>> 8), (run - 1) & 0xff);
  }
  return bytes.length > maxSparseBytes ? undefined : Uint8Array.from(bytes);
}

/** Returns the 1-based position of the lowest set bit. */
function lowestBit(word: number): number {
  return 32 - Math.clz32(word & -word);
}

/** The two halves of MurmurHash64A's multiplier, and the seed that Redis uses. */
const factorHigh = 0xc6a4a793;
const factorLow = 0x5bd1e995;
const seed = 0xadc83b19;

/** A 64-bit integer in two halves. Hashing a large element with `bigint` would block the node. */
class Word {
  high = 0;
  low = 0;

  set(high: number, low: number): this {
    this.high = high | 0;
    this.low = low | 0;
    return this;
  }

  xor(high: number, low: number): this {
    return this.set(this.high ^ high, this.low ^ low);
  }

  /** Multiplies by the MurmurHash64A constant, modulo 2^64. */
  multiply(): this {
    const low = Math.imul(this.low, factorLow);
    // The error of the floating-point product is far below 2^31, so rounding removes it.
    const carry = Math.round(((this.low >>> 0) * factorLow - (low >>> 0)) / 2 ** 32);
    return this.set(carry + Math.imul(this.high, factorLow) + Math.imul(this.low, factorHigh), low);
  }

  /** `word ^= word >> 47` */
  fold(): this {
    return this.xor(0, this.high >>> 15);
  }
}

/** MurmurHash64A, by Austin Appleby. */
function hashOf(bytes: Uint8Array): Word {
  const hash = new Word().set(0, bytes.length).multiply().xor(0, seed);
  const word = new Word();
  let at = 0;
  for (; at + 8 <= bytes.length; at += 8) {
    word
      .set(readInt32(bytes, at + 4), readInt32(bytes, at))
      .multiply()
      .fold()
      .multiply();
    hash.xor(word.high, word.low).multiply();
  }
  if (at < bytes.length) hash.xor(readInt32(bytes, at + 4), readInt32(bytes, at)).multiply();
  return hash.fold().multiply().fold();
}

/** Reads a little-endian 32-bit integer, treating bytes past the end as 0. */
function readInt32(bytes: Uint8Array, at: number): number {
  let half = 0;
  for (let i = Math.min(at + 4, bytes.length) - 1; i >= at; i--) half = (half << 8) | bytes[i]!;
  return half;
}
