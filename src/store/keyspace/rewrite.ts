import { assert, CollectionType, collectionTypeOf, equalBytes, noBytes } from '#base';
import { hasTrees } from '../collection/entry-parts.ts';
import type { StoredCollection } from '../collection/stored-collection.ts';
import { WHOLE_VALUE } from '../records/record.ts';
import type { DamageListener, ExpiredFields } from '../types.ts';
import type { Keyspace } from './keyspace.ts';
import { admit } from './limits.ts';

// Operations that edit, rename, copy and delete entries. None of them enforces the limits. Lookups return the entry ID
// 0 for a missing key, and `keyspace.read` decodes an entry into the shared `keyspace.record`.

/**
 * Applies `change` to a key's collection, creating or deleting the entry as needed. If `change` returns false, the
 * entry is not written. `newExpiresAtMs` applies only if the entry is created. See `Store.edit`.
 *
 * A large collection keeps its items in trees. If an entry's flags say that it has trees, the entry owns the roots
 * registered with `setRoots`. The keyspace frees them when the entry is removed or rewritten without trees.
 */
export function edit(
  keyspace: Keyspace,
  key: Uint8Array,
  type: CollectionType,
  revision: number,
  change: (draft: StoredCollection) => boolean,
  newExpiresAtMs: number,
): void {
  const { collections } = keyspace;
  // `Store.attempt` runs tentative changes and then frees their pages, so a stored entry must not refer to them.
  assert(!collections.memory.isAttempting, 'an attempt cannot change entries');
  const hash = keyspace.hashOfKey(key);
  let id = keyspace.findOrExpire(key, hash);
  const existing = id === 0 ? undefined : keyspace.openCollection(id);
  // Opening the collection has loaded its entry into `keyspace.record`. Read the flags before `change` loads another.
  const entryOwnedTrees = id !== 0 && hasTrees(keyspace.record.flags);
  const collection = existing ?? collections.create(type);
  if (!change(collection)) return;
  collection.pack();
  // `change` and `pack` may have replaced or freed the trees. Update the roots first, so that `remove` and `replace`
  // below do not free stale roots.
  if (entryOwnedTrees) collections.setRoots(id, collection.roots, collection.times?.roots);
  if (collection.size === 0) {
    // No entry owns the trees that `change` may have created, so free them here.
    if (!entryOwnedTrees) collection.discard();
    if (id !== 0) keyspace.remove(id, hash);
  } else {
    const { value, flags } = collections.encode(collection);
    if (id === 0)
      id = keyspace.insert(
        hash,
        key,
        value,
        revision,
        newExpiresAtMs,
        flags,
        admit(keyspace, key, hash, newExpiresAtMs),
      );
    else {
      keyspace.touch(id);
      keyspace.replace(id, hash, key, value, revision, keyspace.expiresAtMs(id), flags);
    }
    // Hand new trees over to the entry. This comes last, because a new entry has no ID before `insert`.
    if (!entryOwnedTrees && hasTrees(flags)) collections.setRoots(id, collection.roots, collection.times?.roots);
  }
  keyspace.compactor.run();
}

/** Removes up to `maxCount` expired fields from the hash with the earliest field expiry. See `Store.expireFields`. */
export function expireFields(keyspace: Keyspace, revision: number, maxCount: number): ExpiredFields | undefined {
  const { first: id, firstMs } = keyspace.fieldExpiry;
  if (firstMs > keyspace.nowMs) return undefined;
  const key = keyspace.keyView(id).slice();
  if (keyspace.isExpired(id)) {
    // The key or all of its fields have expired, so remove the whole hash. `hidden` counts its expired fields.
    keyspace.expiredFields += keyspace.openCollection(id)!.hidden;
    keyspace.remove(id, keyspace.hashOf(id));
    keyspace.compactor.run();
    return { key, work: 1, isGone: true };
  }
  let removedCount = 0;
  const remove = (fields: StoredCollection): boolean => {
    removedCount = fields.removeExpired(maxCount);
    return true;
  };
  edit(keyspace, key, CollectionType.hash, revision, remove, /* newExpiresAtMs */ 0);
  keyspace.expiredFields += removedCount;
  return { key, work: removedCount, isGone: false };
}

/** Stores a collection under a key that must not exist. The new entry takes ownership of its trees. */
export function assign(
  keyspace: Keyspace,
  key: Uint8Array,
  collection: StoredCollection,
  revision: number,
  expiresAtMs: number,
): void {
  const { collections } = keyspace;
  if (collection.size === 0) return collection.discard();
  const hash = keyspace.local.hash(key, 0, key.length);
  const { value, flags } = collections.encode(collection);
  const id = keyspace.insert(hash, key, value, revision, expiresAtMs, flags, admit(keyspace, key, hash, expiresAtMs));
  if (hasTrees(flags)) collections.setRoots(id, collection.roots, collection.times?.roots);
  keyspace.compactor.run();
}

/** Removes the entries of a key group, such as a Redis database. See `StoreOptions.groupOf`. */
export function deleteGroup(keyspace: Keyspace, group: number): void {
  for (const id of idsOf(keyspace, (candidate) => candidate === group)) {
    keyspace.remove(id, keyspace.hashOf(id));
    keyspace.compactor.run();
  }
}

/**
 * Swaps the entries of two groups by renaming them. `toKey` must map each key to a distinct key in the other group. The
 * limits are not enforced until the next write.
 */
export function exchange(
  keyspace: Keyspace,
  groups: readonly [number, number],
  toKey: (key: Uint8Array) => Uint8Array,
): void {
  for (const id of idsOf(keyspace, (candidate) => groups.includes(candidate))) {
    rename(keyspace, id, toKey(keyspace.keyView(id).slice()), keyspace.entries.revision(id));
    keyspace.compactor.run();
  }
}

/** Returns a copy of the first matching key in these groups, in eviction order. */
export function findKey(
  keyspace: Keyspace,
  groups: readonly number[],
  matches: (key: Uint8Array) => boolean,
): Uint8Array | undefined {
  const found = idsOf(keyspace, (candidate) => groups.includes(candidate)).find((id) => matches(keyspace.keyView(id)));
  return found === undefined ? undefined : keyspace.keyView(found).slice();
}

/** Where several entries have the same key, keeps the first in eviction order, and reports and removes the others. */
export function deleteDuplicates(keyspace: Keyspace, onDamage: DamageListener | undefined): void {
  const { table, entries } = keyspace;
  const survivorIds = new Set<number>();
  for (const id of idsOf(keyspace, () => true)) {
    const key = keyspace.keyView(id).slice();
    const hash = keyspace.hashOf(id);
    const duplicateIds: number[] = [];
    for (let other = table.first(hash); other !== 0; other = table.next())
      if (other !== id && equalBytes(keyspace.keyView(other), key)) duplicateIds.push(other);
    if (duplicateIds.some((other) => survivorIds.has(other))) {
      onDamage?.({ kind: 'duplicate-key', key, revision: entries.revision(id) });
      keyspace.remove(id, hash);
    } else if (duplicateIds.length > 0) survivorIds.add(id);
  }
}

/** Renames an entry, replacing any entry at `to`. Ignores the limits. */
export function move(keyspace: Keyspace, key: Uint8Array, to: Uint8Array, revision: number): void {
  const id = keyspace.find(key);
  const hash = keyspace.local.hash(to, 0, to.length);
  const replacedId = keyspace.lookUp(to, hash);
  if (replacedId !== 0) keyspace.remove(replacedId, hash);
  rename(keyspace, id, to, revision);
  keyspace.compactor.run();
}

/** Copies an entry, replacing any entry at `to`. Ignores the limits. */
export function copy(keyspace: Keyspace, key: Uint8Array, to: Uint8Array, revision: number): void {
  const hash = keyspace.local.hash(to, 0, to.length);
  const replacedId = keyspace.lookUp(to, hash);
  if (replacedId !== 0) keyspace.remove(replacedId, hash);
  const id = keyspace.find(key);
  const bytes = keyspace.read(id);
  const { valueAt, end, flags } = keyspace.record;
  const value = bytes.subarray(valueAt, end);
  const expiresAtMs = keyspace.expiresAtMs(id);
  const copyId = keyspace.insert(hash, to, value, revision, expiresAtMs, flags, admit(keyspace, to, hash, expiresAtMs));
  if (hasTrees(flags)) keyspace.collections.copy(id, copyId);
  keyspace.compactor.run();
}

/** Changes an entry's key, keeping its ID and its position in the eviction order. */
function rename(keyspace: Keyspace, id: number, key: Uint8Array, revision: number): void {
  const bytes = keyspace.read(id);
  const { valueAt, valueBytes, flags } = keyspace.record;
  // Keep a plain value by patching it with no bytes at offset 0, which avoids a temporary copy. Pass a collection's
  // value in full, because `replace` reads its size and field expiry from it.
  const isPlain = collectionTypeOf(flags) === undefined;
  const value = isPlain ? noBytes : bytes.slice(valueAt, valueAt + valueBytes);
  const patchOffset = isPlain ? 0 : WHOLE_VALUE;
  const oldHash = keyspace.hashOf(id);
  const hash = keyspace.local.hash(key, 0, key.length);
  const expiresAtMs = keyspace.expiresAtMs(id);
  // The lookup tables and group counts depend on the key, so take the entry out of them while the key changes.
  keyspace.table.remove(oldHash, id);
  keyspace.index?.remove(oldHash, keyspace.sharedId(id), keyspace.entries.offset(id));
  // `replace` adds any change in size to the new group.
  const oldSize = keyspace.sizeOf(id);
  keyspace.adjustGroupCounts(id, -1, oldSize);
  keyspace.replace(id, hash, key, value, revision, expiresAtMs, flags, patchOffset);
  keyspace.adjustGroupCounts(id, 1, oldSize);
  keyspace.table.add(hash, id);
  keyspace.index?.add(hash, keyspace.sharedId(id), keyspace.entries.offset(id), revision, expiresAtMs);
}

/** Returns the IDs of the entries in the selected groups, in queue order, which is the same on all replicas. */
function idsOf(keyspace: Keyspace, isWanted: (group: number) => boolean): readonly number[] {
  const ids: number[] = [];
  for (const oldest of keyspace.entries.oldest)
    for (let id = oldest; id !== 0; id = keyspace.entries.newer(id)) if (isWanted(keyspace.groupOf(id))) ids.push(id);
  return ids;
}
