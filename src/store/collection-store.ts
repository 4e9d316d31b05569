import {
  type Collection,
  type CollectionDraft,
  CollectionType,
  type Combining,
  type Item,
  item,
  type Steps,
} from '#base';
import { HEADER_BYTES } from './collection/collection-header.ts';
import { growthInTrees } from './collection/collections.ts';
import { hasItemTrees } from './collection/entry-parts.ts';
import type { StoredCollection } from './collection/stored-collection.ts';
import type { Keyspace } from './keyspace/keyspace.ts';
import { assign, edit, expireFields } from './keyspace/rewrite.ts';
import { ENTRY_OVERHEAD_BYTES } from './options.ts';
import type { ExpiredFields, SetMeta } from './types.ts';

/**
 * The collection methods of `Store`. Methods that return `Steps` are generators, which yield regularly so that the
 * caller can spread long work over several event loop turns.
 */
export abstract class CollectionStore {
  protected keyspace: Keyspace;

  constructor(keyspace: Keyspace) {
    this.keyspace = keyspace;
  }

  /**
   * Modifies a key's collection, and creates it if necessary. The key must not hold another type. `change` must not
   * call the store, except to `edit` another key, and returns false if nothing changes. A collection that becomes empty
   * is deleted. This ignores the limits, so call `makeRoom` first. A new entry expires at `newExpiresAtMs`, unless that
   * is 0.
   */
  edit(
    key: Uint8Array,
    type: CollectionType,
    revision: number,
    change: (draft: CollectionDraft) => boolean,
    newExpiresAtMs: number = 0,
  ): void {
    edit(this.keyspace, key, type, revision, change, newExpiresAtMs);
  }

  /** Returns an upper bound on how many bytes the store grows if `added` is put into a key's collection. */
  growthOf(key: Uint8Array, type: CollectionType, added: readonly Item[]): number {
    const keyspace = this.keyspace;
    const id = keyspace.find(key);
    // `find` has loaded the entry into `keyspace.record`. Growth in trees does not depend on the existing items.
    if (id !== 0 && hasItemTrees(keyspace.record.flags)) return growthInTrees(type, key.length, added);
    return keyspace.collections.growthOf(id === 0 ? undefined : keyspace.openCollection(id), type, key.length, added);
  }

  /**
   * Like `growthOf`, for setting expiry times on these hash fields. Fields that already have an expiry time need no
   * more memory.
   */
  growthOfTimes(key: Uint8Array, fields: readonly Uint8Array[]): number {
    const keyspace = this.keyspace;
    const id = keyspace.find(key);
    const times = id === 0 ? undefined : keyspace.openCollection(id)?.times;
    const added = fields.filter((field) => !times?.has(field)).map((field) => item(field));
    // The times are a sorted set within the hash's entry, so their key length is 0.
    return added.length === 0 ? 0 : keyspace.collections.growthOf(times, CollectionType.sortedSet, 0, added);
  }

  /**
   * Removes up to `maxCount` expired fields from the hash with the earliest field expiry. This is a write, so it needs
   * a revision. Returns undefined if no field has expired. Expired fields are hidden from readers even before this
   * call.
   */
  expireFields(revision: number, maxCount: number): ExpiredFields | undefined {
    return expireFields(this.keyspace, revision, maxCount);
  }

  /**
   * Combines sets and sorted sets from this store. An undefined operand counts as empty. The result is not assigned to
   * a key, so you must `assign` or `discard` it, except within `attempt`. If the store may change between steps, pin
   * the operands with `keep`.
   */
  combining(
    type: CollectionType,
    collections: readonly (Collection | undefined)[],
    combining: Combining,
  ): Steps<CollectionDraft> {
    const sources = collections as readonly (StoredCollection | undefined)[];
    return this.keyspace.collections.combining(type, sources, combining);
  }

  /**
   * Creates a collection from `count` items of another collection, starting at the zero-based position `rank`. The
   * result belongs to no key, as with `combining`.
   */
  parting(collection: Collection, rank: number, count: number): Steps<CollectionDraft> {
    return this.keyspace.collections.copyingRange(collection as StoredCollection, rank, count);
  }

  /** Copies a collection in constant time. The copy belongs to no key, and can be modified in steps. */
  twin(collection: Collection): CollectionDraft {
    return this.keyspace.collections.clone(collection as StoredCollection);
  }

  /** Whether a collection predates a `clear` or `restore`, and can therefore no longer be stored. */
  hasLost(collection: Collection): boolean {
    return (collection as StoredCollection).memory !== this.keyspace.collections.memory;
  }

  /** Returns an upper bound on how many bytes `assign` adds to the store. */
  growthOfNew(key: Uint8Array, collection: Collection): number {
    return key.length + collection.bytes + ENTRY_OVERHEAD_BYTES + HEADER_BYTES;
  }

  /**
   * Stores the result of `combining` or `parting` under a key that must not exist. An empty collection is not stored.
   * Ignores the limits.
   */
  assign(key: Uint8Array, collection: CollectionDraft, { revision, expiresAtMs = 0 }: SetMeta): void {
    assign(this.keyspace, key, collection as StoredCollection, revision, expiresAtMs);
  }

  /** Frees a collection that is not assigned to a key. */
  discard(collection: CollectionDraft): void {
    (collection as StoredCollection).discard();
  }

  /**
   * Runs tentative changes that are discarded when `run` returns. Scripts and transactions use this before their writes
   * enter the log. Within `run`, `Collection.draft` and `newDraft` return private copies, and the stored entries do not
   * change. Attempts can be nested.
   */
  attempt<Result>(run: () => Result): Result {
    return this.keyspace.collections.memory.attempt(run);
  }

  /** Creates an empty collection that is not assigned to a key. */
  newDraft(type: CollectionType): CollectionDraft {
    return this.keyspace.collections.create(type);
  }
}
