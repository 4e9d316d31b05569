// A node merges each record that arrives, in whatever order.
//
// Example: a sets k and then deletes it. b gets the deletion first. It remembers the version of the deletion, so that
// the older value, which arrives later, is ignored. Both nodes end up without k.
//
// A record's version consists of its stamp, origin and dot (`version.ts`). A hashed tombstone is the version of a key
// that is gone (`hashed-tombstones.ts`). A slot is the index of an entry, or -1 for none.

import { floorOf } from '../deletions/deletions.ts';
import { keyHash } from '../deletions/hashed-tombstones.ts';
import type { Space } from '../memory/space.ts';
import { type Change, ChangeKind, noTags, prefixOf } from '../record/change.ts';
import { classify, type Facts, supersedes } from '../record/classify.ts';
import { isCounter } from '../record/counter.ts';
import { sizeOf, UnreadableValue } from '../record/entry.ts';
import type { LocalStore } from './store.ts';

/**
 * Returns the updates that this node has seen but a record's sender had not, or undefined if they cannot be determined
 * for this stamp (`voucher.ts`).
 */
export type Voucher = (stamp: number) => { concerns(record: Change): boolean } | undefined;

/**
 * Where a record comes from: a saved file, a node that has reported which updates it had seen (a voucher), or a node
 * that has not (undefined).
 */
export type Source = 'file' | Voucher | undefined;

/**
 * Merges a record into a store. Returns true if the record was new to this node.
 *
 * The record with the higher version wins (`version.ts`), in whatever order the records arrive. A deletion removes
 * every value with a lower version. It is remembered, so that no older value comes back. Counters are merged part by
 * part instead (`counter.ts`).
 */
export function merge(store: LocalStore, change: Change, source?: Source): boolean {
  const space = store.space(change.space);
  switch (change.kind) {
    case ChangeKind.set:
      try {
        return mergeSet(store, space, change, source);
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

/** Merges a value. Even if this node cannot store it, a newer value still supersedes the current one. */
function mergeSet(store: LocalStore, space: Space, change: Change, source: Source): boolean {
  const { key, stamp, origin, dot, graceMs, tags } = change;
  const slot = space.index.find(key);
  // Other values are admitted below, with their size.
  if (isCounter(tags) && !store.admitSpace(space, key)) return true;
  const involvesCounter = isCounter(tags) || (slot >= 0 && store.counters.has(slot));
  // An older record from a peer can still add parts to a counter.
  const mustBeNewer = !involvesCounter || source === 'file';
  if (mustBeNewer && !acceptOrDiscard(store, space, change, source, involvesCounter)) return false;
  if (involvesCounter) {
    const mergeResult = store.counters.merge(space, change, slot);
    if (mergeResult === 'late') store.late++;
    if (mergeResult !== 'replace') return mergeResult === 'merged';
  }
  const { codec, now } = store.options;
  const deadlineMs = store.deadlineOf(change);
  const isObsolete =
    deadlineMs + graceMs <= now() || store.counters.hides(space, key, stamp, () => codec.decode(change.value).value);
  if (isObsolete || space.mode === 'invalidate') {
    // The value is not stored, but it still supersedes the current value.
    store.outdate(space, change.key, change, isObsolete ? 'expire' : 'delete');
    return true;
  }
  const { value, cloneOnGet, size } = codec.decode(change.value);
  const bytes = sizeOf(key, size, tags);
  if (!store.admit(space, key, change, bytes)) return true;
  // This node's fill stays recognizable after a peer has renewed it.
  const isRenewal = slot >= 0 && store.entries.stampAt(slot) === stamp && store.entries.originAt(slot) === origin;
  const fillMs = isRenewal ? store.entries.extraAt(slot).fillMs : 0;
  const put = { stamp, origin, dot, graceMs, tags, fillMs, bytes, deadlineMs, value, cloneOnGet };
  store.put(space, key, put, change);
  return true;
}

function factsOf(store: LocalStore, space: Space, change: Change, source: Source): Facts {
  // The record is current if none of the updates that its sender had missed affects it.
  const checkVoucher =
    typeof source === 'function' ? () => source(change.stamp)?.concerns(change) === false : undefined;
  return store.factsOf(
    space,
    change.key,
    { version: change, tags: change.tags, isSaved: source === 'file' },
    checkVoucher,
  );
}

/**
 * Returns whether a value is known to be newer and should be stored. Otherwise, updates the statistics, and still
 * removes an older value that the record supersedes.
 */
function acceptOrDiscard(
  store: LocalStore,
  space: Space,
  change: Change,
  source: Source,
  involvesCounter: boolean,
): boolean {
  const facts = factsOf(store, space, change, source);
  const verdict = classify(facts);
  if (verdict === 'newer') return true;
  if (verdict === 'unknown') {
    // This node may have forgotten a newer version. `hasDropped` tells peers that it may be missing values.
    store.uncertain++;
    // Discarding a saved value does not set `hasDropped`, because this node still has everything that its peers have.
    if (source === 'file' && facts.held === 'none') return false;
    store.hasDropped = true;
  }
  if (supersedes(facts) && !involvesCounter) store.outdate(space, change.key, change, 'delete');
  else if (verdict === 'outdated' && source !== 'file') store.late++;
  return false;
}

/** Treats an unreadable value as a miss on this node. It still supersedes an older value. */
function mergeUnreadable(store: LocalStore, space: Space, change: Change, error: UnreadableValue): boolean {
  store.noteUnreadable(change);
  if (!supersedes(factsOf(store, space, change, undefined))) return false;
  store.outdate(space, change.key, change, 'delete');
  store.options.onUnreadable?.(space.name, change.key, error);
  return true;
}

function mergeDelete(store: LocalStore, space: Space, change: Change): boolean {
  const slot = space.index.find(change.key);
  const involvesCounter = slot >= 0 && store.counters.has(slot);
  // The deletion is late if the key survives it. A counter survives with its newer parts, and loses the others here.
  const isLate = involvesCounter
    ? !deleteCounterParts(store, space, slot, change)
    : store.classify(space, change.key, change, noTags) === 'outdated';
  if (isLate) {
    store.late++;
    return false;
  }
  if (slot >= 0 && !involvesCounter) store.entries.remove(slot, store.entries.deletionReason(slot));
  store.deletions.delete(space, change);
  return true;
}

function mergeClear(store: LocalStore, space: Space, change: Change): boolean {
  if (!store.deletions.clear(space, change)) return false;
  const { entries, counters } = store;
  // Remove plain values in bulk, and then the older parts of counters. The plain values leave no hashed tombstones,
  // because the namespace remembers the deletion.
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

/** Removes an entry if it is older than a deletion. For a counter, only the older parts are removed. */
function removeOlder(store: LocalStore, space: Space, slot: number, deletion: Change): void {
  if (store.counters.has(slot)) deleteCounterParts(store, space, slot, deletion);
  else if (store.beats(deletion, slot)) store.entries.remove(slot, store.entries.deletionReason(slot));
}

/** Removes the parts of a counter that are older than a deletion. Returns true if no parts remain. */
function deleteCounterParts(store: LocalStore, space: Space, slot: number, deletion: Change): boolean {
  const { entries, counters, deletions } = store;
  // Read the entry first, because applying the deletion may free its slot.
  const stamp = entries.stampAt(slot);
  const rank = entries.rankAt(slot);
  const key = entries.slots.keyAt(slot)!;
  const isOlder = store.beats(deletion, slot);
  const hasRemainingParts = counters.cut(space, slot, floorOf(deletion));
  if (hasRemainingParts) return false;
  if (isOlder) deletions.hashedTombstones.add(keyHash(space.name, key), stamp, rank);
  return true;
}
