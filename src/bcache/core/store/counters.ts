// Stores counters (`counter.ts`) in a node's entries.
//
// Example: during a partition, node a counts to 3 and node b to 4. When they reconnect, each merges the other's part,
// stores 7 as the key's value, and keeps the parts alongside it.
//
// A stamp is the cluster time of a write, and a rank is a hash of the writing node, which breaks ties (`version.ts`). A
// slot is the index of an entry, or -1 for none.

import type { Deletions } from '../deletions/deletions.ts';
import { keyHash } from '../deletions/hashed-tombstones.ts';
import type { Entries } from '../memory/entries.ts';
import type { Space } from '../memory/space.ts';
import type { Change } from '../record/change.ts';
import { clockStepMs } from '../record/cluster-time.ts';
import {
  applyFloor,
  type Counter,
  decodeCounterTags,
  encodeCounterTags,
  expiryRange,
  type Floor,
  higherFloor,
  isCounter,
  isUserTag,
  latestPartStart,
  mergeCounters,
  noCounter,
  setPartId,
  totalOf,
  withoutExpiredParts,
} from '../record/counter.ts';
import { type Put, sizeOf, type ValueCodec } from '../record/entry.ts';
import { compareVersions, rankOf, type Version } from '../record/version.ts';

export interface CounterOptions {
  readonly entries: Entries;
  readonly deletions: Deletions;
  readonly codec: ValueCodec;
  /** Monotonic milliseconds. */
  readonly now: () => number;
  /** The difference between cluster time and monotonic time. */
  readonly clusterOffset: () => number;
  /** Stores a counter as the value of its key. `change` is the record if another node wrote it. */
  readonly put: (space: Space, key: string, put: Put, change: Change | undefined) => void;
}

/** The result of merging a record if it, or the current value of its key, is a counter. */
export type MergeResult =
  /** The record should replace the current value, like any ordinary record. */
  | 'replace'
  /** The record contains nothing new. */
  | 'late'
  | 'merged';

/** The start stamp that indicates that this process has not contributed to a counter. */
const noOwnPart = 0;

interface CounterState {
  readonly counter: Counter;
  /** The tags set by the application. */
  readonly tags: readonly string[];
  /** The stamp at which this process started its part, or 0 if it has none or has since lost the entry. */
  readonly begun: number;
}

/** The fields of a record, or of an entry, that matter for merging. */
interface Mergeable extends Version {
  readonly tags: readonly string[];
  readonly expiresAtMs: number;
  readonly value: unknown;
}

/**
 * The counters among the entries of this node. The value of a counter is its total, and its tags contain the count of
 * each node, called a part. Counters are merged part by part. A counter's floor is the version of its last deletion or
 * `set`, which invalidates all older parts.
 */
export class Counters {
  readonly #options: CounterOptions;

  constructor(options: CounterOptions) {
    this.#options = options;
  }

  /**
   * Cluster time, in milliseconds since 1970. Rounded up, because the wall clock has whole milliseconds: a counter must
   * not continue after its deadline.
   */
  #nowMs(offsetMs: number = this.#options.clusterOffset()): number {
    return Math.ceil(this.#options.now() + offsetMs - epsilonMs);
  }

  /**
   * Returns cluster time minus monotonic time for the counter in a slot. A machine suspension advances only monotonic
   * time (docs/design/bcache.md#time), so the current offset would extend the counter's life by the length of the
   * suspension. The entry's deadline predates the suspension, and reveals the earlier offset.
   */
  #offsetAt(slot: number, counter: Counter): number {
    const currentMs = this.#options.clusterOffset();
    const earlierMs = expiryRange(counter).firstMs - this.#options.entries.deadlineAt(slot);
    return earlierMs > currentMs + clockStepMs ? earlierMs : currentMs;
  }

  /** The counter in a slot, without the parts that have expired during a suspension. */
  #counterAt(slot: number): Counter {
    const counter = toCounter(this.#entryAt(slot));
    const offsetMs = this.#offsetAt(slot, counter);
    return offsetMs > this.#options.clusterOffset() ? withoutExpiredParts(counter, this.#nowMs(offsetMs)) : counter;
  }

  /**
   * Returns the entry's deadline, which is when its first part expires. `renew` then continues with the other parts.
   * `slot` holds the previous version of the counter, or is -1.
   */
  #deadlineOf(counter: Counter, slot: number): number {
    const { firstMs } = expiryRange(counter);
    if (firstMs === 0) return Number.POSITIVE_INFINITY;
    const { entries, clusterOffset } = this.#options;
    const deadlineMs = exactOrBefore(firstMs - clusterOffset());
    if (slot < 0 || entries.deadlineAt(slot) >= deadlineMs - clockStepMs) return deadlineMs;
    // The deadline would be extended. That is correct if the next part to expire is new. An existing part may predate a
    // suspension, and must keep its earlier offset.
    const previousCounter = toCounter(this.#entryAt(slot));
    const isExistingPart = [...counter.parts].some(
      ([id, { expiresAtMs }]) => expiresAtMs === firstMs && previousCounter.parts.has(id),
    );
    return isExistingPart ? exactOrBefore(firstMs - this.#offsetAt(slot, previousCounter)) : deadlineMs;
  }

  /** Whether the slot holds a counter. False for slot -1. */
  has(slot: number): boolean {
    return isCounter(this.#options.entries.extraAt(slot).tags);
  }

  /** Returns the latest deletion recorded in the slot's counter. */
  floorAt(slot: number): Floor {
    return toCounter(this.#entryAt(slot)).floor;
  }

  /**
   * Returns a key's current counter, which is empty if the key is missing. Returns undefined if the value is not a
   * number.
   */
  read(space: Space, key: string): CounterState | undefined {
    const { entries } = this.#options;
    const slot = entries.findFresh(space, key);
    const current = slot < 0 ? undefined : this.#entryAt(slot);
    if (current?.value !== undefined && typeof current.value !== 'number') return undefined;
    const tags = (current?.tags ?? []).filter(isUserTag);
    const storedCounter = current === undefined ? noCounter : toCounter(current);
    const expiredSlot = slot < 0 ? entries.find(space, key) : -1;
    let floor = this.#options.deletions.floorOf(space, key, tags);
    // An expired entry that is still stored records the last deletion.
    if (expiredSlot >= 0) floor = higherFloor(floor, this.floorAt(expiredSlot));
    const counter = withoutExpiredParts(applyFloor(storedCounter, floor), this.#nowMs());
    return { counter, tags, begun: entries.begunAt(slot) };
  }

  /** Stores a counter that this process has changed. `partStartStamp` is the stamp at which it started its part. */
  write(space: Space, change: Change, counter: Counter, partStartStamp: number): void {
    this.#write(space, change.key, { ...change, value: undefined }, counter, partStartStamp);
  }

  /** Merges a record. `slot` is the key's current slot, or -1. */
  merge(space: Space, change: Change, slot: number): MergeResult {
    const { entries, deletions, codec } = this.#options;
    const incoming: Mergeable = { ...change, value: codec.decode(change.value).value };
    const floor = deletions.floorOf(space, change.key, change.tags);
    const isPlain = !isCounter(change.tags);
    if (isPlain && isBelow(change, floor)) return 'late';
    const incomingCounter = applyFloor(toCounter(incoming), floor);
    if (slot < 0) {
      const liveCounter = this.#dropExpiredParts(space, change.key, incomingCounter);
      if (liveCounter.parts.size === 0) {
        // This may be the only record that still contains the deletion.
        this.#addFloorTombstone(space, change.key, incomingCounter.floor);
        return 'late';
      }
      this.#write(space, change.key, incoming, liveCounter, noOwnPart, change);
      return 'merged';
    }
    const current = this.#entryAt(slot);
    const order = compareVersions(incoming, current);
    const currentCounter = this.#counterAt(slot);
    const merged = mergeCounters(incomingCounter, currentCounter);
    // The record adds nothing, for example because its increments predate the value that was set.
    if (isSame(merged, currentCounter)) return 'late';
    if (isPlain && isSame(merged, incomingCounter)) return 'replace';
    const liveCounter = this.#dropExpiredParts(space, change.key, merged);
    if (liveCounter.parts.size === 0) {
      // The increment expired before it arrived, but it still replaces a non-numeric value.
      if (merged.parts.size > 0) entries.remove(slot, 'expire');
      this.#addFloorTombstone(space, change.key, merged.floor);
      return 'late';
    }
    const version = { ...(order > 0 ? incoming : current), tags: [...new Set([...incoming.tags, ...current.tags])] };
    this.#write(space, change.key, version, liveCounter, entries.begunAt(slot), change);
    return 'merged';
  }

  /** Returns the counter without its expired parts, and leaves a tombstone if there were any. */
  #dropExpiredParts(space: Space, key: string, counter: Counter): Counter {
    const liveCounter = withoutExpiredParts(counter, this.#nowMs());
    if (liveCounter !== counter) this.#addCounterTombstone(space, key, counter);
    return liveCounter;
  }

  /** Leaves a counter tombstone for the key, which `hides` checks. */
  #addCounterTombstone(space: Space, key: string, counter: Counter): void {
    this.#options.deletions.hashedTombstones.addCount(space.name, key, latestPartStart(counter));
  }

  /**
   * Leaves tombstones for a counter that is being evicted or has expired. Parts that arrive late are still accepted,
   * unless they predate its last deletion.
   */
  keepFloorAt(slot: number): void {
    const { entries } = this.#options;
    const space = entries.spaceAt(slot);
    const key = entries.slots.keyAt(slot)!;
    const counter = toCounter(this.#entryAt(slot));
    this.#addFloorTombstone(space, key, counter.floor);
    this.#addCounterTombstone(space, key, counter);
  }

  /**
   * Whether a value was superseded by a counter that this node no longer holds. An increment replaces an older
   * non-numeric value, but adds to an older number.
   */
  hides(space: Space, key: string, stamp: number, decode: () => unknown): boolean {
    const { hashedTombstones } = this.#options.deletions;
    return hashedTombstones.hasLaterCount(space.name, key, stamp) && typeof decode() !== 'number';
  }

  /** Drops a counter's expired parts and updates its total. Returns false if no parts remain. */
  renew(slot: number): boolean {
    const { entries } = this.#options;
    if (!this.has(slot)) return false;
    const current = this.#entryAt(slot);
    const key = entries.slots.keyAt(slot)!;
    const counter = this.#dropExpiredParts(entries.spaceAt(slot), key, this.#counterAt(slot));
    if (counter.parts.size === 0) return false;
    entries.put(entries.spaceAt(slot), key, this.#toPut(current, counter, entries.begunAt(slot), key, slot));
    return true;
  }

  /**
   * Removes the parts that are older than the deletion `floor`, and any expired parts. If no parts remain, removes the
   * entry and returns false.
   */
  cut(space: Space, slot: number, floor: Floor): boolean {
    const { entries } = this.#options;
    const current = this.#entryAt(slot);
    const key = entries.slots.keyAt(slot)!;
    const counter = this.#dropExpiredParts(space, key, applyFloor(this.#counterAt(slot), floor));
    if (counter.parts.size === 0) {
      // Remember the deletion that the counter recorded.
      this.#addFloorTombstone(space, key, this.floorAt(slot));
      // The version of the entry is not kept: writes between the deletion and the counter's last change can still
      // arrive.
      const keepsVersion = false;
      entries.remove(slot, 'delete', keepsVersion);
      return false;
    }
    this.#write(space, key, current, counter, entries.begunAt(slot));
    return true;
  }

  /** Preserves a counter's floor, the version of its latest deletion or `set`, as a tombstone for its key. */
  #addFloorTombstone(space: Space, key: string, { stamp, rank }: Floor): void {
    this.#options.deletions.hashedTombstones.add(keyHash(space.name, key), stamp, rank);
  }

  /** Stores a counter. `change` is the record that was merged into it, if any. */
  #write(
    space: Space,
    key: string,
    version: Mergeable,
    counter: Counter,
    partStartStamp: number,
    change?: Change,
  ): void {
    const slot = this.#options.entries.find(space, key);
    this.#options.put(space, key, this.#toPut(version, counter, partStartStamp, key, slot), change);
  }

  /** Builds the entry that stores a counter. `slot` holds the key's previous entry, or is -1. */
  #toPut(
    { stamp, dot, origin, tags }: Mergeable,
    counter: Counter,
    partStartStamp: number,
    key: string,
    slot: number,
  ): Put {
    const value = totalOf(counter);
    const encodedTags = encodeCounterTags(counter, tags);
    return {
      stamp,
      dot,
      origin,
      tags: encodedTags,
      value,
      begun: partStartStamp,
      graceMs: 0,
      fillMs: 0,
      cloneOnGet: false,
      deadlineMs: this.#deadlineOf(counter, slot),
      bytes: sizeOf(key, this.#options.codec.encode(value).length, encodedTags),
    };
  }

  #entryAt(slot: number): Mergeable {
    const { entries, clusterOffset } = this.#options;
    const deadlineMs = entries.deadlineAt(slot);
    const { tags } = entries.extraAt(slot);
    const hasNoExpiry = deadlineMs === Number.POSITIVE_INFINITY || isCounter(tags);
    return {
      ...entries.versionAt(slot),
      tags,
      // Each part of a counter has its own expiry time.
      expiresAtMs: hasNoExpiry ? 0 : Math.max(1, Math.round(deadlineMs + clusterOffset())),
      value: entries.storedAt(slot).value,
    };
  }
}

/** Upper bound on the floating-point error of arithmetic on Unix times in milliseconds. */
const epsilonMs = 2 ** -10;

/** Compensates for floating-point error, so that a deadline is never later than its exact value. */
function exactOrBefore(ms: number): number {
  const whole = Math.round(ms);
  return Math.abs(ms - whole) < epsilonMs ? whole : ms - epsilonMs;
}

/**
 * Converts a record to a counter. A number stored with `set` becomes a counter with a single part, which has the same
 * name on every node. Any other value has no parts. Both invalidate all older counts.
 */
export function toCounter({ stamp, origin, tags, expiresAtMs, value }: Mergeable): Counter {
  if (isCounter(tags)) return decodeCounterTags(tags);
  const rank = rankOf(origin);
  if (typeof value !== 'number') return { floor: { stamp, rank }, parts: new Map() };
  // As with other records, the higher rank wins if the stamps are equal.
  const part = { born: stamp, changed: stamp + rank, amount: value, expiresAtMs };
  return { floor: { stamp, rank }, parts: new Map([[setPartId(stamp), part]]) };
}

function isBelow({ stamp, origin }: Version, floor: Floor): boolean {
  return stamp < floor.stamp || (stamp === floor.stamp && rankOf(origin) < floor.rank);
}

function isSame(counter: Counter, other: Counter): boolean {
  const floor = counter.floor;
  const otherFloor = other.floor;
  if (floor.stamp !== otherFloor.stamp || floor.rank !== otherFloor.rank) return false;
  if (counter.parts.size !== other.parts.size) return false;
  for (const [id, { changed, born, expiresAtMs }] of counter.parts) {
    const part = other.parts.get(id);
    if (part?.changed !== changed || part.born !== born || part.expiresAtMs !== expiresAtMs) return false;
  }
  return true;
}
