// A node cannot remember the name of every deleted or evicted key, so it eventually keeps only a hash.
//
// Example: b has evicted k at version 7. A message from a with version 5 of k was delayed, and arrives now. b finds the
// hash of k with version 7 and ignores the message. Otherwise b would have an older value than a.

import type { Evidence } from '../record/classify.ts';
import { Overflow } from './overflow.ts';
import { RunningFills } from './running-fills.ts';

const entriesPerRow = 4;
const lowestRank = 0;
const highestRank = 0xffff_ffff;

/**
 * Remembers the versions of keys and tags that this node no longer stores, so that it can reject older versions that
 * arrive late. This covers evicted and expired keys, and deletions and invalidations whose full tombstones have been
 * dropped.
 *
 * The table is four-way set-associative. When a row is full, its oldest entry is dropped and that entry's stamp becomes
 * the row's floor. Keys that are not in the row are rejected up to this stamp. A valid old record can therefore be
 * rejected, which causes a miss but never a stale value. Joins and fills produce old records; `overflow.ts`,
 * `running-fills.ts` and `voucher.ts` keep the floors from rejecting them.
 *
 * A version consists of a stamp (the write's cluster time) and a rank (a hash of the writing node, which breaks ties).
 * The table uses 20 bytes per entry and 16 per row, up to 1.5 MiB.
 */
export class HashedTombstones {
  #rowCount!: number;
  #hashes!: Float64Array;
  #stamps!: Float64Array;
  #ranks!: Uint32Array;
  #floors!: Float64Array;
  /**
   * For each row, the highest stamp that peers may have forgotten before sending their full state. Undefined until a
   * state is received.
   */
  #inheritedFloors: Float64Array | undefined;
  #size = 0;
  /** Whether the table may contain tombstones of counters (`counter.ts`). Most caches have none. */
  hasCounts = false;
  /** Number of tombstones that were dropped and folded into their row's floor. */
  forgotten = 0;
  /**
   * Upper bound on the stamps of tag, prefix and namespace tombstones. Later records can skip the floor check for their
   * tags.
   */
  lastGroupStamp = 0;
  /** The keys that `getOrSet` or `update` is loading right now. Their removals are tracked exactly. */
  readonly fills: RunningFills = new RunningFills();
  #overflow: Overflow | undefined;

  /** `capacity` is the number of tombstones. It is rounded up to a power of two. */
  constructor(capacity: number) {
    this.#allocate(2 ** Math.ceil(Math.log2(Math.max(entriesPerRow, capacity) / entriesPerRow)));
  }

  /** Frees nearly all memory. */
  release(): void {
    this.#size = 0;
    this.#overflow = undefined;
    this.#inheritedFloors = undefined;
    this.#allocate(1);
  }

  #allocate(rows: number): void {
    this.#rowCount = rows;
    this.#hashes = new Float64Array(rows * entriesPerRow);
    this.#stamps = new Float64Array(rows * entriesPerRow);
    this.#ranks = new Uint32Array(rows * entriesPerRow);
    this.#floors = new Float64Array(rows);
  }

  get size(): number {
    return this.#size;
  }

  get rows(): number {
    return this.#rowCount;
  }

  /**
   * Starts keeping tombstones that do not fit in their row in an overflow table, instead of raising the row's floor.
   */
  keepOverflow(): void {
    this.#overflow ??= new Overflow();
  }

  get isOverflowFull(): boolean {
    return this.#overflow?.isFull === true;
  }

  /** Discards the overflow table, folding its tombstones into their rows' floors. */
  dropOverflow(): void {
    this.#overflow?.forEach((hash, stamp) => {
      this.#foldIntoFloor(hash, stamp);
    });
    this.#overflow = undefined;
  }

  #foldIntoFloor(hash: number, stamp: number): void {
    const row = this.#rowOf(hash);
    this.#floors[row] = Math.max(this.#floors[row]!, stamp);
    this.forgotten++;
  }

  /** Adds a tombstone for a tag, prefix or namespace. */
  addGroup(hash: number, stamp: number, rank: number): void {
    this.lastGroupStamp = Math.max(this.lastGroupStamp, stamp);
    this.add(hash, stamp, rank);
  }

  /**
   * Adds a peer's tombstone. It never displaces a tombstone for another key, because the peer may have far more
   * tombstones than this node.
   */
  addFromPeer([hash, stamp, rank]: HashedTombstone): void {
    // The hash does not reveal the kind of tombstone, so assume that it could be any kind.
    this.hasCounts = true;
    this.lastGroupStamp = Math.max(this.lastGroupStamp, stamp);
    const isFromPeer = true;
    this.add(hash, stamp, rank, isFromPeer);
  }

  /**
   * Adds a tombstone received in a full state transfer. A state contains no floors, but they can be inferred: only a
   * full row has dropped entries, and those were older than the entries that remain.
   */
  inherit(tombstone: HashedTombstone): void {
    const [hash, stamp] = tombstone;
    this.addFromPeer(tombstone);
    const row = this.#rowOf(hash);
    // The floor is the row's oldest stamp, which is 0 unless the row is full. If the tombstone did not fit, this node
    // has just forgotten it, so its own stamp is the floor.
    let floor = stamp;
    if (this.#find(hash) >= 0)
      for (let at = row * entriesPerRow; at < row * entriesPerRow + entriesPerRow; at++)
        floor = Math.min(floor, this.#stamps[at]!);
    this.#inheritedFloors ??= new Float64Array(this.#rowCount);
    this.#inheritedFloors[row] = Math.max(this.#inheritedFloors[row]!, floor);
  }

  /**
   * Adds a tombstone for a counter. It has the highest rank, so it wins against any other value with the same stamp.
   */
  addCount(space: string, key: string, stamp: number): void {
    this.hasCounts ||= stamp > 0;
    this.add(counterHash(space, key), stamp, highestRank);
  }

  /** Whether the key had a counter that was started at or after `stamp`. */
  hasLaterCount(space: string, key: string, stamp: number): boolean {
    return this.hasCounts && this.evidence(counterHash(space, key), stamp, lowestRank) === 'later';
  }

  /**
   * Records a version for a hash, unless a later one is known. If the row is full, the oldest tombstone is displaced,
   * except that a tombstone from a peer is discarded instead.
   */
  add(hash: number, stamp: number, rank: number, isFromPeer = false): void {
    // Stamp 0 marks a free entry. It needs no tombstone, because no version is older.
    if (stamp <= 0) return;
    this.fills.removed(hash, stamp);
    const rowStart = this.#rowOf(hash) * entriesPerRow;
    // Use the entry with this hash if there is one, or otherwise the oldest. A free entry counts as the oldest.
    let target = rowStart;
    for (let at = rowStart; at < rowStart + entriesPerRow; at++) {
      if (this.#hashes[at] === hash && this.#stamps[at] !== 0) {
        if (this.#hasLaterVersion(at, stamp, rank)) return;
        target = at;
        break;
      }
      if (this.#stamps[at]! < this.#stamps[target]!) target = at;
    }
    const storedStamp = this.#stamps[target]!;
    if (storedStamp === 0) this.#size++;
    else if (this.#hashes[target] !== hash) {
      if (isFromPeer) return;
      // The row is full, so drop the older of the stored tombstone and the new one.
      const droppedHash = stamp < storedStamp ? hash : this.#hashes[target]!;
      const droppedStamp = Math.min(storedStamp, stamp);
      const droppedRank = stamp < storedStamp ? rank : this.#ranks[target]!;
      if (this.#overflow?.add(droppedHash, droppedStamp, droppedRank) !== true)
        this.#foldIntoFloor(droppedHash, droppedStamp);
      if (stamp < storedStamp) return;
    }
    this.#hashes[target] = hash;
    this.#stamps[target] = stamp;
    this.#ranks[target] = rank;
  }

  /** Whether a later version is known, or may have been forgotten. */
  evidence(hash: number, stamp: number, rank: number): Evidence {
    const at = this.#find(hash);
    if (at >= 0) return this.#hasLaterVersion(at, stamp, rank) ? 'later' : 'none';
    if (this.#overflow?.hasLater(hash, stamp, rank) === true) return 'later';
    const isBelowFloor = stamp <= this.#floors[this.#rowOf(hash)]!;
    // Removals of a key are tracked exactly while it is being filled, which overrides the row's floor.
    return isBelowFloor && !this.fills.isUnchangedSince(hash, stamp) ? 'forgotten' : 'none';
  }

  /** Whether the cluster may have forgotten a later version before this node received its full state. */
  isBelowInheritedFloor(hash: number, stamp: number): boolean {
    return stamp <= (this.#inheritedFloors?.[this.#rowOf(hash)] ?? -1);
  }

  /** Returns the version recorded for a hash, or stamp 0 if there is none. */
  versionOf(hash: number): { readonly stamp: number; readonly rank: number } {
    const at = this.#find(hash);
    return at < 0 ? { stamp: 0, rank: 0 } : { stamp: this.#stamps[at]!, rank: this.#ranks[at]! };
  }

  /** The number of rows is a power of two. A mask is much faster than the remainder of a 52-bit number. */
  #rowOf(hash: number): number {
    return hash & (this.#rowCount - 1);
  }

  /** Returns the table index of a hash, or -1. */
  #find(hash: number): number {
    const rowStart = this.#rowOf(hash) * entriesPerRow;
    for (let at = rowStart; at < rowStart + entriesPerRow; at++)
      if (this.#hashes[at] === hash && this.#stamps[at] !== 0) return at;
    return -1;
  }

  *entries(): Generator<HashedTombstone> {
    for (let at = 0; at < this.#hashes.length; at++)
      if (this.#stamps[at] !== 0) yield [this.#hashes[at]!, this.#stamps[at]!, this.#ranks[at]!];
  }

  #hasLaterVersion(at: number, stamp: number, rank: number): boolean {
    const storedStamp = this.#stamps[at]!;
    return storedStamp > stamp || (storedStamp === stamp && this.#ranks[at]! > rank);
  }
}

/** The latest known version of a key that is gone: a hash of the key, a stamp, and the rank of its origin. */
export type HashedTombstone = readonly [hash: number, stamp: number, rank: number];

/** A 52-bit hash of a key in a namespace. It is the same on every node, because nodes exchange hashed tombstones. */
export function keyHash(space: string, key: string): number {
  return hash52(space, keyMark, key);
}

/** Like `keyHash`, for a tag. A tag and a key with the same name have different hashes. */
export function tagHash(space: string, tag: string): number {
  return hash52(space, tagMark, tag);
}

/** Like `keyHash`, for the deletions of a freed namespace. User tags never start with a NUL character. */
export function freedNamespaceHash(space: string): number {
  return tagHash(space, '\0freed');
}

/** Like `keyHash`, for a key's counter tombstone. */
function counterHash(space: string, key: string): number {
  return hash52(space, counterMark, key);
}

const keyMark = 0x10000;
const tagMark = 0x20000;
const counterMark = 0x30000;

/** Hashes a namespace and a key to 52 bits. `mark` is not a character code, so it separates the two strings. */
function hash52(space: string, mark: number, key: string): number {
  // Two independent multiplicative hashes. `high` provides 32 bits of the result, and `low` the other 20.
  let high = 0x811c9dc5;
  let low = 0x9e3779b9;
  for (let i = 0; i < space.length; i++) {
    high = Math.imul(high ^ space.charCodeAt(i), 0x01000193);
    low = Math.imul(low ^ space.charCodeAt(i), 0x5bd1e995);
  }
  high ^= mark;
  for (let i = 0; i < key.length; i++) {
    high = Math.imul(high ^ key.charCodeAt(i), 0x01000193);
    low = Math.imul(low ^ key.charCodeAt(i), 0x5bd1e995);
    low ^= low >>> 15;
  }
  return (high >>> 0) * 0x10_0000 + (mix(low) >>> 12);
}

/** Spreads a 32-bit hash over all its bits (the finalizer of MurmurHash3). */
export function mix(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
