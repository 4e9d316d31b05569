import { assert, CollectionType, collectionTypeOf, equalBytes, noBytes } from '#base';
import { hasTrees } from '../collection/entry-parts.ts';
import type { StoredCollection } from '../collection/stored-collection.ts';
import { WHOLE_VALUE } from '../records/record.ts';
import type { DamageListener, ExpiredFields } from '../types.ts';
import type { Engine } from './engine.ts';
import { admit } from './limits.ts';

// Operations that edit, rename, copy and delete entries. None of them enforces the limits. Lookups return the entry ID
// 0 for a missing key, and `engine.read` decodes an entry into the shared `engine.record`.

/**
 * Applies `change` to a key's collection, creating or deleting the entry as needed. If `change` returns false, the
 * entry is not written. `newExpiresAtMs` applies only if the entry is created. See `Store.edit`.
 *
 * A large collection keeps its items in trees. If an entry's flags say that it has trees, the entry owns the roots
 * registered with `setRoots`. The engine frees them when the entry is removed or rewritten without trees.
 */
export function edit(
  engine: Engine,
  key: Uint8Array,
  type: CollectionType,
  revision: number,
  change: (draft: StoredCollection) => boolean,
  newExpiresAtMs: number,
): void {
  const { collections } = engine;
  // `Store.attempt` runs tentative changes and then frees their pages, so a stored entry must not refer to them.
  assert(!collections.memory.isAttempting, 'an attempt cannot change entries');
  const hash = engine.hashOfKey(key);
  let id = engine.findOrExpire(key, hash);
  const existing = id === 0 ? undefined : engine.openCollection(id);
  // Opening the collection has loaded its entry into `engine.record`. Read the flags before `change` loads another.
  const entryOwnedTrees = id !== 0 && hasTrees(engine.record.flags);
  const collection = existing ?? collections.create(type);
  if (!change(collection)) return;
  collection.pack();
  // `change` and `pack` may have replaced or freed the trees. Update the roots first, so that `remove` and `replace`
  // below do not free stale roots.
  if (entryOwnedTrees) collections.setRoots(id, collection.roots, collection.times?.roots);
  if (collection.size === 0) {
    // No entry owns the trees that `change` may have created, so free them here.
    if (!entryOwnedTrees) collection.discard();
    if (id !== 0) engine.remove(id, hash);
  } else {
    const { value, flags } = collections.encode(collection);
    if (id === 0)
      id = engine.insert(hash, key, value, revision, newExpiresAtMs, flags, admit(engine, key, hash, newExpiresAtMs));
    else {
      engine.touch(id);
      engine.replace(id, hash, key, value, revision, engine.expiresAtMs(id), flags);
    }
    // Hand new trees over to the entry. This comes last, because a new entry has no ID before `insert`.
    if (!entryOwnedTrees && hasTrees(flags)) collections.setRoots(id, collection.roots, collection.times?.roots);
  }
  engine.compactor.run();
}

/** Removes up to `maxCount` expired fields from the hash with the earliest field expiry. See `Store.expireFields`. */
export function expireFields(engine: Engine, revision: number, maxCount: number): ExpiredFields | undefined {
  const { first: id, firstMs } = engine.fieldExpiry;
  if (firstMs > engine.nowMs) return undefined;
  const key = engine.keyView(id).slice();
  if (engine.isExpired(id)) {
    // The key or all of its fields have expired, so remove the whole hash. `hidden` counts its expired fields.
    engine.expiredFields += engine.openCollection(id)!.hidden;
    engine.remove(id, engine.hashOf(id));
    engine.compactor.run();
    return { key, work: 1, isGone: true };
  }
  let removedCount = 0;
  const remove = (fields: StoredCollection): boolean => {
    removedCount = fields.removeExpired(maxCount);
    return true;
  };
  edit(engine, key, CollectionType.hash, revision, remove, /* newExpiresAtMs */ 0);
  engine.expiredFields += removedCount;
  return { key, work: removedCount, isGone: false };
}

/** Stores a collection under a key that must not exist. The new entry takes ownership of its trees. */
export function assign(
  engine: Engine,
  key: Uint8Array,
  collection: StoredCollection,
  revision: number,
  expiresAtMs: number,
): void {
  const { collections } = engine;
  if (collection.size === 0) return collection.discard();
  const hash = engine.local.hash(key, 0, key.length);
  const { value, flags } = collections.encode(collection);
  const id = engine.insert(hash, key, value, revision, expiresAtMs, flags, admit(engine, key, hash, expiresAtMs));
  if (hasTrees(flags)) collections.setRoots(id, collection.roots, collection.times?.roots);
  engine.compactor.run();
}

/** Removes the entries of a key group, such as a Redis database. See `StoreOptions.groupOf`. */
export function deleteGroup(engine: Engine, group: number): void {
  for (const id of idsOf(engine, (candidate) => candidate === group)) {
    engine.remove(id, engine.hashOf(id));
    engine.compactor.run();
  }
}

/**
 * Swaps the entries of two groups by renaming them. `toKey` must map each key to a distinct key in the other group. The
 * limits are not enforced until the next write.
 */
export function exchange(
  engine: Engine,
  groups: readonly [number, number],
  toKey: (key: Uint8Array) => Uint8Array,
): void {
  for (const id of idsOf(engine, (candidate) => groups.includes(candidate))) {
    rename(engine, id, toKey(engine.keyView(id).slice()), engine.entries.revision(id));
    engine.compactor.run();
  }
}

/** Returns a copy of the first matching key in these groups, in eviction order. */
export function findKey(
  engine: Engine,
  groups: readonly number[],
  matches: (key: Uint8Array) => boolean,
): Uint8Array | undefined {
  const found = idsOf(engine, (candidate) => groups.includes(candidate)).find((id) => matches(engine.keyView(id)));
  return found === undefined ? undefined : engine.keyView(found).slice();
}

/** Where several entries have the same key, keeps the first in eviction order, and reports and removes the others. */
export function deleteDuplicates(engine: Engine, onDamage: DamageListener | undefined): void {
  const { table, entries } = engine;
  const survivorIds = new Set<number>();
  for (const id of idsOf(engine, () => true)) {
    const key = engine.keyView(id).slice();
    const hash = engine.hashOf(id);
    const duplicateIds: number[] = [];
    for (let other = table.first(hash); other !== 0; other = table.next())
      if (other !== id && equalBytes(engine.keyView(other), key)) duplicateIds.push(other);
    if (duplicateIds.some((other) => survivorIds.has(other))) {
      onDamage?.({ kind: 'duplicate-key', key, revision: entries.revision(id) });
      engine.remove(id, hash);
    } else if (duplicateIds.length > 0) survivorIds.add(id);
  }
}

/** Renames an entry, replacing any entry at `to`. Ignores the limits. */
export function move(engine: Engine, key: Uint8Array, to: Uint8Array, revision: number): void {
  const id = engine.find(key);
  const hash = engine.local.hash(to, 0, to.length);
  const replacedId = engine.lookUp(to, hash);
  if (replacedId !== 0) engine.remove(replacedId, hash);
  rename(engine, id, to, revision);
  engine.compactor.run();
}

/** Copies an entry, replacing any entry at `to`. Ignores the limits. */
export function copy(engine: Engine, key: Uint8Array, to: Uint8Array, revision: number): void {
  const hash = engine.local.hash(to, 0, to.length);
  const replacedId = engine.lookUp(to, hash);
  if (replacedId !== 0) engine.remove(replacedId, hash);
  const id = engine.find(key);
  const bytes = engine.read(id);
  const { valueAt, end, flags } = engine.record;
  const value = bytes.subarray(valueAt, end);
  const expiresAtMs = engine.expiresAtMs(id);
  const copyId = engine.insert(hash, to, value, revision, expiresAtMs, flags, admit(engine, to, hash, expiresAtMs));
  if (hasTrees(flags)) engine.collections.copy(id, copyId);
  engine.compactor.run();
}

/** Changes an entry's key, keeping its ID and its position in the eviction order. */
function rename(engine: Engine, id: number, key: Uint8Array, revision: number): void {
  const bytes = engine.read(id);
  const { valueAt, valueBytes, flags } = engine.record;
  // Keep a plain value by patching it with no bytes at offset 0, which avoids a temporary copy. Pass a collection's
  // value in full, because `replace` reads its size and field expiry from it.
  const isPlain = collectionTypeOf(flags) === undefined;
  const value = isPlain ? noBytes : bytes.slice(valueAt, valueAt + valueBytes);
  const patchOffset = isPlain ? 0 : WHOLE_VALUE;
  const oldHash = engine.hashOf(id);
  const hash = engine.local.hash(key, 0, key.length);
  const expiresAtMs = engine.expiresAtMs(id);
  // The lookup tables and group counts depend on the key, so take the entry out of them while the key changes.
  engine.table.remove(oldHash, id);
  engine.index?.remove(oldHash, engine.sharedId(id), engine.entries.offset(id));
  engine.adjustGroupCounts(id, -1);
  engine.replace(id, hash, key, value, revision, expiresAtMs, flags, patchOffset);
  engine.adjustGroupCounts(id, 1);
  engine.table.add(hash, id);
  engine.index?.add(hash, engine.sharedId(id), engine.entries.offset(id), revision, expiresAtMs);
}

/** Returns the IDs of the entries in the selected groups, in queue order, which is the same on all replicas. */
function idsOf(engine: Engine, isWanted: (group: number) => boolean): readonly number[] {
  const ids: number[] = [];
  for (const oldest of engine.entries.oldest)
    for (let id = oldest; id !== 0; id = engine.entries.newer(id)) if (isWanted(engine.groupOf(id))) ids.push(id);
  return ids;
}
