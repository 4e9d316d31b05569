/** Redis collection types. `#store` implements them, and `#protocol` describes changes to them. */

import type { ViewedBytes } from '../bytes/copies.ts';
import type { Steps } from '../steps.ts';

// Append only: these numbers are in the log, in snapshots and in the flags of entries.
export const CollectionType = { hash: 1, set: 2, sortedSet: 3, list: 4, stream: 5 } as const;
export type CollectionType = (typeof CollectionType)[keyof typeof CollectionType];

/** The names of the types in Redis. */
export const collectionNames: Readonly<Record<CollectionType, string>> = {
  [CollectionType.hash]: 'hash',
  [CollectionType.set]: 'set',
  [CollectionType.sortedSet]: 'zset',
  [CollectionType.list]: 'list',
  [CollectionType.stream]: 'stream',
};

/** One item of a collection. Create it with `item`, so that all items have the same hidden class in V8. */
export interface Item {
  /** The field of a hash, the member of a set or sorted set, or a key in a stream. Empty in a list. */
  readonly member: Uint8Array;
  /** The value of a field or key, or the element of a list. Otherwise empty. */
  readonly value: Uint8Array;
  /** The score in a sorted set, never NaN. For a hash field in the RDB format, its expiry time. Otherwise 0. */
  readonly score: number;
}

export const noBytes: Uint8Array = new Uint8Array();

export function item(member: Uint8Array, value: Uint8Array = noBytes, score = 0): Item {
  return { member, value, score };
}

/** Receives the items of a reply. `ItemPacker` implements it. */
export interface ItemSink {
  /** The array for the item that was added last. */
  readonly target: ViewedBytes;
  /** Adds an item. The caller must write its member and then its value to `target`, at the returned offset. */
  add(memberBytes: number, valueBytes: number, score: number): number;
  addItem(item: Item): void;
}

/**
 * A read-only view of a collection. Sorted sets are ordered by score and then by member, lists by position, and streams
 * by key. The order of hashes and sets is arbitrary, but the same on all replicas. An item's rank is its zero-based
 * position in this order.
 *
 * The view is valid only until the store changes, so use it within the current event loop turn or call `keep`. All
 * results are copies.
 */
export interface Collection {
  readonly type: CollectionType;
  /** The number of items. */
  readonly size: number;
  /** Logical size of the items in bytes, as counted against the store's memory limit. */
  readonly bytes: number;

  /**
   * The number of fields of a hash that have an expiry time, including expired ones that the log has not removed yet.
   */
  readonly expiring: number;
  /**
   * The number of fields that have expired but are not removed yet. They do not count as items, but the first read by
   * rank must locate them all.
   */
  readonly hidden: number;
  /** The earliest expiry time of any field, or 0. */
  readonly firstExpiryMs: number;
  /** The expiry time of a field, in log time. 0 if it has none. */
  expiryOf(member: Uint8Array): number;
  /** Returns a view that omits the fields that have expired by `nowMs`, or this object if there are none. */
  asOf(nowMs: number): Collection;
  /** Finds an item by its member. Not for lists. */
  find(member: Uint8Array): Item | undefined;
  /** Like `find(member) !== undefined`, but does not copy the item. */
  has(member: Uint8Array): boolean;
  /** The rank of a member of a sorted set or stream. */
  rankOf(member: Uint8Array): number | undefined;
  /** Counts the sorted set members whose score is less than `score`. With `orEqual`, equal scores count too. */
  countBelow(score: number, orEqual: boolean): number;
  /**
   * Counts the members of a sorted set or stream that sort bytewise before `member`, including `member` itself if
   * `orEqual` is set. As in Redis, the result is unspecified if a sorted set's scores are not all equal.
   */
  countBefore(member: Uint8Array, orEqual: boolean): number;

  /**
   * Searches a list for `element`, starting at `rank` and moving in the direction of `step`. Returns the rank of the
   * first match. If `max` is given, compares at most that many elements.
   */
  search(element: Uint8Array, rank: number, step: 1 | -1, max?: number): number | undefined;

  /** Returns the item at `rank`, or undefined if the rank is out of range. Works for every collection type. */
  at(rank: number): Item | undefined;
  /** Returns up to `count` items starting at `rank`, moving backwards if `step` is -1. */
  range(rank: number, count: number, step?: 1 | -1): Item[];
  /** Like `range`, but creates no object for each item. All `count` items must exist, and there must be at least one. */
  packedRange(rank: number, count: number, step: 1 | -1): readonly Uint8Array[];
  /** Adds the item at `rank`, which must exist, to `packer`. */
  packItem(rank: number, packer: ItemSink): void;
  /**
   * Returns one page of a hash, set or sorted set. Start with cursor 0, then pass each page's `next` until it is 0
   * again. An item that exists throughout the scan is returned at least once, regardless of other changes. A page has
   * about `count` items, but a small collection is returned in full.
   */
  scan(cursor: number, count: number): { readonly items: readonly Item[]; readonly next: number };

  /**
   * Returns a snapshot of the items that stays valid while the store changes, for replies that take several event loop
   * turns. Takes constant time. The caller must call `release`.
   */
  keep(): KeptCollection;
  /**
   * Returns a private, mutable copy in constant time. Only allowed within `Store.attempt`, which discards the copy when
   * it ends.
   */
  draft(): CollectionDraft;
}

export interface KeptCollection extends Collection {
  /** Locates the expired (`hidden`) fields in steps, so that the first read by rank does not have to find them all. */
  findingHidden(): Steps<void>;
  /** Frees the snapshot's memory. Safe to call more than once. */
  release(): void;
}

/** A list of ranks, as a plain or typed array. */
export type Ranks = ArrayLike<number>;

/** A collection that can be changed. It can be empty. */
export interface CollectionDraft extends Collection {
  /**
   * Adds an item, or replaces the one with the same member. Returns whether it is new. Not for lists. Replacing a hash
   * field clears its expiry time.
   */
  put(item: Item): boolean;
  /** Sets the expiry time of a field that exists. 0 removes it. The time must be later than the store's time. */
  expire(member: Uint8Array, expiresAtMs: number): void;
  /** Removes a member. Returns whether it existed. Not for lists. */
  remove(member: Uint8Array): boolean;
  /** Removes `count` items, beginning with the one at `rank`. They must exist. */
  removeAt(rank: number, count: number): void;
  /** Like `removeAt`, but incremental. Do not use the collection until all steps have finished. */
  removingAt(rank: number, count: number): Steps<void>;
  /**
   * Removes the items at these ranks, in steps, and calls `visit` for each in order. The ranks must be valid and
   * ascending. For many items, this is faster than `removeAt`.
   */
  removingEach(ranks: Ranks, visit?: (item: Item) => void): Steps<void>;
  /** Inserts a list element before the element at `rank`, or appends it if `rank` equals `size`. */
  insert(rank: number, element: Uint8Array): void;
  /** Like `insert`, for several elements in order. This is faster than inserting them one by one. */
  insertAll(rank: number, elements: readonly Uint8Array[]): void;
  /** Replaces an element of a list. */
  replace(rank: number, element: Uint8Array): void;
  /**
   * Replaces this draft's items with those of `other`, which must not belong to a key and cannot be used afterwards.
   */
  become(other: CollectionDraft): void;
}

/** How sets and sorted sets are combined. The members of a set have the score 1. */
export interface Combining {
  readonly how: 'union' | 'intersection' | 'difference';
  /** The score multiplier for each collection. Missing weights default to 1. */
  readonly weights: readonly number[];
  /** How a member's scores from different collections are combined. */
  readonly aggregate: 'sum' | 'min' | 'max';
}

/** The position and mask of the entry flag bits that hold the collection type. The bits are 0 for a plain value. */
const typeShift = 9;
const typeMask = 0b111;

/** Extracts the collection type from an entry's flags. Returns undefined for a plain value. */
export function collectionTypeOf(flags: number): CollectionType | undefined {
  const type = (flags >>> typeShift) & typeMask;
  return type === 0 ? undefined : (type as CollectionType);
}

/** Returns the entry flags for a collection type. */
export function collectionFlags(type: CollectionType): number {
  return type << typeShift;
}

const streamEntryPrefix = 1;

/**
 * Returns the range of ranks that clients can see. A stream also stores metadata and consumer groups as items; only
 * members that start with `streamEntryPrefix` are stream entries.
 */
export function visibleRanks(collection: Collection): { readonly at: number; readonly count: number } {
  if (collection.type !== CollectionType.stream) return { at: 0, count: collection.size };
  const orEqual = false;
  const at = collection.countBefore(Uint8Array.of(streamEntryPrefix), orEqual);
  return { at, count: collection.countBefore(Uint8Array.of(streamEntryPrefix + 1), orEqual) - at };
}
