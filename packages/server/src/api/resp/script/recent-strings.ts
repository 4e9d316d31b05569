import { Copies } from '@dcache/base';

/** Longer strings are rarely repeated, and V8 keeps larger arrays outside of its heap. */
const mostBytes = 64;
const placeWords = mostBytes / 4;
/** A power of two. */
const places = 512;

/**
 * Copies strings out of the interpreter. Scripts pass the same names of commands, keys and fields again and again, and a new array
 * costs more than a comparison. So equal strings can get the same array, which must not be changed.
 */
export class RecentStrings {
  readonly #copies = new Copies();
  readonly #kept: Uint8Array[] = new Array(places).fill(new Uint8Array());
  /** The content of the kept strings, for comparisons of four bytes at a time. */
  readonly #words = new Int32Array(places * placeWords);
  /** For each place, the hash of the last string that was not found. A string is kept when it comes for the second time. */
  readonly #missed = new Int32Array(places);

  /** `bytes` and `words` are views of the same memory. `start` is a multiple of 4, and `hash` is equal for equal strings. */
  take(bytes: Uint8Array, words: Int32Array, start: number, length: number, hash: number): Uint8Array {
    if (length > mostBytes) return this.#copies.take(bytes, start, start + length);
    const place = hash & (places - 1);
    const kept = this.#kept[place]!;
    if (kept.length === length && this.#isAt(place * placeWords, words, start >> 2, length)) return kept;
    if (this.#missed[place] !== hash) {
      this.#missed[place] = hash;
      return this.#copies.take(bytes, start, start + length);
    }
    this.#words.set(words.subarray(start >> 2, (start + length + 3) >> 2), place * placeWords);
    // A part of a shared buffer would keep all of it alive.
    const copy = bytes.slice(start, start + length);
    this.#kept[place] = copy;
    return copy;
  }

  #isAt(own: number, words: Int32Array, at: number, length: number): boolean {
    const whole = length >> 2;
    let difference = 0;
    for (let i = 0; i < whole; i++) difference |= this.#words[own + i]! ^ words[at + i]!;
    const restBits = 8 * (length & 3);
    if (restBits !== 0) difference |= (this.#words[own + whole]! ^ words[at + whole]!) << (32 - restBits);
    return difference === 0;
  }
}
