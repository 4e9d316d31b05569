import type { Collection, WithValue } from '#base';
import type { EntryWrite, ItemsUpdate, Reply } from '#protocol/commands';
import type { Entry, EntryMeta, SetResult, Store } from '#store';
import type { Change, ChangeKind } from './changes.ts';
import type { Prepared } from './collections/items.ts';

/**
 * The state that `applyWrite` operates on. `CacheContent` implements it for the store, and `Overlay` for a script or
 * transaction that is not in the log yet.
 */
export interface Keyspace {
  /** Direct access to the entries. Make room with `limiter` before adding data through it. */
  readonly entries: EntryTable;
  /** Log time in milliseconds: the replicated clock, which advances with the timestamps of log entries. */
  readonly stampMs: number;
  /** The revision of the latest write. */
  revision: number;
  /** Enforces the memory limit. Undefined if there is none. */
  readonly limiter: MemoryLimiter | undefined;
  /** Writes a value with the next revision. If it is stored, the caller must advance `revision`. */
  put(key: Uint8Array, content: EntryContent): SetResult;
  /** Returns an expensive update's precomputed result, if there is one. */
  takePrepared(key: Uint8Array, update: ItemsUpdate): Prepared | undefined;
  /** Reports a change. In `details`, `by` is the Redis event name, and `isTimed` says whether the write set a TTL. */
  emitChange(kind: ChangeKind, key: Uint8Array, revision: number, details?: Pick<Change, 'by' | 'isTimed'>): void;
}

/**
 * The store methods that create collections not yet assigned to a key. `combining` combines sets or sorted sets, and
 * `parting` copies a range of a collection's items.
 */
export type DraftFactory = Pick<Store, 'newDraft' | 'combining' | 'parting'>;

/** The store methods that do not enforce the memory limit. */
export interface EntryTable
  extends DraftFactory,
    Pick<Store, 'delete' | 'expire' | 'edit' | 'assign' | 'discard' | 'move' | 'copy'> {
  /** Returns the metadata of an entry without its value, or undefined if the key is missing. */
  peekMeta(key: Uint8Array): Omit<EntryMeta, 'valueBytes'> | undefined;
  /** Looks up an entry. A large value or collection is not copied, and is valid only until the next write. */
  borrow(key: Uint8Array): Omit<Entry, 'valueBytes'> | undefined;
}

/**
 * Makes room for a write by evicting entries, possibly including those that the write uses. The `reserveFor…` methods
 * return an error reply if the write does not fit.
 */
export interface MemoryLimiter {
  /** Makes room for the items that an update adds. `expiringFields` is the precomputed `Prepared.timed`, if any. */
  reserveForItems(key: Uint8Array, update: ItemsUpdate, expiringFields?: readonly Uint8Array[]): Reply | undefined;
  /** Makes room for a collection that replaces the key's entry. */
  reserveForCollection(key: Uint8Array, collection: Collection): Reply | undefined;
  /** Makes room for moving an entry to the key `to`, or for copying it if `keepsSource` is set. */
  reserveForMove(key: Uint8Array, to: Uint8Array, keepsSource: boolean): Reply | undefined;
  /** Returns the index of the first entry at which the cumulative size would overflow an empty cache, or -1. */
  firstTooLarge(sets: readonly EntryWrite[]): number;
  /**
   * Checks that all entries fit. On success, `put` is guaranteed to store each of them, and the caller must do so,
   * because their old entries may have been deleted.
   */
  reserveForAll(sets: readonly EntryWrite[]): Reply | undefined;
}

/** The new content of an entry. */
export interface EntryContent extends WithValue {
  readonly flags: number;
  /** The expiry time in milliseconds of log time, or 0 if the entry never expires. */
  readonly expiresAtMs: number;
}

/** The log time `ttlMs` after `stampMs`. */
export function expiresAfter(stampMs: number, ttlMs: number): number {
  return Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
}
