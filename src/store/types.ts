import type { Collection, LargeValue } from '#base';

/** The metadata that `set` stores with an entry. Log time is the store's clock, which `Store.advance` sets. */
export interface SetMeta {
  /** The write's position in the replicated order, from 0 to 2^53-1. Unique among existing entries. */
  readonly revision: number;
  /** The expiry time in milliseconds of log time. 0 or undefined means that the entry never expires. */
  readonly expiresAtMs?: number;
  /** An unsigned 32-bit integer for the caller's own use. Default 0. */
  readonly flags?: number;
}

/**
 * - `stored`: the entry was written. If its `expiresAtMs` has already passed, it does not exist afterwards.
 * - `full`: there is no space, and the policy cannot evict enough. Nothing has changed.
 * - `too-large`: the key, the value or the entry exceeds its limit. Nothing has changed.
 */
export type SetResult = 'stored' | 'full' | 'too-large';

/** An entry without its value. */
export interface EntryMeta {
  readonly revision: number;
  /** The expiry time in milliseconds of log time, or 0 if the entry never expires. */
  readonly expiresAtMs: number;
  readonly flags: number;
  readonly valueBytes: number;
}

export interface Entry extends EntryMeta {
  /** A copy that the caller can keep. Empty for a collection. */
  readonly value: Uint8Array;
  /** Set only by `borrow`. If set, `value` is copied on first access, which must happen before the entry changes. */
  readonly large?: LargeValue | undefined;
  /** Valid until the store changes. */
  readonly collection?: Collection | undefined;
}

/** A value's location in the store's memory. */
export interface StoredValue extends Omit<EntryMeta, 'valueBytes'> {
  readonly bytes: Uint8Array;
  readonly at: number;
  /** Infinite for a collection, so that no reader mistakes its bytes for a value. */
  readonly length: number;
}

export interface ScanOptions {
  /** Returns only keys with this prefix. */
  readonly prefix?: Uint8Array;
  /** The cursor of the previous page. Undefined for the first page. */
  readonly cursor?: string | undefined;
  /** Maximum number of entries on a page, at least 1. */
  readonly limit: number;
}

export interface ScanEntry extends EntryMeta {
  /** A copy that the caller can keep. */
  readonly key: Uint8Array;
  /** The number of items, if the entry is a collection. Set only by `scanFrom`. */
  readonly items?: number;
}

export interface ScanPage {
  /** At most `limit` entries, in arbitrary order. Can be empty before the end if few keys match. */
  readonly entries: readonly ScanEntry[];
  /**
   * The cursor for the next page, or undefined at the end. Valid only for this store object. Writes do not invalidate
   * it.
   */
  readonly cursor: string | undefined;
}

/** The state at the time `snapshot()` was called. Later writes do not affect it. */
export interface StoreSnapshot {
  /**
   * Returns the data in chunks of at most about 256 KiB. Can be called once. Ending the iteration early closes the
   * snapshot.
   */
  chunks(): Generator<Uint8Array, void, undefined>;
  /** Releases the snapshot's memory. Required unless `chunks()` has finished. Safe to call more than once. */
  close(): void;
}

/** Receives the data of a snapshot in chunks of any size. `finish()` replaces the state of the store atomically. */
export interface StoreRestorer {
  /** Adds the next chunk. Throws a `StoreError` for invalid data, leaving the store unchanged. */
  write(chunk: Uint8Array): void;
  /** Replaces the store's state. Throws a `StoreError` if the snapshot is incomplete, leaving the store unchanged. */
  finish(): void;
  /** Discards the data. The store is unchanged. */
  abort(): void;
}

/**
 * An entry that violates a store invariant. Operations that ignore the limits can create one if the caller does not
 * validate the key. Version 0.2.0 created such entries, and its logs and snapshots must remain readable.
 */
export interface Damage {
  /** A `long-key` entry is kept. For a `duplicate-key`, the entry that is later in the eviction order is deleted. */
  readonly kind: 'long-key' | 'duplicate-key';
  /** Valid until the listener returns. */
  readonly key: Uint8Array;
  readonly revision: number;
}

export type DamageListener = (damage: Damage) => void;

export interface StoreStats {
  readonly entries: number;
  /** Number of entries with an expiry time. */
  readonly expiringEntries: number;
  /** Logical bytes, which `maxBytes` limits. */
  readonly liveBytes: number;
  readonly maxBytes: number;
  /** Total size of all buffers of the store, including unused parts. */
  readonly allocatedBytes: number;
  /** Number of evicted entries since this object was created. Local, not replicated. */
  readonly evictions: number;
  /** How many of the `evictions` were collections without an expiry time, such as queues. */
  readonly lostCollections: number;
  /** The number of misses on recently evicted keys. Not replicated, and only an estimate on a busy or large node. */
  readonly evictedMisses: number;
  /** Number of expired entries since this object was created. Local, not replicated. */
  readonly expirations: number;
  /** Like `expirations`, for hash fields. */
  readonly expiredFields: number;
}

/** The result of removing a hash's expired fields. */
export interface ExpiredFields {
  readonly key: Uint8Array;
  /** The number of fields removed individually, or 1 if the whole hash was removed. */
  readonly work: number;
  /** Whether the hash was removed because no fields remain. */
  readonly isGone: boolean;
}

/** The entry counts for one group of keys, such as a Redis database. */
export interface EntryCount {
  readonly entries: number;
  /** Number of entries with an expiry time. */
  readonly expiringEntries: number;
  /** Number of hashes with expiring fields. */
  readonly timedHashes: number;
}

/**
 * Called for each entry that expires or is evicted. `key` is a view that is valid until the listener returns. The
 * listener must not call the store. `isLost` is true for an entry that counts in `StoreStats.lostCollections`.
 */
export type GoneListener = (why: 'expired' | 'evicted', key: Uint8Array, revision: number, isLost?: boolean) => void;
