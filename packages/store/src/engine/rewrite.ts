import { assert, CollectionType, collectionTypeOf, equalBytes, noBytes } from '@dcache/base';
import { hasTrees } from '../collection/entry-parts.js';
import type { StoredCollection } from '../collection/stored-collection.js';
import { WHOLE_VALUE } from '../records/record.js';
import type { DamageListener, ExpiredFields } from '../types.js';
import type { Engine } from './engine.js';
import { admit } from './limits.js';

// Operations that modify existing entries. None of them enforces the limits.

/** See `Store.edit`. */
export function edit(
  engine: Engine,
  key: Uint8Array,
  type: CollectionType,
  revision: number,
  change: (draft: StoredCollection) => boolean,
  newExpiresAtMs: number,
): void {
  const { collections } = engine;
  assert(!collections.memory.isAttempting, 'an attempt cannot change entries');
  const hash = engine.hashOfKey(key);
  let id = engine.findOrExpire(key, hash);
  const old = id === 0 ? undefined : engine.collectionOf(id);
  const wasInTrees = id !== 0 && hasTrees(engine.record.flags);
  const collection = old ?? collections.create(type);
  if (!change(collection)) return;
  collection.pack();
  if (wasInTrees) collections.setRoots(id, collection.roots, collection.times?.roots);
  if (collection.size === 0) {
    if (!wasInTrees) collection.discard();
    if (id !== 0) engine.remove(id, hash);
  } else {
    const { value, flags } = collections.encode(collection);
    if (id === 0)
      id = engine.insert(hash, key, value, revision, newExpiresAtMs, flags, admit(engine, key, hash, newExpiresAtMs));
    else {
      engine.touch(id);
      engine.replace(id, hash, key, value, revision, engine.expiresAtMs(id), flags);
    }
    if (!wasInTrees && hasTrees(flags)) collections.setRoots(id, collection.roots, collection.times?.roots);
  }
  engine.compactor.run();
}

/** See `Store.expireFields`. */
export function expireFields(engine: Engine, revision: number, maxCount: number): ExpiredFields | undefined {
  const { first, firstMs } = engine.fieldExpiry;
  if (firstMs > engine.nowMs) return undefined;
  const key = engine.keyView(first).slice();
  if (engine.isDue(first)) {
    engine.expiredFields += engine.collectionOf(first)!.hidden;
    engine.remove(first, engine.hashOf(first));
    engine.compactor.run();
    return { key, work: 1, isGone: true };
  }
  let work = 0;
  const remove = (fields: StoredCollection): boolean => {
    work = fields.removeDue(maxCount);
    return true;
  };
  edit(engine, key, CollectionType.hash, revision, remove, 0);
  engine.expiredFields += work;
  return { key, work, isGone: false };
}

/** See `Store.assign`. */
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

/** Removes the entries of a group. */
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

/** See `Store.findKey`. */
export function findKey(
  engine: Engine,
  groups: readonly number[],
  matches: (key: Uint8Array) => boolean,
): Uint8Array | undefined {
  const found = idsOf(engine, (candidate) => groups.includes(candidate)).find((id) => matches(engine.keyView(id)));
  return found === undefined ? undefined : engine.keyView(found).slice();
}

/** See `Store.deleteDuplicates`. */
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
  const old = engine.lookUp(to, hash);
  if (old !== 0) engine.remove(old, hash);
  rename(engine, id, to, revision);
  engine.compactor.run();
}

/** Copies an entry, replacing any entry at `to`. Ignores the limits. */
export function copy(engine: Engine, key: Uint8Array, to: Uint8Array, revision: number): void {
  const hash = engine.local.hash(to, 0, to.length);
  const old = engine.lookUp(to, hash);
  if (old !== 0) engine.remove(old, hash);
  const id = engine.find(key);
  const bytes = engine.read(id);
  const { valueAt, end, flags } = engine.record;
  const value = bytes.subarray(valueAt, end);
  const expiresAtMs = engine.expiresAtMs(id);
  const copyId = engine.insert(hash, to, value, revision, expiresAtMs, flags, admit(engine, to, hash, expiresAtMs));
  if (hasTrees(flags)) engine.collections.copy(id, copyId);
  engine.compactor.run();
}

function rename(engine: Engine, id: number, key: Uint8Array, revision: number): void {
  const bytes = engine.read(id);
  const { valueAt, valueBytes, flags } = engine.record;
  // An empty patch keeps a plain value unchanged.
  const isPlain = collectionTypeOf(flags) === undefined;
  const value = isPlain ? noBytes : bytes.slice(valueAt, valueAt + valueBytes);
  const oldHash = engine.hashOf(id);
  const hash = engine.local.hash(key, 0, key.length);
  const expiresAtMs = engine.expiresAtMs(id);
  engine.table.remove(oldHash, id);
  engine.index?.remove(oldHash, engine.sharedId(id), engine.entries.offset(id));
  engine.count(id, -1);
  engine.replace(id, hash, key, value, revision, expiresAtMs, flags, isPlain ? 0 : WHOLE_VALUE);
  engine.count(id, 1);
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
