/*
 * The layout of the index that other threads read. A shard has the entries whose hashes begin with the same bits.
 *
 *     directory   u32 for each value of the hash's high 16 bits: the number of the shard
 *     slab        32 shards
 *     shard       sequence:u32 | slots:u32 | omitted:u32 | 5 unused words | 1,024 slots of 6 words
 *     slot        hash | segment | offset | revision, low 32 | expiry time, low 32 |
 *                 revision, high 16 : expiry time, high 16
 *
 * The sequence is odd while the shard is being modified. `slots` counts the used slots, and `omitted` the entries
 * that did not fit in the shard.
 */
export const DIRECTORY_BITS = 16;
export const SHARDS_PER_SLAB = 32;
export const SLOTS = 1024;
export const SLOT_WORDS = 6;
export const HEAD_WORDS = 8;
export const SHARD_WORDS: number = HEAD_WORDS + SLOTS * SLOT_WORDS;

/** Size of the smallest index: the directory and one slab. */
export const MIN_INDEX_BYTES: number = 4 * (2 ** DIRECTORY_BITS + SHARDS_PER_SLAB * SHARD_WORDS);

/** Word offsets within a shard's header. */
export const Head = { sequence: 0, slots: 1, omitted: 2 } as const;

/** Word offsets within a slot. */
export const Slot = { hash: 0, segment: 1, offset: 2, revision: 3, expiry: 4, high: 5 } as const;

/** The segment ID that marks an empty slot. */
export const EMPTY = 0;
/** The segment ID that marks an entry as readable only by the writer. */
export const PRIVATE = 1;

/** Revisions and expiry times must be below this to fit in a slot without being mistaken for `NUMBERS_TOO_LARGE`. */
export const MAX_NUMBER: number = 2 ** 48 - 2 ** 32;
/** The `high` word of a slot whose revision or expiry time does not fit. Only the writer can read such an entry. */
export const NUMBERS_TOO_LARGE = -1;

/**
 * The header lives as long as the `StoreSharing`. It holds the current index's number, log time, a sequence number that
 * is odd while a multi-entry operation is running, and the `EvictionHistory` clocks. `HEADER_INDEX` and
 * `HEADER_SEQUENCE` index 32-bit words, while the others index 64-bit floats, so the fields do not overlap.
 */
export const HEADER_BYTES = 64;
export const HEADER_INDEX = 0;
export const HEADER_NOW_MS = 1;
export const HEADER_SEQUENCE = 4;
export const HEADER_SMALL_CLOCK = 3;
export const HEADER_MAIN_CLOCK = 4;

/** Returns the directory position that holds the shard number for a hash. */
export function directoryIndex(hash: number): number {
  return hash >>> (32 - DIRECTORY_BITS);
}

/** The slot where the search for a hash begins. */
export function homeSlotOf(hash: number): number {
  return hash & (SLOTS - 1);
}

/**
 * Creates the view of a slab. Its length is explicit, because a view that tracks a mapped buffer's length is slower.
 */
export function slabOf(buffer: ArrayBufferLike): Int32Array {
  return new Int32Array(buffer, 0, SHARDS_PER_SLAB * SHARD_WORDS);
}
