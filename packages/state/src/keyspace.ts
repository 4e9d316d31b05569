import type { Collection, WithValue } from '@dcache/base';
import type { EntryWrite, ItemsUpdate, Reply } from '@dcache/protocol/commands';
import type { Entry, EntryMeta, SetResult, Store } from '@dcache/store';
import type { Change, ChangeKind } from './changes.js';
import type { Prepared } from './collections/items.js';

/**
 * What `applyWrite` reads and changes. There are two implementations: `CacheContent` has the entries of the store, and `Overlay` those of a
 * script or transaction that is not in the log yet.
 */
export interface Keyspace {
  readonly entries: EntryTable;
  /** Log time. */
  readonly stampMs: number;
  /** Each write increases it. */
  revision: number;
  /** Undefined if the size is not limited. */
  readonly room: Room | undefined;
  /** Writes a value with the next revision. */
  put(key: Uint8Array, written: Written): SetResult;
  /** Returns the result of a long update if it was computed before. */
  prepared(key: Uint8Array, update: ItemsUpdate): Prepared | undefined;
  /** Reports a change. */
  tell(kind: ChangeKind, key: Uint8Array, revision: number, more?: Pick<Change, 'by' | 'isTimed'>): void;
}

/** The methods of the store that create collections without a key. */
export type Drafts = Pick<Store, 'newDraft' | 'combining' | 'parting'>;

/** The methods of the store that ignore its limit. */
export interface EntryTable
  extends Drafts,
    Pick<Store, 'delete' | 'expire' | 'edit' | 'assign' | 'discard' | 'move' | 'copy'> {
  peekMeta(key: Uint8Array): Omit<EntryMeta, 'valueBytes'> | undefined;
  borrow(key: Uint8Array): Omit<Entry, 'valueBytes'> | undefined;
}

/** Evicts entries before a write. Each method returns the reply if the write does not fit. It can evict the entries of the write. */
export interface Room {
  /** `timed` is the result of `timedFields`, if it is known. */
  forItems(key: Uint8Array, update: ItemsUpdate, timed?: readonly Uint8Array[]): Reply | undefined;
  /** For a collection that replaces the entry of a key. */
  forCollection(key: Uint8Array, collection: Collection): Reply | undefined;
  forMove(key: Uint8Array, to: Uint8Array, keeps: boolean): Reply | undefined;
  /** The index of the first entry that would not fit into an empty cache with those before it, or -1. */
  firstTooLarge(sets: readonly EntryWrite[]): number;
  /** Afterwards `put` stores each of the entries. */
  forAll(sets: readonly EntryWrite[]): Reply | undefined;
}

/** The new content of an entry. */
export interface Written extends WithValue {
  readonly flags: number;
  /** In log time. 0 means never. */
  readonly expiresAtMs: number;
}

/** The log time `ttlMs` after `stampMs`. */
export function expiresAfter(stampMs: number, ttlMs: number): number {
  return Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
}
