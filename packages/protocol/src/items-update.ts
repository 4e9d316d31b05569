import { CollectionType, type Combining, type Item } from '@dcache/base';
import type { ExpireOnly, Expiry } from './expiry.js';

/** Changes of hashes, sets, sorted sets and lists. */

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
  /** `count` of the reply includes the members whose score or value has changed. */
  countsChanged: 32,
} as const;

/** What an `expire` has done with a field. Append only: these numbers are in replies. */
export const FieldOutcome = { unchanged: 0, changed: 1, deleted: 2, missing: 3 } as const;
export type FieldOutcome = (typeof FieldOutcome)[keyof typeof FieldOutcome];

/** The end of a range. `isOpen` excludes the value itself. */
export interface Bound<Value> {
  readonly value: Value;
  readonly isOpen: boolean;
}

/** Selects items. Undefined bounds are the ends of the collection. */
export type ItemRange =
  /** From the rank `from` to `to`, both included. Negative ranks count from the end: -1 is the last item. */
  | { readonly by: 'rank'; readonly from: number; readonly to: number }
  | { readonly by: 'score'; readonly min: Bound<number> | undefined; readonly max: Bound<number> | undefined }
  /** All members must have the same score. */
  | {
      readonly by: 'member';
      readonly min: Bound<Uint8Array> | undefined;
      readonly max: Bound<Uint8Array> | undefined;
    }
  /** `count` different items. `seed` is a random integer below 2^32, so that all nodes select the same ones. */
  | { readonly by: 'random'; readonly count: number; readonly seed: number };

/** The side of a list: 0 is the beginning, -1 the end. */
export type ListEnd = 0 | -1;

export type ItemsOperation =
  /**
   * Adds items, or replaces those with the same member. `rules` are bits of `PutRule`. `count` of the reply is the
   * number of new members. With `PutRule.add`, `value` is the sum: decimal, or the item of a sorted set. It is
   * undefined if a rule has prevented the change.
   */
  | { readonly type: typeof ItemsOperationType.put; readonly items: readonly Item[]; readonly rules: number }
  /** Removes members. `count` of the reply is the number of those that existed. */
  | { readonly type: typeof ItemsOperationType.remove; readonly members: readonly Uint8Array[] }
  /**
   * Removes up to `most` selected items, starting from the end of the range if `isReverse` is set. With `isOutside`,
   * removes the items outside the range instead. The reply's `count` is the number removed. With `isReturned`, its
   * `value` holds them in removal order (see `readItems`).
   */
  | {
      readonly type: typeof ItemsOperationType.cut;
      readonly range: ItemRange;
      readonly most: number;
      readonly isReverse: boolean;
      readonly isOutside: boolean;
      readonly isReturned: boolean;
    }
  /**
   * Adds elements to a list in their order, before the one at the rank `at`. -1 is the end of the list. `count` of the
   * reply is the new length.
   */
  | { readonly type: typeof ItemsOperationType.insert; readonly at: number; readonly elements: readonly Uint8Array[] }
  /**
   * Removes the elements of a list that are equal to `element`, at most `most`, beginning at its end with `isReverse`.
   * `count` of the reply is their number.
   */
  | {
      readonly type: typeof ItemsOperationType.drop;
      readonly element: Uint8Array;
      readonly most: number;
      readonly isReverse: boolean;
    }
  /**
   * Adds an element to a list, before or after the first one that is equal to `pivot`. `count` of the reply is the new
   * length. The reply is `notFound` without such an element. Then `count` is the length of the list.
   */
  | {
      readonly type: typeof ItemsOperationType.beside;
      readonly element: Uint8Array;
      readonly pivot: Uint8Array;
      readonly isAfter: boolean;
    }
  /**
   * Replaces the element of a list at the rank `at`, which can be negative. The reply is `notFound` if there is none.
   * Then `count` is the length of the list.
   */
  | { readonly type: typeof ItemsOperationType.replace; readonly at: number; readonly element: Uint8Array }
  /**
   * Moves one item to the key `to`, which may be the same key. A list element moves from end `from` to end `at`. For
   * other types, `member` moves. The reply's `value` is the element, or the reply is `notFound` if there is none.
   */
  | {
      readonly type: typeof ItemsOperationType.transfer;
      readonly to: Uint8Array;
      readonly member: Uint8Array;
      readonly from: ListEnd;
      readonly at: ListEnd;
    }
  /**
   * Replaces the key with a union, intersection or difference of sets and sorted sets. Each node computes it, so the
   * members are not logged. The reply's `count` is the result's size.
   */
  | {
      readonly type: typeof ItemsOperationType.combine;
      readonly keys: readonly Uint8Array[];
      readonly combining: Combining;
    }
  /**
   * Replaces the key with a range of the sorted set at `from`. Skips `offset` items, then takes up to `most`, or all if
   * that is negative. `isReverse` counts from the end of the range. The reply's `count` is the result's size.
   */
  | {
      readonly type: typeof ItemsOperationType.select;
      readonly from: Uint8Array;
      readonly range: Exclude<ItemRange, { readonly by: 'random' }>;
      readonly offset: number;
      readonly most: number;
      readonly isReverse: boolean;
    }
  /**
   * Replaces the key with a sorted list of the elements of a list, set or sorted set. `offset` and `most` work as in
   * `select`. The order `none` keeps the existing order, but sorts a set as text. The reply's `count` is the result's
   * size. If a numeric sort finds a non-number, the reply is `notInteger` with `count` 3.
   */
  | {
      readonly type: typeof ItemsOperationType.sort;
      readonly from: Uint8Array;
      readonly order: 'number' | 'text' | 'none';
      readonly isDescending: boolean;
      readonly offset: number;
      readonly most: number;
    }
  /**
   * Changes the expiry of hash fields. A time in the past deletes them. The reply's `value` has one `FieldOutcome` per
   * field. With `isReturned`, it instead has the existing fields, without duplicates (see `readItems`).
   */
  | {
      readonly type: typeof ItemsOperationType.expire;
      readonly members: readonly Uint8Array[];
      readonly expiry: Expiry;
      readonly only: ExpireOnly;
      readonly isReturned: boolean;
    }
  /**
   * Sets fields of a hash with their expiry times. Without `expiry`, the score of each item is its time, or 0 for none.
   * With the rule `absent` or `present`, nothing changes unless it holds for all fields. `count` of the reply is 1 if
   * they were set, else 0.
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

/**
 * The names of changes for `notify-keyspace-events`, as in Redis. Append only: the log contains the position of a name.
 */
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
 * Changes the collection of a key, or creates one. The reply is `wrongType` if the key has another type. An empty
 * collection is deleted. If nothing changes, neither does the revision.
 */
export interface ItemsChange {
  readonly collection: CollectionType;
  readonly operation: ItemsOperation;
  /**
   * The keyspace event. A transfer instead emits one event per side, and an `expire` emits the event for its effect.
   */
  readonly event: ItemsEvent;
  /**
   * Deletes the entry first, whatever its type. For commands that store a result. Always true for `combine`, `select`
   * and `sort`.
   */
  readonly replaces: boolean;
  /** Time to live of a new entry, in milliseconds. Undefined means no limit. An existing entry keeps its own. */
  readonly newTtlMs?: number;
}
