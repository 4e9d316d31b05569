// Store operations for state transfers: listing the sender's records, and removing outdated values on the receiver.
// Example: c joins and copies all of b's records, first the deletions and then the values.
//
// A hashed tombstone is the version of a key or tag that is gone (`hashed-tombstones.ts`). A floor is the version of
// the latest deletion of a counter or namespace, and invalidates all older writes.

import { deletionRecord } from '../deletions/deletions.ts';
import { keyHash, tagHash } from '../deletions/hashed-tombstones.ts';
import { slotsByAge } from '../memory/age-order.ts';
import type { Space } from '../memory/space.ts';
import { type Change, ChangeKind } from '../record/change.ts';
import { stampOf } from '../record/cluster-time.ts';
import { higherFloor, isCounter } from '../record/counter.ts';
import type { LocalStore } from './store.ts';

/**
 * All records for another node: the deletions, and then the values, oldest first. If a record changes during the
 * iteration, it may be missing or outdated, but its update is sent as well.
 *
 * A peer serves what it has received so far, so it gets the namespaces with `isSentFirst` before the other values.
 */
export function* allRecords(store: LocalStore, receiver: 'peer' | 'file' = 'peer'): Generator<Change> {
  const { entries } = store;
  const spaces = [...store.spaces.all()];
  const firstSpaces = spaces.filter((space) => receiver === 'peer' && space.isSentFirst);
  for (const space of spaces) yield* store.deletions.of(space);
  if (receiver === 'peer') for (const space of spaces) yield* recentInvalidations(store, space);
  for (const space of firstSpaces) yield* replicatedValues(store, slotsByAge(entries.slots, [...space.index.slots()]));
  yield* replicatedValues(store, slotsByAge(entries.slots), firstSpaces);
}

/**
 * In `invalidate` mode, a write leaves a tombstone on all nodes but its own. A new node needs that tombstone from any
 * sender, because the second tier may still have the older value.
 */
function* recentInvalidations({ entries, options }: LocalStore, space: Space): Generator<Change> {
  if (space.mode !== 'invalidate') return;
  const sinceStamp = stampOf(options.now() + options.clusterOffset() - options.deletionDelayMs);
  for (const slot of entries.all(space))
    if (entries.stampAt(slot) >= sinceStamp && entries.dotAt(slot) === entries.stampAt(slot))
      yield deletionRecord(ChangeKind.delete, space, entries.slots.keyAt(slot)!, entries.versionAt(slot));
}

/** The values of some namespaces, as records for another node. */
export function* valuesOf(store: LocalStore, names: readonly string[]): Generator<Change> {
  for (const space of spacesNamed(store, names)) yield* replicatedValues(store, store.entries.all(space));
}

function spacesNamed(store: LocalStore, names: readonly string[]): Space[] {
  const wantedNames = new Set(names);
  return [...store.spaces.all()].filter((space) => wantedNames.has(space.name));
}

function* replicatedValues(
  store: LocalStore,
  slots: Iterable<number>,
  except: readonly Space[] = [],
): Generator<Change> {
  for (const slot of slots) {
    const space = store.entries.spaceAt(slot);
    if (space.mode !== 'replicate' || except.includes(space)) continue;
    const change = store.recordAt(slot);
    if (change.kind === ChangeKind.set) yield change;
  }
}

export function slotsOf(store: LocalStore, names: readonly string[]): number[] {
  return spacesNamed(store, names).flatMap((space) => [...space.index.slots()]);
}

export function slotsWrittenSince({ entries: { slots } }: LocalStore, stamp: number): number[] {
  const found: number[] = [];
  for (let slot = 0; slot < slots.highWater; slot++) if (slots.stamps[slot]! >= stamp) found.push(slot);
  return found;
}

/** Moves all entries, or the slots in `subset`, to the end of their eviction queues, the oldest writes first. */
export function orderEvictionByAge({ entries }: LocalStore, subset?: readonly number[]): void {
  for (const slot of slotsByAge(entries.slots, subset)) {
    const { policy } = entries.budgets.of(entries.spaceAt(slot));
    // Such a policy would rank a reinserted key above the new keys that the application uses.
    if (policy.countsUses === true) continue;
    policy.removed(slot);
    policy.inserted(slot);
  }
}

/** Yields the deletions and then the values that one origin (an incarnation of a node) wrote. */
export function* recordsFromOrigin(store: LocalStore, origin: string): Generator<Change> {
  const { entries, deletions } = store;
  for (const space of store.spaces.all())
    for (const change of deletions.of(space)) if (change.origin === origin) yield change;
  for (const slot of entries.all()) if (entries.originAt(slot) === origin) yield store.recordAt(slot);
}

/**
 * Whether the store can safely merge a record that it has already seen, because it has a value or tombstone to compare
 * the record with. Counters need neither, because they are merged part by part.
 */
export function canMergeAgain(store: LocalStore, change: Change): boolean {
  const space = store.space(change.space);
  if (change.kind === ChangeKind.clear) return space.cleared !== undefined;
  if (change.kind === ChangeKind.invalidate) return space.invalidated.has(change.key);
  // Always merge a counter again. It combines many records, so a node that has seen the last record may still be
  // missing others.
  return isCounter(change.tags) || space.index.find(change.key) >= 0 || space.tombstones.has(change.key);
}

/**
 * Removes all values from namespaces with `mode: 'invalidate'`, whose values are local and so are not in any state.
 * This node may have missed the writes that invalidated them.
 */
export function removeUnreplicated({ entries, spaces }: LocalStore): void {
  for (const space of spaces.all())
    if (space.mode === 'invalidate') for (const slot of entries.all(space)) entries.remove(slot, 'delete');
}

/**
 * Removes values that are older than the hashed tombstones of their keys or tags. They arrived before the tombstones
 * did.
 */
export function removeOutdated(store: LocalStore): void {
  const { entries, counters, deletions } = store;
  const { hashedTombstones } = deletions;
  store.spaces.raiseFloors();
  for (const slot of entries.all()) {
    const space = entries.spaceAt(slot);
    const hashes = [keyHash(space.name, entries.slots.keyAt(slot)!)];
    for (const tag of entries.extraAt(slot).tags) hashes.push(tagHash(space.name, tag));
    // A later counter replaces a non-numeric value, even if the counter itself is gone.
    const isSupersededByCounter = (): boolean =>
      counters.hides(space, entries.slots.keyAt(slot)!, entries.stampAt(slot), () => entries.storedAt(slot).value);
    const isOutdated = (hash: number): boolean =>
      hashedTombstones.evidence(hash, entries.stampAt(slot), entries.rankAt(slot)) === 'later';
    if (counters.has(slot)) {
      // A counter loses only the increments that predate its latest deletion. Stamp 0 means that there is none.
      const floor = hashes.map((hash) => hashedTombstones.versionOf(hash)).reduce(higherFloor);
      if (floor.stamp > 0) counters.cut(space, slot, floor);
    } else if (hashes.some(isOutdated) || isSupersededByCounter()) entries.remove(slot, 'delete');
  }
}
