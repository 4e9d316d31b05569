/**
 * Operations that modify hashes, sets, sorted sets, lists and streams. An item is one field, member, element or entry
 * of such a collection, and its rank is its zero-based position.
 */

import { CollectionType, type Combining, type Item } from '#base';
import type { ExpireOnly, Expiry } from './expiry.ts';

// Append only: these numbers are in the log.
export const ItemsOperationType = {
  put: 1,
  remove: 2,
  cut: 3,
  insert: 4,
  replace: 5,
  transfer: 6,
  drop: 7,
  beside: 8,
  combine: 9,
  select: 10,
  sort: 11,
  expire: 12,
  putTimed: 13,
} as const;
export type ItemsOperationType = (typeof ItemsOperationType)[keyof typeof ItemsOperationType];

/** Bits that restrict or change what a `put` does. Append only: they are in the log. */
export const PutRule = {
  /** Only adds new members. */
  absent: 1,
  /** Only changes existing members. */
  present: 2,
  /** Changes the score of an existing member only if the new one is greater. */
  greater: 4,
  /** Changes the score of an existing member only if the new one is lower. */
  less: 8,
  /**
   * Increments the existing number, or 0 for a new member. Hash values must be 64-bit decimal integers. The operation
   * must have exactly one item.
   */
  add: 16,
  /** Makes the reply's `count` also include members whose score or value changed. */
  countsChanged: 32,
} as const;

/** The effect of an `expire` on one field. Append only: these numbers appear in replies. */
export const FieldOutcome = { unchanged: 0, changed: 1, deleted: 2, missing: 3 } as const;
export type FieldOutcome = (typeof FieldOutcome)[keyof typeof FieldOutcome];

/** One end of a range. If `isOpen` is set, the bound is exclusive. */
export interface Bound<Value> {
  readonly value: Value;
  readonly isOpen: boolean;
}

/** Selects a range of items. An undefined bound leaves that side unbounded. */
export type ItemRange =
  /** Ranks `from` to `to`, inclusive. Negative ranks count from the end: -1 is the last item. */
  | { readonly by: 'rank'; readonly from: number; readonly to: number }
  | { readonly by: 'score'; readonly min: Bound<number> | undefined; readonly max: Bound<number> | undefined }
  /** A lexicographic range. All members must have the same score. */
  | {
      readonly by: 'member';
      readonly min: Bound<Uint8Array> | undefined;
      readonly max: Bound<Uint8Array> | undefined;
    }
  /** `count` distinct random items. `seed`, an integer below 2^32, makes all nodes select the same items. */
  | { readonly by: 'random'; readonly count: number; readonly seed: number };

/** An end of a list: 0 for the head, or -1 for the tail. */
export type ListEnd = 0 | -1;

export type ItemsOperation =
  /**
   * Adds items, replacing any that have the same member. `rules` is a bit mask of `PutRule` values. The reply's `count`
   * is the number of new members. If `PutRule.add` is set, the reply's `value` is the sum: decimal text for a hash, or
   * an encoded item for a sorted set. It is undefined if a rule prevented the change.
   */
  | { readonly type: typeof ItemsOperationType.put; readonly items: readonly Item[]; readonly rules: number }
  /** Removes members. The reply's `count` is the number of members removed. */
  | { readonly type: typeof ItemsOperationType.remove; readonly members: readonly Uint8Array[] }
  /**
   * Removes up to `most` selected items, starting from the end of the range if `isReverse` is set. If `isOutside` is
   * set, removes the items outside the range instead. The reply's `count` is the number removed. If `isReturned` is
   * set, the reply's `value` holds the items in removal order (see `readItems`).
   */
  | {
      readonly type: typeof ItemsOperationType.cut;
      readonly range: ItemRange;
      /** The maximum number of items to remove. */
      readonly most: number;
      readonly isReverse: boolean;
      readonly isOutside: boolean;
      readonly isReturned: boolean;
    }
  /**
   * Inserts elements into a list, in order, before the element at rank `at`. -1 appends them. The reply's `count` is
   * the new length.
   */
  | { readonly type: typeof ItemsOperationType.insert; readonly at: number; readonly elements: readonly Uint8Array[] }
  /**
   * Removes up to `most` occurrences of `element` from a list, starting from the tail if `isReverse` is set. The
   * reply's `count` is the number removed.
   */
  | {
      readonly type: typeof ItemsOperationType.drop;
      readonly element: Uint8Array;
      /** The maximum number of occurrences to remove. */
      readonly most: number;
      readonly isReverse: boolean;
    }
  /**
   * Inserts an element into a list, before or after the first occurrence of `pivot`. The reply is `notFound` if the
   * list does not contain `pivot`. In either case, the reply's `count` is the list's resulting length.
   */
  | {
      readonly type: typeof ItemsOperationType.beside;
      readonly element: Uint8Array;
      readonly pivot: Uint8Array;
      readonly isAfter: boolean;
    }
  /**
   * Replaces the list element at rank `at`, which may be negative. The reply is `notFound` if the rank is out of range.
   * In either case, the reply's `count` is the list's length.
   */
  | { readonly type: typeof ItemsOperationType.replace; readonly at: number; readonly element: Uint8Array }
  /**
   * Moves one item to another collection, as in LMOVE and SMOVE. The reply's `value` is the element, or the reply is
   * `notFound` if there is none.
   */
  | {
      readonly type: typeof ItemsOperationType.transfer;
      /** The destination key, which may be the same as the source key. */
      readonly to: Uint8Array;
      /** The member to move. Ignored for lists. */
      readonly member: Uint8Array;
      /** For lists, the end of the source to pop from. */
      readonly from: ListEnd;
      /** For lists, the end of the destination to push to. */
      readonly at: ListEnd;
    }
  /**
   * Replaces the key with a union, intersection or difference of sets and sorted sets. Each node computes it, so the
   * members are not logged. The reply's `count` is the result's size.
   */
  | {
      readonly type: typeof ItemsOperationType.combine;
      readonly keys: readonly Uint8Array[];
      /** The set operation, the weight of each key, and how scores are aggregated. */
      readonly combining: Combining;
    }
  /**
   * Replaces the key with a range of the sorted set at the key `from`, after skipping `offset` items. `isReverse`
   * counts from the end of the range. The reply's `count` is the result's size.
   */
  | {
      readonly type: typeof ItemsOperationType.select;
      readonly from: Uint8Array;
      readonly range: Exclude<ItemRange, { readonly by: 'random' }>;
      readonly offset: number;
      /** The maximum number of items in the result. A negative number means no limit. */
      readonly most: number;
      readonly isReverse: boolean;
    }
  /**
   * Replaces the key with a sorted list of the elements of the list, set or sorted set at the key `from`, after
   * skipping `offset` elements. The order `none` keeps the existing order, but sorts a set as text. The reply's `count`
   * is the result's size. If a numeric sort finds a non-number, the reply is `notInteger` with `count` 3.
   */
  | {
      readonly type: typeof ItemsOperationType.sort;
      readonly from: Uint8Array;
      readonly order: 'number' | 'text' | 'none';
      readonly isDescending: boolean;
      readonly offset: number;
      /** The maximum number of elements in the result. A negative number means no limit. */
      readonly most: number;
    }
  /**
   * Changes the expiry of hash fields. A time in the past deletes them. The reply's `value` holds one `FieldOutcome`
   * per field. If `isReturned` is set, it instead holds the fields that existed, without duplicates (see `readItems`).
   */
  | {
      readonly type: typeof ItemsOperationType.expire;
      readonly members: readonly Uint8Array[];
      readonly expiry: Expiry;
      /** The condition that a field must meet for its expiry to change. */
      readonly only: ExpireOnly;
      readonly isReturned: boolean;
    }
  /**
   * Sets hash fields and their expiry times. If `expiry` is undefined, each item's score is its expiry time, or 0 for
   * none. An `absent` or `present` rule must hold for every field, or nothing changes. The reply's `count` is 1 if the
   * fields were set, and 0 otherwise.
   */
  | {
      readonly type: typeof ItemsOperationType.putTimed;
      readonly items: readonly Item[];
      readonly rules: number;
      readonly expiry: Expiry | undefined;
    };

/** Builds the operation that restores items from a dump or backup. For a hash, their scores hold the expiry times. */
export function restoring(collection: CollectionType, items: readonly Item[]): ItemsOperation {
  if (collection === CollectionType.list)
    return { type: ItemsOperationType.insert, at: -1, elements: items.map(({ value }) => value) };
  return collection === CollectionType.hash && items.some(({ score }) => score !== 0)
    ? { type: ItemsOperationType.putTimed, items, rules: 0, expiry: undefined }
    : { type: ItemsOperationType.put, items, rules: 0 };
}

/** Redis's event names for `notify-keyspace-events`. Append only: the log stores indexes into this array. */
export const itemsEvents = [
  'hset',
  'hincrby',
  'hincrbyfloat',
  'hdel',
  'sadd',
  'srem',
  'spop',
  'sinterstore',
  'sunionstore',
  'sdiffstore',
  'zadd',
  'zincr',
  'zrem',
  'zpopmin',
  'zpopmax',
  'zremrangebyrank',
  'zremrangebyscore',
  'zremrangebylex',
  'zrangestore',
  'zinterstore',
  'zunionstore',
  'zdiffstore',
  'lpush',
  'rpush',
  'lpop',
  'rpop',
  'linsert',
  'lset',
  'lrem',
  'ltrim',
  'sortstore',
  'restore',
  'copy_to',
  'xadd',
  'xdel',
  'xtrim',
  'xsetid',
  'xgroup-create',
  'xgroup-createconsumer',
  'xgroup-delconsumer',
  'xgroup-destroy',
  'xgroup-setid',
  /** Emits no event. Used for silent changes, and for the additional parts of a change that is already reported. */
  'quiet',
  'georadiusstore',
  'geosearchstore',
  'hexpire',
  'hpersist',
  'hexpired',
] as const;
export type ItemsEvent = (typeof itemsEvents)[number];

/**
 * Modifies a key's collection, creating it if necessary. The reply is `wrongType` if the key holds a different type. A
 * collection that becomes empty is deleted. If nothing changes, neither does the revision.
 */
export interface ItemsChange {
  readonly collection: CollectionType;
  readonly operation: ItemsOperation;
  /**
   * The keyspace event. A transfer instead emits one event per side, and an `expire` emits the event for its effect.
   */
  readonly event: ItemsEvent;
  /**
   * Whether to delete the existing entry first, regardless of its type. Used by commands that store a result, and
   * always true for `combine`, `select` and `sort`.
   */
  readonly replaces: boolean;
  /** A new entry's TTL in milliseconds, or undefined for no expiry. An existing entry keeps its TTL. */
  readonly newTtlMs?: number;
}
