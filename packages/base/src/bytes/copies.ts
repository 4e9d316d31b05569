const slabBytes = 65_536;
/** Larger arrays get their own memory, because a small one keeps the whole shared buffer alive. */
const maxSharedBytes = 8_192;
/** Up to this length, a loop is faster than a view of the source. */
const loopBytes = 48;

/**
 * Creates arrays that the caller can keep. Small ones share a buffer: an array of more than 64 bytes with a buffer of its own costs
 * a microsecond, and so does the first view of a smaller one.
 */
export class Copies {
  #buffer = new ArrayBuffer(0);
  #slab = new Uint8Array(0);
  #used = 0;

  /** An array of zeros. */
  allocate(length: number): Uint8Array {
    if (length > maxSharedBytes) return new Uint8Array(length);
    const at = this.#reserve(length);
    return new Uint8Array(this.#buffer, at, length);
  }

  take(source: Uint8Array, start: number, end: number): Uint8Array {
    const length = end - start;
    if (length > maxSharedBytes) return new Uint8Array(source.subarray(start, end));
    const at = this.#reserve(length);
    copyBytes(source, start, this.#slab, at, length);
    return new Uint8Array(this.#buffer, at, length);
  }

  #reserve(length: number): number {
    if (this.#used + length > this.#slab.length) {
      this.#buffer = new ArrayBuffer(slabBytes);
      this.#slab = new Uint8Array(this.#buffer);
      this.#used = 0;
    }
    this.#used += length;
    return this.#used - length;
  }
}

/** Copies `length` bytes between arrays. Allocates no object for short copies. */
export function copyBytes(source: Uint8Array, from: number, target: Uint8Array, to: number, length: number): void {
  if (length > loopBytes) target.set(source.subarray(from, from + length), to);
  else for (let i = 0; i < length; i++) target[to + i] = source[from + i]!;
}
