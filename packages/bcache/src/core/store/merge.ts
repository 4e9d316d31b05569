// A node merges each record that arrives, in whatever order.
//
// Example: a sets k and then deletes it. b gets the deletion first. It remembers the version of the deletion, so that
// the older value, which arrives later, is ignored. Both nodes end without k.

import { floorOf } from '../deletions/deletions.js';
import { keyHash } from '../deletions/hashed-tombstones.js';
import type { Space } from '../memory/space.js';
import { type Change, ChangeKind, noTags, prefixOf } from '../record/change.js';
import { isCounter } from '../record/counter.js';
import { sizeOf, UnreadableValue } from '../record/entry.js';
import type { LocalStore } from './store.js';

/**
 * Tells which updates the sender of a record had not seen, although this node has. Undefined if that is unknown for a
 * record with this stamp (`certainty.ts`).
 */
export type Voucher = (stamp: number) => { concerns(record: Change): boolean } | undefined;

/**
 * Merges a record into a store. True if the record was news.
 *
 * The record with the higher version wins (`version.ts`), in whatever order the records arrive. A deletion removes
 * every value with a lower version. It is remembered, so that no older value comes back. Counters are merged part by
 * part instead (`counter.ts`).
 */
export function merge(store: LocalStore, change: Change, voucher?: Voucher): boolean {
  const space = store.space(change.space);
  switch (change.kind) {
    case ChangeKind.set:
      try {
        return mergeSet(store, space, change, voucher);
      } catch (error) {
        if (!(error instanceof UnreadableValue)) throw error;
        return mergeUnreadable(store, space, change, error);
      }
    case ChangeKind.delete:
      return mergeDelete(store, space, change);
    case ChangeKind.clear:
      return mergeClear(store, space, change);
    case ChangeKind.invalidate:
      return mergeInvalidate(store, space, change);
  }
}

function mergeSet(store: LocalStore, space: Space, change: Change, voucher: Voucher | undefined): boolean {
  const { key, stamp, origin, dot, graceMs, tags } = change;
  const slot = space.index.find(key);
  if (!store.spaces.hasRoom(space)) {
    if (!isCounter(tags)) store.outdate(space, change.key, change, 'expire');
    return true;
  }
  if (isCounter(tags) || (slot >= 0 && store.counters.has(slot))) {
    const merged = store.counters.merge(space, change, slot);
    if (merged === 'late') store.late++;
    if (merged !== 'replace') return merged === 'merged';
  } else if (!store.wins(space, key, change, tags) && refuses(store, space, change, voucher)) return false;
  const { codec, now } = store.options;
  const deadlineMs = store.deadlineOf(change);
  const isUseless =
    deadlineMs + graceMs <= now() || store.counters.hides(space, key, stamp, () => codec.decode(change.value).value);
  if (isUseless || space.mode === 'invalidate') {
    // The value is not kept, but it is newer than the present one.
    store.outdate(space, change.key, change, isUseless ? 'expire' : 'delete');
    return true;
  }
  const { value, cloneOnGet } = codec.decode(change.value);
  const bytes = sizeOf(key, codec.measure(change.value), tags);
  if (!store.admit(space, key, change, bytes)) return true;
  const put = { stamp, origin, dot, graceMs, tags, fillMs: 0, bytes, deadlineMs, value, cloneOnGet };
  store.put(space, key, put, change);
  return true;
}

/** Handles a value that is outdated, or may be. Returns false if the voucher shows that it is not. */
function refuses(store: LocalStore, space: Space, change: Change, voucher: Voucher | undefined): boolean {
  const { key, stamp, tags } = change;
  if (store.wins(space, key, change, tags, true)) {
    const unseen = voucher?.(stamp);
    if (unseen !== undefined && !unseen.concerns(change)) return false;
    store.refuseUncertain(space, key, change);
  } else if (store.isNewest(space, key, change, true)) {
    // Only a tag, prefix or namespace was deleted since. Values that are older than this one are outdated too.
    store.outdate(space, key, change, 'delete');
  } else store.late++;
  return true;
}

/** The value counts as missing on this node. It replaces an older one nevertheless. */
function mergeUnreadable(store: LocalStore, space: Space, change: Change, error: UnreadableValue): boolean {
  if (!store.wins(space, change.key, change, change.tags, true)) return false;
  store.outdate(space, change.key, change, 'delete');
  store.options.onUnreadable?.(space.name, change.key, error);
  return true;
}

function mergeDelete(store: LocalStore, space: Space, change: Change): boolean {
  const slot = space.index.find(change.key);
  const isCounted = slot >= 0 && store.counters.has(slot);
  if (isCounted ? !cutCounter(store, space, slot, change) : !store.wins(space, change.key, change, noTags, true)) {
    store.late++;
    return false;
  }
  if (slot >= 0 && !isCounted) store.entries.remove(slot, 'delete');
  store.deletions.delete(space, change);
  return true;
}

function mergeClear(store: LocalStore, space: Space, change: Change): boolean {
  if (!store.deletions.clear(space, change)) return false;
  const { entries, counters } = store;
  // The values leave no hashed tombstones, because the namespace remembers the deletion.
  entries.clear(space, (slot) => !counters.has(slot) && store.beats(change, slot));
  for (const slot of entries.all(space)) removeOlder(store, space, slot, change);
  store.options.onMark?.(change);
  return true;
}

function mergeInvalidate(store: LocalStore, space: Space, change: Change): boolean {
  if (!store.deletions.invalidate(space, change)) return false;
  const prefix = prefixOf(change.key);
  const slots = prefix === undefined ? space.tagged.slots(change.key) : store.entries.withPrefix(space, prefix);
  for (const slot of slots) removeOlder(store, space, slot, change);
  store.options.onMark?.(change);
  return true;
}

/** Removes an entry if it is older than a deletion. Of a counter, only the older parts are removed. */
function removeOlder(store: LocalStore, space: Space, slot: number, deletion: Change): void {
  if (store.counters.has(slot)) cutCounter(store, space, slot, deletion);
  else if (store.beats(deletion, slot)) store.entries.remove(slot, 'delete');
}

/** Removes the parts of a counter that are older than a deletion. True if nothing remains of it. */
function cutCounter(store: LocalStore, space: Space, slot: number, deletion: Change): boolean {
  const { entries, counters, deletions } = store;
  const [stamp, rank, key] = [entries.stampAt(slot), entries.rankAt(slot), entries.slots.keyAt(slot)!];
  const isOlder = store.beats(deletion, slot);
  if (counters.cut(space, slot, floorOf(deletion))) return false;
  if (isOlder) deletions.hashedTombstones.add(keyHash(space.name, key), stamp, rank);
  return true;
}
