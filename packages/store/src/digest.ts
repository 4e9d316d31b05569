import { scramble } from './hash.js';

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

  /** Continues with the halves of another digest. */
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
  ofNumbers(first: number, second: number, third: number): this {
    this.#termA = 0x2545f491;
    this.#termB = 0x6c078965;
    this.#mix(first);
    this.#mix(second);
    this.#mix(third);
    return this;
  }

  /** Hashes `length` bytes from `at` and two numbers as a term, at about 5 bytes per nanosecond. */
  ofBytes(view: DataView, at: number, length: number, first: number, second: number): this {
    let a = length;
    let b = 0x1b873593;
    const end = at + length;
    // Each half processes every other word. For a given word, a step is a permutation of the half; for a given half, it
    // is a permutation of the word. So two inputs that differ in a single word always have different hashes.
    for (const pairs = end - 7; at < pairs; at += 8) {
      a = Math.imul(a ^ view.getInt32(at, true), 0x9e3779b1);
      a = (a << 13) | (a >>> 19);
      b = Math.imul(b ^ view.getInt32(at + 4, true), 0x85ebca6b);
      b = (b << 15) | (b >>> 17);
    }
    for (; at < end; at++) {
      a = Math.imul(a ^ view.getUint8(at), 0x9e3779b1);
      a = (a << 13) | (a >>> 19);
    }
    this.#termA = a;
    this.#termB = b;
    this.#mix(first);
    this.#mix(second);
    return this;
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
