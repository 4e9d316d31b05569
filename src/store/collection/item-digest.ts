import { CollectionType, copyBytes, type Item, putBytes } from '#base';
import { Digest } from '../hashing/digest.ts';
import { borrowScratch } from './item-copy.ts';

/** A list element's hash, as two 32-bit halves. */
export type ElementHash = readonly [number, number];

const SCORE_BYTES = 8;
const SCRATCH_BYTES = 1_024;
/** A sentinel hash that precedes the first element and follows the last. */
const END: ElementHash = [0, 0];

/**
 * Computes each item's contribution to a collection's digest. A list element's contribution also depends on its
 * predecessor, so that the digest reflects the order. The digest is a sum, so a change affects only the contributions
 * of adjacent elements.
 */
export class ItemDigest {
  readonly #hash = new Digest();
  readonly #scratch = new DataView(new ArrayBuffer(SCRATCH_BYTES));
  readonly #scratchBytes = new Uint8Array(this.#scratch.buffer);

  /** Adds (`sign` 1) or subtracts (`sign` -1) the contribution of an item of any type except a list. */
  updateItem(digest: Digest, type: CollectionType, { member, value, score }: Item, sign: 1 | -1): void {
    const isSorted = type === CollectionType.sortedSet;
    const length = member.length + (isSorted ? SCORE_BYTES : value.length);
    const bytes = length <= SCRATCH_BYTES ? this.#scratchBytes : borrowScratch(length);
    const content = length <= SCRATCH_BYTES ? this.#scratch : new DataView(bytes.buffer);
    putBytes(bytes, 0, member);
    if (isSorted) content.setFloat64(member.length, score);
    else putBytes(bytes, member.length, value);
    // Hash the member's length too, so that the boundary between the member and the value affects the result.
    digest.hashBytes(content, 0, length, member.length, 0);
    if (sign === 1) digest.add();
    else digest.subtract();
  }

  /** Like `updateItem`, for an item in a page. `bytes` is the combined length of its member and value. */
  updateItemAt(digest: Digest, view: DataView, at: number, bytes: number, memberBytes: number, sign: 1 | -1): void {
    digest.hashBytes(view, at, bytes, memberBytes, 0);
    if (sign === 1) digest.add();
    else digest.subtract();
  }

  /** Like `updateItem`, for a sorted set member in a page. The member and its score must fit in `SCRATCH_BYTES`. */
  updateScoredItem(
    digest: Digest,
    bytes: Uint8Array,
    at: number,
    memberBytes: number,
    score: number,
    sign: 1 | -1,
  ): void {
    copyBytes(bytes, at, this.#scratchBytes, 0, memberBytes);
    this.#scratch.setFloat64(memberBytes, score);
    this.updateItemAt(digest, this.#scratch, 0, memberBytes + SCORE_BYTES, memberBytes, sign);
  }

  /** Hashes a list element, for `updateLink`. */
  hashOf(element: Uint8Array): ElementHash {
    const { length } = element;
    if (length > SCRATCH_BYTES) return this.hashAt(new DataView(element.buffer, element.byteOffset, length), 0, length);
    this.#scratchBytes.set(element);
    return this.hashAt(this.#scratch, 0, length);
  }

  /** Like `hashOf`, for an element in a page. */
  hashAt(view: DataView, at: number, length: number): ElementHash {
    // An element has no metadata to hash, so the two extra numbers are constants. They are part of the format.
    return this.#hash.hashBytes(view, at, length, 1, 0).term;
  }

  /** Adds or removes the contribution of two adjacent elements. Undefined stands for an end of the list. */
  updateLink(digest: Digest, before: ElementHash | undefined, after: ElementHash | undefined, sign: 1 | -1): void {
    if (!before && !after) return;
    const left = before ?? END;
    const right = after ?? END;
    // A number holds only 52 bits of a hash, so the third number combines the upper 12 bits of both hashes.
    digest.hashNumbers(lowBits(left), lowBits(right), (left[1] >>> 20) * 4_096 + (right[1] >>> 20));
    if (sign === 1) digest.add();
    else digest.subtract();
  }
}

/** The lowest 52 bits of a hash. */
function lowBits(hash: ElementHash): number {
  return hash[0] + (hash[1] & 0xf_ffff) * 2 ** 32;
}
