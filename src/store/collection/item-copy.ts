import { Copies, type Item, item, noBytes, objectBytes, spend, unfilledBytes } from '#base';

const SCRATCH_BYTES = 262_144;
/** Up to this size, `allocateUnfilled` uses the same allocator as `allocate`. */
const MAX_SMALL_BYTES = 4_096;

const copies = new Copies();
let scratch: Uint8Array | undefined;

/** Allocates memory for items that are being modified. */
export function allocate(length: number): Uint8Array {
  return copies.allocate(length);
}

/** Allocates memory that may be uninitialized. The caller must overwrite all of it. */
export function allocateUnfilled(length: number): Uint8Array {
  return length > MAX_SMALL_BYTES ? unfilledBytes(length) : allocate(length);
}

/**
 * Returns scratch memory that is valid only until the next call. Allocating a new buffer costs several times as much as
 * filling and hashing it.
 */
export function borrowScratch(length: number): Uint8Array {
  if (length > SCRATCH_BYTES) return unfilledBytes(length);
  scratch ??= new Uint8Array(SCRATCH_BYTES);
  return scratch.subarray(0, length);
}

/** Copies a range of an item's bytes, so that the caller can keep them. */
export function copyOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return from === to ? noBytes : copies.take(bytes, from, to);
}

/**
 * Creates an item from copied bytes, and charges its size to the running command's memory allowance. Every item that a
 * collection returns is created here.
 */
export function createMeteredItem(member: Uint8Array, value: Uint8Array, score = 0): Item {
  spend(member.length + value.length + objectBytes);
  return item(member, value, score);
}
