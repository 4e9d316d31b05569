import {
  type Collection,
  type CollectionDraft,
  CollectionType,
  type Combining,
  type Item,
  item,
  type Steps,
} from '@dcache/base';
import { HEADER_BYTES } from './collection/collection-header.js';
import { growthInTrees } from './collection/collections.js';
import { hasItemTrees } from './collection/entry-parts.js';
import type { StoredCollection } from './collection/stored-collection.js';
import type { Engine } from './engine/engine.js';
import { assign, edit, expireFields } from './engine/rewrite.js';
import { ENTRY_OVERHEAD_BYTES } from './options.js';
import type { ExpiredFields, SetMeta } from './types.js';

/** The methods of `Store` for collections. */
export abstract class CollectionStore {
  protected engine: Engine;

  constructor(engine: Engine) {
    this.engine = engine;
  }

  /**
   * Changes the collection of a key, or a new one, with a function that must not call the store, except for `edit` of another key.
   * The key must not have another type. An empty collection is deleted. Nothing changes if the function returns false. Ignores the
   * limits, so call `makeRoom` before. A new entry expires at `newExpiresAtMs`, unless it is 0.
   */
  edit(
    key: Uint8Array,
    type: CollectionType,
    revision: number,
    change: (draft: CollectionDraft) => boolean,
    newExpiresAtMs: number = 0,
  ): void {
    edit(this.engine, key, type, revision, change, newExpiresAtMs);
  }

  /** The most bytes by which the store grows if `added` are put into the collection of a key. */
  growthOf(key: Uint8Array, type: CollectionType, added: readonly Item[]): number {
    const engine = this.engine;
    const id = engine.find(key);
    if (id !== 0 && hasItemTrees(engine.record.flags)) return growthInTrees(type, key.length, added);
    return engine.collections.growthOf(id === 0 ? undefined : engine.collectionOf(id), type, key.length, added);
  }

  /** The same if these fields of a hash get an expiry time. Those that have one need no memory. */
  growthOfTimes(key: Uint8Array, fields: readonly Uint8Array[]): number {
    const engine = this.engine;
    const id = engine.find(key);
    const times = id === 0 ? undefined : engine.collectionOf(id)?.times;
    const added = fields.filter((field) => !times?.has(field)).map((field) => item(field));
    return added.length === 0 ? 0 : engine.collections.growthOf(times, CollectionType.sortedSet, 0, added);
  }

  /**
   * Removes at most `maxCount` expired fields of the hash that has the earliest one. This is a write, so it needs a revision. Undefined if
   * no field has expired. Readers do not see expired fields, even before this call.
   */
  expireFields(revision: number, maxCount: number): ExpiredFields | undefined {
    return expireFields(this.engine, revision, maxCount);
  }

  /**
   * Combines sets and sorted sets of this store. Undefined is an empty one. The result belongs to no key, so `assign` or `discard`
   * must follow, unless it is only needed for an attempt. If the store can change between the steps, `keep` the collections.
   */
  combining(
    type: CollectionType,
    collections: readonly (Collection | undefined)[],
    combining: Combining,
  ): Steps<CollectionDraft> {
    const sources = collections as readonly (StoredCollection | undefined)[];
    return this.engine.collections.combining(type, sources, combining);
  }

  /** A new collection with a range of the items of another one, as `combining`. */
  parting(collection: Collection, rank: number, count: number): Steps<CollectionDraft> {
    return this.engine.collections.parting(collection as StoredCollection, rank, count);
  }

  /** A copy of a collection in constant time, which belongs to no key. It can be changed in steps. */
  twin(collection: Collection): CollectionDraft {
    return this.engine.collections.twin(collection as StoredCollection);
  }

  /** Whether a collection is from before `clear` or `restore`, so that it cannot be stored any more. */
  hasLost(collection: Collection): boolean {
    return (collection as StoredCollection).memory !== this.engine.collections.memory;
  }

  /** The most bytes by which the store grows with `assign`. */
  growthOfNew(key: Uint8Array, collection: Collection): number {
    return key.length + collection.bytes + ENTRY_OVERHEAD_BYTES + HEADER_BYTES;
  }

  /** Stores a result of `combining` or `parting` under a key that does not exist. An empty one is not stored. Ignores the limits. */
  assign(key: Uint8Array, collection: CollectionDraft, { revision, expiresAtMs = 0 }: SetMeta): void {
    assign(this.engine, key, collection as StoredCollection, revision, expiresAtMs);
  }

  /** Deletes a collection that belongs to no key. */
  discard(collection: CollectionDraft): void {
    (collection as StoredCollection).discard();
  }

  /**
   * Runs changes that are only needed until `run` returns, as scripts and transactions do before they are in the log: within
   * `run`, `Collection.draft` and `newDraft` return private copies. The entries do not change. Attempts can be nested.
   */
  attempt<Result>(run: () => Result): Result {
    return this.engine.collections.memory.attempt(run);
  }

  /** An empty collection for an attempt. */
  newDraft(type: CollectionType): CollectionDraft {
    return this.engine.collections.create(type);
  }
}
