import { putBytes } from '#base';
import { scramble } from './hash.ts';

/** `prehash` copies its input into this buffer, because its loop is eight times slower on a resizable buffer. */
const scratch = new Uint8Array(16_384);
const scratchView = new DataView(scratch.buffer);
/** The initial state of the second half when hashing bytes. The first half starts with their length. */
const START_B = 0x1b873593;

/**
 * An incremental 64-bit hash of a set of terms: the sums of their hashes, in two independent halves modulo 2^32. The
 * order of operations does not matter. The probability that two different sets have the same digest is 2^-64. It does
 * not protect against deliberate collisions, because replicas must agree and so it has no secret seed.
 *
 * Usage: call one of the methods that hash a term, then `add` or `subtract`.
 */
export class Digest {
  #a = 0;
  #b = 0;
  #termA = 0;
  #termB = 0;

  /** Creates an empty digest, or resumes one from its two halves. */
  constructor(a = 0, b = 0) {
    this.#a = a | 0;
    this.#b = b | 0;
  }

  /** The halves, as signed numbers. */
  get a(): number {
    return this.#a;
  }

  get b(): number {
    return this.#b;
  }

  /** Hashes three numbers as a term. Each is converted to an integer below 2^53. */
  hashNumbers(first: number, second: number, third: number): this {
    this.#termA = 0x2545f491;
    this.#termB = 0x6c078965;
    this.#mix(first);
    this.#mix(second);
    this.#mix(third);
    return this;
  }

  /** Hashes `length` bytes from `at` and two numbers as a term, at about 3 bytes per nanosecond. */
  hashBytes(view: DataView, at: number, length: number, first: number, second: number): this {
    this.#absorb(view, at, length, length, START_B);
    this.#mix(first);
    this.#mix(second);
    return this;
  }

  /** The first stage of `hashBytes`, which hashes only the bytes. The result can be cached for `hashPrehashed`. */
  static prehash(bytes: Uint8Array, at: number, length: number): readonly [number, number] {
    const digest = new Digest();
    digest.#termA = length;
    digest.#termB = START_B;
    for (const end = at + length; at < end; at += scratch.length) {
      const part = bytes.subarray(at, Math.min(end, at + scratch.length));
      putBytes(scratch, 0, part);
      digest.#absorb(scratchView, 0, part.length, digest.#termA, digest.#termB);
    }
    return digest.term;
  }

  /** The rest of `hashBytes`. `a` and `b` are the result of `prehash`. */
  hashPrehashed(a: number, b: number, first: number, second: number): this {
    this.#termA = a | 0;
    this.#termB = b | 0;
    this.#mix(first);
    this.#mix(second);
    return this;
  }

  /** Mixes bytes into the term state `a` and `b`. `length` must be a multiple of 8, except for the final part. */
  #absorb(view: DataView, at: number, length: number, a: number, b: number): void {
    a |= 0;
    b |= 0;
    const end = at + length;
    // Each half processes every other word. For a given word, a step is a permutation of the half; for a given half, it
    // is a permutation of the word. So two inputs that differ in a single word always have different hashes.
    for (const pairsEnd = end - 7; at < pairsEnd; at += 8) {
      a = Math.imul(a ^ view.getInt32(at, /* littleEndian */ true), 0x9e3779b1);
      a = (a << 13) | (a >>> 19);
      b = Math.imul(b ^ view.getInt32(at + 4, /* littleEndian */ true), 0x85ebca6b);
      b = (b << 15) | (b >>> 17);
    }
    for (; at < end; at++) {
      a = Math.imul(a ^ view.getUint8(at), 0x9e3779b1);
      a = (a << 13) | (a >>> 19);
    }
    this.#termA = a;
    this.#termB = b;
  }

  /** The two halves of the current term, unsigned. */
  get term(): readonly [number, number] {
    return [this.#termA >>> 0, this.#termB >>> 0];
  }

  /** Adds the current term. */
  add(): void {
    this.#a = (this.#a + this.#termA) | 0;
    this.#b = (this.#b + this.#termB) | 0;
  }

  /** Removes the current term. */
  subtract(): void {
    this.#a = (this.#a - this.#termA) | 0;
    this.#b = (this.#b - this.#termB) | 0;
  }

  /** Returns 16 hexadecimal digits. */
  toString(): string {
    return hex(this.#a) + hex(this.#b);
  }

  /** Mixes an integer of up to 53 bits into both halves of the current term. */
  #mix(value: number): void {
    const low = value | 0;
    const high = low === value ? 0 : (value / 0x1_0000_0000) | 0;
    const a = this.#termA;
    this.#termA = scramble((a ^ low) + Math.imul(high ^ this.#termB, 0x9e3779b1));
    this.#termB = scramble((this.#termB ^ Math.imul(low, 0xcc9e2d51)) + Math.imul(high ^ a, 0x27d4eb2f));
  }
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0');
}
