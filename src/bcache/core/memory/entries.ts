// Stores a node's values. Eviction and expiry are local decisions and are not replicated.
//
// Example: node a has room for 1,000 keys and node b for 10. Both receive every record. b evicts most of them without
// telling a, which keeps its copies.
//
// Each entry occupies a slot, an index into the arrays of `slots.ts`; -1 means no slot. A `Space` is a namespace.
// `version.ts` defines an entry's stamp, dot and origin, and `counter.ts` the parts of a counter.

import { assert } from '#base';
import { noTags } from '../record/change.ts';
import { isUserTag } from '../record/counter.ts';
import type { EvictReason, Extra, Put, RemoveReason, Stored, ValueCodec } from '../record/entry.ts';
import type { Version } from '../record/version.ts';
import { Budgets } from './budgets.ts';
import type { EntriesOptions, Removal } from './entries-options.ts';
import { Extras } from './extras.ts';
import { OriginNames } from './origin-names.ts';
import { cloneBit, extraBit, partialBit, policyMask, Slots } from './slots.ts';
import type { Space } from './space.ts';

const noExtra: Extra = { dot: 0, graceMs: 0, tags: noTags, fillMs: 0 };
/** `Slots.owners` packs two IDs: `origin * spaceIdCount + namespace`. The origin is the node that wrote the value. */
const spaceIdCount = 4096;
const spaceIdMask = spaceIdCount - 1;
/** The number of slots that each `tick` checks for expiry. */
const sweepSlots = 8192;
/** Unused origins are pruned each time this many new origins have been added. */
const originSlack = 1024;
/** A namespace counts as small if there are more than this many slots for each of its entries. */
const smallSpaceRatio = 8;

/** Only counters set `begun`, the stamp at which this process started contributing to them. */
const isCounterPut = (put: Put): boolean => put.begun !== undefined;

/**
 * This node's values, bounded by count and size. Handles eviction and expiry, but not version comparison, which
 * `merge.ts` does before storing a value.
 */
export class Entries {
  readonly slots: Slots;
  readonly budgets: Budgets;
  #bytes = 0;
  #count = 0;
  /** Whether a `cloneOnGet` value has ever been stored. If not, a hit can skip reading the slot's flags. */
  #hasClones = false;
  readonly #options: EntriesOptions;
  /** Returns the monotonic time. It may return a cached time if that is enough to compare with `deadlineMs`. */
  readonly #now: (deadlineMs?: number) => number;
  readonly #codec: ValueCodec;
  readonly #origins = new OriginNames();
  #originPruneThreshold = originSlack;
  readonly #extras: Extras;
  #sweepCursor = 0;
  /** Set by `release`. Creates the error that later accesses throw. */
  #releasedError: (() => Error) | undefined;

  constructor(options: EntriesOptions) {
    this.#options = options;
    this.#now = options.now;
    this.#codec = options.codec;
    // One more than the limit: a new entry is added before another one is evicted.
    this.slots = new Slots(options.maxKeys + 1);
    this.#extras = new Extras(this.slots);
    this.budgets = new Budgets(options, this.slots, (slot, cause) => this.evict(slot, cause));
  }

  /** Whether an entry of this size can be stored without evicting nearly everything else in its budget. */
  admits(space: Space, key: string, bytes: number): boolean {
    const budget = this.budgets.of(space);
    if (budget.mayEvictFor(bytes)) return true;
    const slot = space.index.find(key);
    return bytes <= budget.freeBytes + (slot < 0 ? 0 : this.slots.sizes[slot]!);
  }

  /** Number of entries, including expired ones within their grace period. */
  get size(): number {
    return this.#count;
  }

  /**
   * Counts the entries that will still exist in `forMs` milliseconds. Takes about a millisecond per million entries.
   */
  countLasting(forMs: number): number {
    const { deadlines, highWater } = this.slots;
    const untilMs = this.#now() + forMs;
    let count = this.#count;
    for (let slot = 0; slot < highWater; slot++)
      if (deadlines[slot]! <= untilMs && deadlines[slot]! + this.#graceAt(slot) <= untilMs) count--;
    return count;
  }

  /** Returns how long the entry is kept as a stale value after its deadline, in milliseconds. */
  #graceAt(slot: number): number {
    return (this.slots.marks[slot]! & extraBit) === 0 ? 0 : this.#extras.graceAt(slot);
  }

  /** Total size of all keys, tags and values. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns the fresh value, or undefined. Counts the hit or miss, reports a hit to the eviction policy, and removes an
   * entry that has expired and is past its grace period. Throws after `release`.
   */
  get(space: Space, key: string): unknown {
    const slot = space.index.find(key);
    if (slot < 0) {
      // Only a miss has to check this: after `release` there are no hits.
      if (this.#releasedError !== undefined) throw this.#releasedError();
      space.misses++;
      return undefined;
    }
    const { slots } = this;
    const deadlineMs = slots.deadlines[slot]!;
    if (deadlineMs !== Infinity && deadlineMs <= this.#now(deadlineMs) && !this.#tryRenewCounter(slot)) {
      space.misses++;
      this.#expireIfDue(slot);
      return undefined;
    }
    space.hits++;
    // A namespace with entries has a budget.
    space.budget!.policy.touched(slot);
    const value = slots.pairs[slot * 2 + 1];
    return !this.#hasClones || (slots.marks[slot]! & cloneBit) === 0 ? value : this.#codec.clone(value);
  }

  /** The slot of a key, fresh or expired, or -1. Has no effect on statistics and eviction. */
  find(space: Space, key: string): number {
    return space.index.find(key);
  }

  /** Returns the slot of a fresh value, or -1. If the value is a counter, this also drops its expired parts. */
  findFresh(space: Space, key: string): number {
    const slot = space.index.find(key);
    return slot >= 0 && this.#ensureFresh(slot) ? slot : -1;
  }

  /** Returns whether the entry is unexpired, after dropping the expired parts of a counter. */
  #ensureFresh(slot: number): boolean {
    const deadlineMs = this.slots.deadlines[slot]!;
    return deadlineMs > this.#now(deadlineMs) || this.#tryRenewCounter(slot);
  }

  /** Drops the expired parts of a counter. Returns false if nothing remains, or if the entry is not a counter. */
  #tryRenewCounter(slot: number): boolean {
    return (this.slots.marks[slot]! & extraBit) !== 0 && this.#options.renew(slot);
  }

  /**
   * Whether the key has a fresh value. A negative cache entry, whose value is undefined, does not count. Like
   * `findFresh`, this drops a counter's expired parts.
   */
  holdsValue(space: Space, key: string): boolean {
    const slot = this.findFresh(space, key);
    return slot >= 0 && this.slots.pairs[slot * 2 + 1] !== undefined;
  }

  valueAt(slot: number): unknown {
    const value = this.slots.pairs[slot * 2 + 1];
    return (this.slots.marks[slot]! & cloneBit) === 0 ? value : this.#codec.clone(value);
  }

  /** Returns the stored value without copying it. The caller must copy it if `cloneOnGet` is set. */
  storedAt(slot: number): Stored {
    return { value: this.slots.pairs[slot * 2 + 1], cloneOnGet: (this.slots.marks[slot]! & cloneBit) !== 0 };
  }

  deadlineAt(slot: number): number {
    return this.slots.deadlines[slot]!;
  }

  stampAt(slot: number): number {
    return this.slots.stamps[slot]!;
  }

  /** The cluster time at which the entry's record was issued. A fill or renewal is issued after its stamp. */
  dotAt(slot: number): number {
    return Math.max(this.slots.stamps[slot]!, this.extraAt(slot).dot);
  }

  originAt(slot: number): string {
    return this.#origins.name(Math.floor(this.slots.owners[slot]! / spaceIdCount));
  }

  versionAt(slot: number): Version {
    return { stamp: this.stampAt(slot), origin: this.originAt(slot), dot: this.dotAt(slot) };
  }

  /** The hash of the entry's origin, which breaks ties between equal stamps. */
  rankAt(slot: number): number {
    return this.#origins.rank(Math.floor(this.slots.owners[slot]! / spaceIdCount));
  }

  spaceAt(slot: number): Space {
    return this.#options.spaceOf(this.slots.owners[slot]! & spaceIdMask);
  }

  /** Returns the entry's optional fields, or their defaults if it has none or `slot` is -1. */
  extraAt(slot: number): Extra {
    return slot < 0 || (this.slots.marks[slot]! & extraBit) === 0 ? noExtra : this.#extras.at(slot);
  }

  /** Returns the stamp at which this process started its part of the slot's counter, or 0 if it has no part. */
  begunAt(slot: number): number {
    return slot < 0 || (this.slots.marks[slot]! & extraBit) === 0 ? 0 : this.#extras.partStartStampAt(slot);
  }

  /** Whether the slot's counter may be missing parts that are stored in the second tier. */
  isPartial(slot: number): boolean {
    return (this.slots.marks[slot]! & partialBit) !== 0;
  }

  /** Marks a counter as having all parts from the second tier, unless its entry is younger than `minAgeMs`. */
  complete(slot: number, minAgeMs: number): void {
    if (this.#now() - this.#extras.createdAt(slot) >= minAgeMs) this.slots.marks[slot]! &= ~partialBit;
  }

  /** Iterates over the slots of all entries, or of one namespace. Entries may be added and removed during iteration. */
  *all(space?: Space): Generator<number> {
    // For a small namespace, reading its index is faster than scanning all slots.
    if (space !== undefined && space.index.size * smallSpaceRatio < this.slots.highWater) {
      for (const slot of space.index.slots())
        if (this.slots.keyAt(slot) !== undefined && (this.slots.owners[slot]! & spaceIdMask) === space.id) yield slot;
      return;
    }
    for (let slot = 0; slot < this.slots.highWater; slot++) {
      if (this.slots.keyAt(slot) === undefined) continue;
      if (space === undefined || (this.slots.owners[slot]! & spaceIdMask) === space.id) yield slot;
    }
  }

  /** Yields the slots of the keys that start with `prefix`. Scans the whole namespace. */
  *withPrefix(space: Space, prefix: string): Generator<number> {
    for (const slot of this.all(space)) if (this.slots.keyAt(slot)!.startsWith(prefix)) yield slot;
  }

  /** Yields a namespace's unexpired keys, except negative cache entries. Also drops the expired parts of counters. */
  *keysOf(space: Space): Generator<string> {
    const { slots } = this;
    for (const slot of this.all(space))
      if (this.#ensureFresh(slot) && slots.pairs[slot * 2 + 1] !== undefined) yield slots.keyAt(slot)!;
  }

  /** Inserts or replaces a value, and evicts other entries if a limit is exceeded. */
  put(space: Space, key: string, put: Put): void {
    // A getter on the value may have closed the cache.
    if (this.#releasedError !== undefined) throw this.#releasedError();
    let slot = space.index.find(key);
    const { slots } = this;
    if (slot < 0) {
      if (space.id < 0) this.#options.onFirst(space);
      space.budget ??= this.budgets.of(space);
      slot = slots.allocate();
      slots.pairs[slot * 2] = key;
      // A new counter may have more parts in the second tier. `#write` clears this flag for other values.
      slots.marks[slot] = partialBit;
      space.index.add(key, slot);
      this.#count++;
      space.budget.count++;
      this.#write(slot, space, put);
      if (isCounterPut(put)) this.#extras.setCreatedAt(slot, this.#now());
      space.budget.policy.inserted(slot);
    } else {
      this.#untag(space, slot);
      this.#adjustBytes(space, -slots.sizes[slot]!);
      this.#write(slot, space, put);
      space.budget!.policy.touched(slot);
    }
    for (const tag of put.tags) if (isUserTag(tag)) space.tagged.add(tag, slot);
    this.budgets.enforce(space.budget!, slot);
  }

  /** Removes an entry on this node only. */
  evict(slot: number, cause: EvictReason): void {
    this.spaceAt(slot).evictions++;
    const keepsVersion = true;
    this.remove(slot, 'evict', keepsVersion, cause);
  }

  /** Removes an entry. If `keepsVersion` is set, its version is remembered so that older writes are rejected. */
  remove(slot: number, reason: RemoveReason, keepsVersion = true, cause?: EvictReason): void {
    const space = this.spaceAt(slot);
    const key = this.slots.keyAt(slot)!;
    space.index.remove(key, slot);
    this.#free({ slot, space, key, reason, cause, keepsVersion });
    if (space.index.size === 0) this.#options.onLast(space);
  }

  /**
   * Deletes a namespace's matching entries without remembering their versions. Rebuilds the index, which is faster than
   * removing many keys.
   */
  clear(space: Space, matches: (slot: number) => boolean): void {
    if (space.index.size === 0) return;
    const survivingSlots: number[] = [];
    for (const slot of this.all(space)) {
      const key = this.slots.keyAt(slot)!;
      if (matches(slot))
        this.#free({ slot, space, key, reason: this.deletionReason(slot), cause: undefined, keepsVersion: false });
      else survivingSlots.push(slot);
    }
    space.index.release();
    for (const slot of survivingSlots) space.index.add(this.slots.keyAt(slot)!, slot);
    if (survivingSlots.length === 0) this.#options.onLast(space);
  }

  /** Returns the reason to report for a deletion: `expire` if the entry had expired but was not swept yet. */
  deletionReason(slot: number): RemoveReason {
    const deadlineMs = this.slots.deadlines[slot]!;
    return deadlineMs !== Infinity && deadlineMs + this.#graceAt(slot) <= this.#now(deadlineMs) ? 'expire' : 'delete';
  }

  /** Reports a removal and frees its slot. The caller updates the namespace's index. */
  #free(removal: Removal): void {
    const { slot, space } = removal;
    this.#untag(space, slot);
    space.budget!.policy.removed(slot);
    space.budget!.count--;
    this.#adjustBytes(space, -this.slots.sizes[slot]!);
    this.#count--;
    this.#options.onRemove(removal);
    this.#extras.free(slot);
    this.slots.free(slot);
  }

  #adjustBytes(space: Space, bytes: number): void {
    this.#bytes += bytes;
    space.bytes += bytes;
    space.budget!.bytes += bytes;
  }

  /** Removes everything. From then on each access throws the error that `createError` returns. */
  release(createError: () => Error): void {
    this.#releasedError = createError;
    this.#count = 0;
    this.#bytes = 0;
    this.slots.release();
    this.#extras.release();
    this.budgets.release();
  }

  /** Removes expired entries. Each call visits a few thousand slots. */
  tick(): void {
    const now = this.#now();
    const end = this.slots.highWater;
    for (let i = Math.min(sweepSlots, end); i > 0; i--) {
      if (this.#sweepCursor >= end) this.#sweepCursor = 0;
      const slot = this.#sweepCursor++;
      if (this.slots.deadlines[slot]! <= now && this.slots.keyAt(slot) !== undefined) this.#expireIfDue(slot);
    }
    if (this.#origins.size > this.#originPruneThreshold) this.#forgetOrigins();
  }

  #write(slot: number, space: Space, put: Put): void {
    const { slots } = this;
    const { graceMs, tags, fillMs } = put;
    const needsExtra = graceMs > 0 || tags.length > 0 || fillMs > 0 || put.dot !== put.stamp;
    const origin = this.#origins.intern(put.origin);
    assert(origin < 2 ** 20, 'an origin must fit in 20 bits');
    slots.pairs[slot * 2 + 1] = put.value;
    slots.deadlines[slot] = put.deadlineMs;
    slots.stamps[slot] = put.stamp;
    slots.sizes[slot] = put.bytes;
    slots.owners[slot] = origin * spaceIdCount + space.id;
    const preservedFlags = slots.marks[slot]! & (isCounterPut(put) ? policyMask | partialBit : policyMask);
    slots.marks[slot] = preservedFlags | (put.cloneOnGet ? cloneBit : 0) | (needsExtra ? extraBit : 0);
    if (put.cloneOnGet) this.#hasClones = true;
    if (needsExtra) this.#extras.set(slot, put);
    else this.#extras.free(slot);
    this.#adjustBytes(space, put.bytes);
  }

  #untag(space: Space, slot: number): void {
    if ((this.slots.marks[slot]! & extraBit) === 0) return;
    for (const tag of this.#extras.tagsAt(slot)) space.tagged.remove(tag, slot);
  }

  /** Removes an entry whose deadline has passed, unless it is in its grace period or is a counter with live parts. */
  #expireIfDue(slot: number): void {
    if (this.#tryRenewCounter(slot)) return;
    if (this.slots.deadlines[slot]! + this.#graceAt(slot) > this.#now()) return;
    this.spaceAt(slot).expirations++;
    this.remove(slot, 'expire');
  }

  #forgetOrigins(): void {
    const usedOriginIds = new Set<number>();
    for (const slot of this.all()) usedOriginIds.add(Math.floor(this.slots.owners[slot]! / spaceIdCount));
    this.#origins.retain(usedOriginIds);
    this.#originPruneThreshold = this.#origins.size + originSlack;
  }
}
