import { TextMap, TextSet } from '#base';
import type { Change } from '#state';
import { nameOf } from '#state';
import { type ChangeRing, positionOf } from './change-ring.ts';
import { isBefore, type Position, wholeEntry } from './position.ts';

/** The watched keys: a list, or all keys with a prefix. */
export type WatchFilter = { readonly prefix: Uint8Array } | { readonly keys: readonly Uint8Array[] };

/** The changes to the watched keys since the last call to `take`. */
export interface ChangeBatch {
  /** Whether earlier changes were dropped. If so, data that was read before `position` may be stale. */
  readonly hasGap: boolean;
  readonly changes: readonly Change[];
  /** The position after `changes` and any skipped changes to other keys. A watch can resume here without a gap. */
  readonly position: Position;
  /** Whether more changes may be available immediately. */
  readonly hasMore: boolean;
}

/**
 * Maximum number of addresses queued for a watch. An address is the location of a change in the `ChangeRing`. Beyond
 * this limit, the watch scans the ring itself.
 */
const maxQueued = 1_024;
/** Approximate limits for one call to `take`: the changes and bytes returned, and the unrelated changes skipped. */
const maxBatchChanges = 256;
const maxBatchBytes = 65_536;
const maxScanned = 8_192;

/**
 * Tracks all of a node's watches. Changes are stored only in the `ChangeRing`, and a watch is just a position in it, so
 * a stalled watch costs nothing. Watches are indexed by key, so unrelated watches do not slow down dispatch.
 */
export class Watches {
  readonly #ring: ChangeRing;
  readonly #appliedIndex: () => number;
  readonly #allWatches = new Set<Watch>();
  readonly #byKey = new TextMap<Set<Watch>>();
  /** Prefix watches, indexed by prefix length and then by prefix. */
  readonly #byPrefix = new Map<number, TextMap<Set<Watch>>>();
  /** All changes before this address have been passed to their watches. */
  #head: number;

  /** `appliedIndex` returns the index of the last log entry whose changes are all in the ring. */
  constructor(ring: ChangeRing, appliedIndex: () => number) {
    this.#ring = ring;
    this.#appliedIndex = appliedIndex;
    this.#head = ring.end;
  }

  get size(): number {
    return this.#allWatches.size;
  }

  /** The position after everything that has been applied. */
  get position(): Position {
    return { index: this.#appliedIndex(), count: wholeEntry };
  }

  /**
   * Opens a watch at a position, by default the current one. `onReady` is called when there are new changes to take.
   */
  open(filter: WatchFilter, from: Position | undefined, onReady: () => void): Watch {
    this.dispatch();
    const address = from && this.#ring.seek(from);
    const watch = new Watch(this.#ring, this, { filter, onReady, position: from ?? this.position, address });
    this.#allWatches.add(watch);
    for (const set of this.#getOrCreateSets(filter)) set.add(watch);
    return watch;
  }

  close(watch: Watch): void {
    this.#allWatches.delete(watch);
    const { filter } = watch;
    for (const set of this.#getOrCreateSets(filter)) set.delete(watch);
    if ('keys' in filter) {
      for (const name of filter.keys.map(nameOf)) if (this.#byKey.get(name)?.size === 0) this.#byKey.delete(name);
      return;
    }
    const { length } = filter.prefix;
    const prefixes = this.#byPrefix.get(length)!;
    if (prefixes.get(nameOf(filter.prefix))!.size === 0) prefixes.delete(nameOf(filter.prefix));
    if (prefixes.size === 0) this.#byPrefix.delete(length);
  }

  /** Queues each change since the last call for its watches. Returns the address after those changes. */
  dispatch(): number {
    const ring = this.#ring;
    const readyWatches = new Set<Watch>();
    // The ring dropped changes before they were dispatched, and any watch may have needed them.
    if (this.#head < ring.start) {
      this.#head = ring.start;
      for (const watch of this.#allWatches) if (watch.markLost()) readyWatches.add(watch);
    }
    if (this.#allWatches.size === 0) this.#head = ring.end;
    while (this.#head < ring.end) {
      const { change, next } = ring.read(this.#head);
      for (const set of this.#watchesFor(change))
        for (const watch of set) if (watch.queue(this.#head)) readyWatches.add(watch);
      this.#head = next;
    }
    for (const watch of readyWatches) watch.onReady();
    return this.#head;
  }

  *#watchesFor({ kind, key }: Change): Generator<ReadonlySet<Watch>> {
    if (kind === 'clear') {
      yield this.#allWatches;
      return;
    }
    const name = nameOf(key);
    const keyWatches = this.#byKey.get(name);
    if (keyWatches) yield keyWatches;
    for (const [length, prefixes] of this.#byPrefix) {
      const prefixWatches = length <= name.length ? prefixes.get(name.slice(0, length)) : undefined;
      if (prefixWatches) yield prefixWatches;
    }
  }

  /** Returns the index sets that hold the watches with this filter, creating any that are missing. */
  #getOrCreateSets(filter: WatchFilter): Set<Watch>[] {
    if ('keys' in filter)
      return [...new TextSet(filter.keys.map(nameOf))].map((name) => getOrCreateSet(this.#byKey, name));
    const { length } = filter.prefix;
    const prefixes = this.#byPrefix.get(length) ?? new TextMap<Set<Watch>>();
    this.#byPrefix.set(length, prefixes);
    return [getOrCreateSet(prefixes, nameOf(filter.prefix))];
  }
}

interface WatchOptions {
  readonly filter: WatchFilter;
  readonly onReady: () => void;
  readonly position: Position;
  /**
   * The ring address of the first change after `position`. Undefined if any later change has been dropped, or if the
   * watch starts at the current position.
   */
  readonly address: number | undefined;
}

/** One watch: a position in the ring, and the addresses of its next changes. */
export class Watch {
  readonly filter: WatchFilter;
  readonly onReady: () => void;
  readonly #ring: ChangeRing;
  readonly #watches: Watches;
  /** The watched keys as strings. Undefined for a prefix watch. */
  readonly #names: TextSet | undefined;
  #position: Position;
  readonly #queuedAddresses: number[] = [];
  /**
   * The ring address from which the watch must scan once it has taken its queued changes. Undefined if the queue holds
   * all of its pending changes.
   */
  #scanFrom: number | undefined;
  /** Whether changes were dropped from the ring before this watch saw them. */
  #hasMissedChanges: boolean;

  constructor(ring: ChangeRing, watches: Watches, { filter, onReady, position, address }: WatchOptions) {
    this.filter = filter;
    this.onReady = onReady;
    this.#ring = ring;
    this.#watches = watches;
    this.#names = 'keys' in filter ? new TextSet(filter.keys.map(nameOf)) : undefined;
    this.#position = position;
    this.#scanFrom = address === undefined || address >= ring.end ? undefined : address;
    this.#hasMissedChanges = address === undefined && isBefore(position, watches.position);
  }

  /** Queues a change to a watched key. Returns true if the watch was idle until now, and so must be notified. */
  queue(address: number): boolean {
    if (this.#scanFrom !== undefined || this.#hasMissedChanges) return false;
    if (this.#queuedAddresses.length === maxQueued) {
      this.#scanFrom = address;
      return false;
    }
    this.#queuedAddresses.push(address);
    return this.#queuedAddresses.length === 1;
  }

  /** Records that changes were dropped before this watch saw them. Returns false if that was already known. */
  markLost(): boolean {
    if (this.#hasMissedChanges) return false;
    this.#hasMissedChanges = true;
    return true;
  }

  /** Returns the next changes, in log order. */
  take(): ChangeBatch {
    // Dispatch first, because a watch with nothing queued skips to the latest applied position.
    const head = this.#watches.dispatch();
    const oldestAddress = this.#queuedAddresses[0] ?? this.#scanFrom;
    if (this.#hasMissedChanges || (oldestAddress !== undefined && oldestAddress < this.#ring.start))
      return this.#restart();
    const changes: Change[] = [];
    let bytes = 0;
    const add = (change: Change): void => {
      const after = positionOf(change);
      // Skips changes that a node ahead of this one has already reported.
      if (!isBefore(this.#position, after)) return;
      changes.push({ ...change, key: change.key.slice() });
      bytes += change.key.length;
      this.#position = after;
    };
    const canTakeMore = (): boolean => changes.length < maxBatchChanges && bytes < maxBatchBytes;
    while (this.#queuedAddresses.length > 0 && canTakeMore())
      add(this.#ring.read(this.#queuedAddresses.shift()!).change);
    if (this.#queuedAddresses.length === 0 && this.#scanFrom !== undefined) this.#scanRing(head, add, canTakeMore);
    const hasMore = this.#queuedAddresses.length > 0 || this.#scanFrom !== undefined;
    const latestPosition = this.#watches.position;
    if (!hasMore && isBefore(this.#position, latestPosition)) this.#position = latestPosition;
    return { hasGap: false, changes, position: this.#position, hasMore };
  }

  close(): void {
    this.#watches.close(this);
  }

  /** Scans the ring directly until the watch catches up with `head`, after which `Watches` queues its changes again. */
  #scanRing(head: number, add: (change: Change) => void, canTakeMore: () => boolean): void {
    let from = this.#scanFrom!;
    for (let scanned = 0; from < head && scanned < maxScanned && canTakeMore(); scanned++) {
      const { change, next } = this.#ring.read(from);
      if (this.#isWatched(change)) add(change);
      from = next;
    }
    this.#scanFrom = from < head ? from : undefined;
  }

  #isWatched({ kind, key }: Change): boolean {
    if (kind === 'clear') return true;
    if (this.#names) return this.#names.has(nameOf(key));
    const { prefix } = this.filter as { readonly prefix: Uint8Array };
    return key.length >= prefix.length && prefix.every((byte, at) => key[at] === byte);
  }

  /** Skips to the current position after changes were lost, and returns a batch that reports the gap. */
  #restart(): ChangeBatch {
    this.#queuedAddresses.length = 0;
    this.#scanFrom = undefined;
    this.#hasMissedChanges = false;
    this.#position = this.#watches.position;
    return { hasGap: true, changes: [], position: this.#position, hasMore: false };
  }
}

function getOrCreateSet(sets: TextMap<Set<Watch>>, name: string): Set<Watch> {
  const set = sets.get(name) ?? new Set<Watch>();
  sets.set(name, set);
  return set;
}
