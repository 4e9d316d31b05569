/*
 * The row of an entry has five 32-bit words:
 *
 *     0   position, low 32 of its 39 bits
 *     1   position, high 7 │ state bits: 4 │ revision, high 21
 *     2   id of the next older entry in the queue
 *     3   id of the next newer entry; in a free row, the next free id
 *     4   revision, low 32
 *
 * A position is `segment number * segment size + offset`, with the segment size rounded up to a power of two. This is
 * enough for 512 GiB. The high parts share a word because revisions are below 2^53.
 */
export const STRIDE = 5;
const POSITION = 0;
const PACKED = 1;
export const OLDER = 2;
export const NEWER = 3;
const REVISION = 4;

const POSITION_BITS = 39;
// The fields of the `PACKED` word.
const POSITION_SHIFT = 25;
const BITS_SHIFT = 21;
const BITS_MASK = 0xf;
const REVISION_MASK = 0x1f_ffff;

/** Reads and writes the words of rows. `page` is the page of a row, and `at` the position of the row in it. */
export class RowLayout {
  /** Number of bits of an offset within a segment. */
  readonly #offsetBits: number;
  readonly #offsetMask: number;

  /** `segmentBytes` is at most 64 MiB. */
  constructor(segmentBytes: number) {
    this.#offsetBits = Math.ceil(Math.log2(segmentBytes));
    this.#offsetMask = 2 ** this.#offsetBits - 1;
  }

  offset(page: Uint32Array, at: number): number {
    return page[at + POSITION]! & this.#offsetMask;
  }

  segment(page: Uint32Array, at: number): number {
    const high = page[at + PACKED]! >>> POSITION_SHIFT;
    return (page[at + POSITION]! >>> this.#offsetBits) | (high << (32 - this.#offsetBits));
  }

  setPosition(page: Uint32Array, at: number, segment: number, offset: number): void {
    page[at + POSITION] = (segment << this.#offsetBits) | offset;
    const high = segment >>> (32 - this.#offsetBits);
    page[at + PACKED] = (high << POSITION_SHIFT) | (page[at + PACKED]! & (2 ** POSITION_SHIFT - 1));
  }
}

/** Returns the maximum number of segments of this size that a row can address. */
export function maxSegments(segmentBytes: number): number {
  return 2 ** (POSITION_BITS - Math.ceil(Math.log2(segmentBytes)));
}

/** Returns an entry's four state bits. See `Bit` in `entries.ts`. */
export function bitsOf(page: Uint32Array, at: number): number {
  return (page[at + PACKED]! >>> BITS_SHIFT) & BITS_MASK;
}

export function setBits(page: Uint32Array, at: number, bits: number): void {
  page[at + PACKED] = (page[at + PACKED]! & ~(BITS_MASK << BITS_SHIFT)) | (bits << BITS_SHIFT);
}

export function revisionOf(page: Uint32Array, at: number): number {
  return (page[at + PACKED]! & REVISION_MASK) * 0x1_0000_0000 + page[at + REVISION]!;
}

export function setRevision(page: Uint32Array, at: number, revision: number): void {
  // The array keeps the low 32 bits, and `|` truncates the quotient to the high bits.
  page[at + REVISION] = revision;
  page[at + PACKED] = (page[at + PACKED]! & ~REVISION_MASK) | (revision / 0x1_0000_0000);
}
