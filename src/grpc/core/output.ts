import { isLent } from '#base';

const slabBytes = 32_768;

/** Larger payloads are not copied. */
const largeBytes = 8_192;

/** Collects output in as few buffers as possible. Returned bytes are never modified later. */
export class Output {
  /** The buffer for small writes. The bytes from `#start` to `#at` have not been added to `#parts` yet. */
  #slab = new Uint8Array(slabBytes);
  #start = 0;
  #at = 0;
  #parts: Uint8Array[] = [];
  #partsBytes = 0;

  get isEmpty(): boolean {
    return this.#at === this.#start && this.#parts.length === 0;
  }

  /** Size of the output that `take` has not returned yet. */
  get size(): number {
    return this.#partsBytes + this.#at - this.#start;
  }

  /** Writes a frame header of nine bytes (RFC 9113 §4.1). */
  frame(length: number, type: number, flags: number, stream: number): void {
    this.#reserve(9);
    const slab = this.#slab;
    const at = this.#at;
    slab[at] = length >>> 16;
    slab[at + 1] = length >>> 8;
    slab[at + 2] = length;
    slab[at + 3] = type;
    slab[at + 4] = flags;
    slab[at + 5] = stream >>> 24;
    slab[at + 6] = stream >>> 16;
    slab[at + 7] = stream >>> 8;
    slab[at + 8] = stream;
    this.#at = at + 9;
  }

  u16(value: number): void {
    this.#reserve(2);
    this.#slab[this.#at++] = value >>> 8;
    this.#slab[this.#at++] = value;
  }

  u32(value: number): void {
    this.#reserve(4);
    this.#slab[this.#at++] = value >>> 24;
    this.#slab[this.#at++] = value >>> 16;
    this.#slab[this.#at++] = value >>> 8;
    this.#slab[this.#at++] = value;
  }

  /** Copies a few bytes. */
  copy(bytes: ArrayLike<number>): void {
    this.#reserve(bytes.length);
    const slab = this.#slab;
    let at = this.#at;
    for (let i = 0; i < bytes.length; i++) slab[at++] = bytes[i]!;
    this.#at = at;
  }

  /** Appends bytes. Large or pooled buffers are not copied, so the caller must not modify them afterwards. */
  bytes(bytes: Uint8Array): void {
    if (bytes.length >= largeBytes || isLent(bytes)) {
      this.#endPart();
      this.#parts.push(bytes);
      this.#partsBytes += bytes.length;
      return;
    }
    this.#reserve(bytes.length);
    this.#slab.set(bytes, this.#at);
    this.#at += bytes.length;
  }

  /** Returns and removes all output, in order. */
  take(): readonly Uint8Array[] {
    this.#endPart();
    const parts = this.#parts;
    this.#parts = [];
    this.#partsBytes = 0;
    return parts;
  }

  /** Ensures that the slab has room for `length` more bytes, by starting a new slab if necessary. */
  #reserve(length: number): void {
    if (this.#at + length <= this.#slab.length) return;
    this.#endPart();
    this.#slab = new Uint8Array(Math.max(slabBytes, length));
    this.#start = 0;
    this.#at = 0;
  }

  /** Moves the slab's pending bytes to `#parts`. */
  #endPart(): void {
    if (this.#at > this.#start) this.#parts.push(this.#slab.subarray(this.#start, this.#at));
    this.#partsBytes += this.#at - this.#start;
    this.#start = this.#at;
  }
}
