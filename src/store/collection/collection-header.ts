import { CollectionType } from '#base';
import { Digest } from '../hashing/digest.ts';
import { wordAt, writeWord } from './words.ts';

/** The encoded size of a `CollectionHeader`. */
export const HEADER_BYTES = 24;

/** Items longer than this are stored in overflow pages. */
const MAX_SHORT_BYTES = 480;

/**
 * Returns an item's logical size in one tree, which approximates its memory use. A short item counts its slot and its
 * share of a partly filled page. A long item counts whole overflow pages. The numbers are part of the format, because
 * logical sizes determine evictions.
 */
function sizeInTree(bytes: number): number {
  return bytes <= MAX_SHORT_BYTES ? Math.ceil(1.5 * (bytes + 8)) : 1_024 * Math.ceil(bytes / 1_008) + 64;
}

/** Logical size of an item in a tree. A member of a sorted set is stored in two trees. */
export function itemSize(type: CollectionType, memberBytes: number, valueBytes: number): number {
  const size = sizeInTree(memberBytes + valueBytes);
  // The 12 bytes cover the score, which takes 4 bytes in one tree and 8 in the other.
  return type === CollectionType.sortedSet ? size + sizeInTree(memberBytes + 12) : size;
}

/**
 * The summary that an entry stores as its value when its items are in trees: `count:u64 | logical bytes:u64 |
 * digest:u32, u32`. All of it depends only on the items, and not on their pages.
 */
export class CollectionHeader {
  count = 0;
  bytes = 0;
  digest: Digest;

  constructor(count = 0, bytes = 0, digest: Digest = new Digest()) {
    this.count = count;
    this.bytes = bytes;
    this.digest = digest;
  }

  static read(bytes: Uint8Array, at: number): CollectionHeader {
    const digest = new Digest(wordAt(bytes, at + 16), wordAt(bytes, at + 20));
    return new CollectionHeader(uint64At(bytes, at), uint64At(bytes, at + 8), digest);
  }

  /** Resets the header to describe an empty collection. */
  clear(): void {
    this.count = 0;
    this.bytes = 0;
    this.digest = new Digest();
  }

  copy(): CollectionHeader {
    return new CollectionHeader(this.count, this.bytes, new Digest(this.digest.a, this.digest.b));
  }

  /** Encodes the header into a shared buffer, which is valid until any header is encoded again. */
  encode(): Uint8Array {
    writeWord(encodeBuffer, 0, Math.floor(this.count / 2 ** 32));
    writeWord(encodeBuffer, 4, this.count);
    writeWord(encodeBuffer, 8, Math.floor(this.bytes / 2 ** 32));
    writeWord(encodeBuffer, 12, this.bytes);
    writeWord(encodeBuffer, 16, this.digest.a);
    writeWord(encodeBuffer, 20, this.digest.b);
    return encodeBuffer;
  }
}

const encodeBuffer = new Uint8Array(HEADER_BYTES);

/** Reads the items' logical size from an encoded header. */
export function treeBytesAt(bytes: Uint8Array, at: number): number {
  return uint64At(bytes, at + 8);
}

function uint64At(bytes: Uint8Array, at: number): number {
  return wordAt(bytes, at) * 2 ** 32 + wordAt(bytes, at + 4);
}
