import { wordAt, writeWord } from './words.ts';

/** The size of the lower half of an encoded score. The upper half is called the head; see `ScoreKey`. */
export const SCORE_REST_BYTES = 4;

const float = new Float64Array(1);
/** The bits of `float` as two words. The low word is first on all processors that Node.js supports. */
const words = new Uint32Array(float.buffer);

/**
 * Encodes scores as order-preserving 64-bit integers, by setting the sign bit of positive numbers and inverting all
 * bits of negative numbers. A sorted set's keys start with this integer: the upper 32 bits are the head, and the lower
 * 32 bits are the first key bytes.
 */
export class ScoreKey {
  head = 0;
  rest = 0;

  /** Encodes a score into `head` (the upper 32 bits) and `rest` (the lower 32 bits). */
  set(score: number): void {
    float[0] = score;
    const flip = words[1]! >= 0x8000_0000 ? 0xffff_ffff : 0;
    this.head = (words[1]! ^ (flip | 0x8000_0000)) >>> 0;
    this.rest = (words[0]! ^ flip) >>> 0;
  }

  /** Increments the encoded score, so that it sorts after every key with the original score. */
  increment(): void {
    this.rest = (this.rest + 1) >>> 0;
    if (this.rest === 0) this.head++;
  }

  /** Writes `rest` to the first four bytes of `bytes`. */
  writeRest(bytes: Uint8Array): void {
    writeWord(bytes, 0, this.rest);
  }

  /** Writes all eight bytes. */
  writeWhole(bytes: Uint8Array): void {
    writeWord(bytes, 0, this.head);
    writeWord(bytes, 4, this.rest);
  }
}

/** Reads the result of `writeWhole`. */
export function readScore(bytes: Uint8Array, at: number): number {
  return scoreOf(wordAt(bytes, at), bytes, at + 4);
}

/** Decodes a score from a key's head and the remaining bytes at `at`. */
export function scoreOf(head: number, bytes: Uint8Array, at: number): number {
  const flip = head < 0x8000_0000 ? 0xffff_ffff : 0;
  words[1] = head ^ (flip | 0x8000_0000);
  words[0] = wordAt(bytes, at) ^ flip;
  return float[0]!;
}

/** Reads a big-endian 64-bit float. */
export function floatAt(bytes: Uint8Array, at: number): number {
  words[1] = wordAt(bytes, at);
  words[0] = wordAt(bytes, at + 4);
  return float[0]!;
}
