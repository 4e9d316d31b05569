// After some time, only a hash remains of a deleted or evicted key, because a node cannot remember all names.
//
// Example: b has evicted k at version 7. A message of a with version 5 of k was delayed, and arrives now. b finds the
// hash of k with version 7 and ignores the message. Otherwise b would have an older value than a.

import type { Evidence } from '../record/classify.js';
import { Overflow } from './overflow.js';
import { RunningFills } from './running-fills.js';

/**
 * Remembers the versions of keys and tags that this node no longer stores: keys that were evicted, have expired, or
 * were deleted so long ago that their tombstones are gone, and tags that were invalidated as long ago. Older versions
 * that arrive late are refused.
 *
 * It is a four-way associative table. If a row is full, its oldest entry is dropped, and the row keeps the stamp of
 * that entry as its floor: keys unknown to the row are refused up to this stamp. An old record can therefore be refused
 * wrongly. The result is a miss, never an outdated value. Joins and fills bring old records, and avoid the floors by
 * `overflow.ts`, `running-fills.ts` and `certainty.ts`.
 *
 * 20 bytes for each entry and 16 for each row, at most 1.5 MiB.
 */
export class HashedTombstones {
  #rows!: number;
  #hashes!: Float64Array;
  #stamps!: Float64Array;
  #ranks!: Uint32Array;
  #floors!: Float64Array;
  /** For each row, the highest stamp that the senders of states may have forgotten. Undefined before the first state. */
  #inheritedFloors: Float64Array | undefined;
  #size = 0;
  /** Whether there can be any tombstones of counts. Most caches have none. */
  hasCounts = false;
  /** Number of tombstones that have become floors. */
  forgotten = 0;
  /** No tombstone of a tag, a prefix or a namespace has a higher stamp. Floors do not concern the tags of later records. */
  lastGroupStamp = 0;
  readonly fills: RunningFills = new RunningFills();
  #overflow: Overflow | undefined;

  constructor(entries: number) {
    this.#allocate(2 ** Math.ceil(Math.log2(Math.max(4, entries) / 4)));
  }

  /** Frees nearly all memory. */
  release(): void {
    this.#size = 0;
    this.#overflow = undefined;
    this.#inheritedFloors = undefined;
    this.#allocate(1);
  }

  #allocate(rows: number): void {
    this.#rows = rows;
    this.#hashes = new Float64Array(rows * 4);
    this.#stamps = new Float64Array(rows * 4);
    this.#ranks = new Uint32Array(rows * 4);
    this.#floors = new Float64Array(rows);
  }

  get size(): number {
    return this.#size;
  }

  get rows(): number {
    return this.#rows;
  }

  /** From now on, tombstones that do not fit their row are kept, and raise no floor. */
  keepOverflow(): void {
    this.#overflow ??= new Overflow();
  }

  get isOverflowFull(): boolean {
    return this.#overflow?.isFull === true;
  }

  /** Ends `keepOverflow`. The tombstones that were kept become floors. */
  dropOverflow(): void {
    this.#overflow?.forEach((hash, stamp) => {
      this.#forget(hash, stamp);
    });
    this.#overflow = undefined;
  }

  #forget(hash: number, stamp: number): void {
    const row = hash % this.#rows;
    this.#floors[row] = Math.max(this.#floors[row]!, stamp);
    this.forgotten++;
  }

  /** Adds one of a tag, a prefix or a namespace. */
  addGroup(hash: number, stamp: number, rank: number): void {
    this.lastGroupStamp = Math.max(this.lastGroupStamp, stamp);
    this.add(hash, stamp, rank);
  }

  /**
   * Adds one of another node. It takes no place of this node's own ones, because the other node may have far more of
   * them.
   */
  addFromPeer([hash, stamp, rank]: HashedTombstone): void {
    // The hash does not tell its kind.
    this.hasCounts = true;
    this.lastGroupStamp = Math.max(this.lastGroupStamp, stamp);
    this.add(hash, stamp, rank, true);
  }

  /**
   * Adds a tombstone of a full state. A state contains no floors, but they can be inferred: only a full row has dropped
   * entries, and those were older than the entries that remain.
   */
  inherit(tombstone: HashedTombstone): void {
    const [hash, stamp] = tombstone;
    this.addFromPeer(tombstone);
    const row = hash % this.#rows;
    let floor = stamp;
    if (this.#find(hash) >= 0)
      for (let at = row * 4; at < row * 4 + 4; at++) floor = Math.min(floor, this.#stamps[at]!);
    this.#inheritedFloors ??= new Float64Array(this.#rows);
    this.#inheritedFloors[row] = Math.max(this.#inheritedFloors[row]!, floor);
  }

  /** Adds one of a count. Of a count and another value with equal stamps, the count stays. */
  addCount(space: string, key: string, stamp: number): void {
    this.hasCounts ||= stamp > 0;
    this.add(countHash(space, key), stamp, 0xffff_ffff);
  }

  hasLaterCount(space: string, key: string, stamp: number): boolean {
    return this.hasCounts && this.evidence(countHash(space, key), stamp, 0) === 'later';
  }

  add(hash: number, stamp: number, rank: number, isFromPeer = false): void {
    // 0 marks a free place, and no version is older.
    if (stamp <= 0) return;
    this.fills.removed(hash, stamp);
    const row = (hash % this.#rows) * 4;
    let oldest = row;
    for (let at = row; at < row + 4; at++) {
      if (this.#hashes[at] === hash && this.#stamps[at] !== 0) {
        if (this.#isAbove(at, stamp, rank)) return;
        oldest = at;
        break;
      }
      if (this.#stamps[at]! < this.#stamps[oldest]!) oldest = at;
    }
    const held = this.#stamps[oldest]!;
    if (held === 0) this.#size++;
    else if (this.#hashes[oldest] !== hash) {
      if (isFromPeer) return;
      const droppedHash = stamp < held ? hash : this.#hashes[oldest]!;
      const droppedStamp = Math.min(held, stamp);
      if (this.#overflow?.add(droppedHash, droppedStamp) !== true) this.#forget(droppedHash, droppedStamp);
      if (stamp < held) return;
    }
    this.#hashes[oldest] = hash;
    this.#stamps[oldest] = stamp;
    this.#ranks[oldest] = rank;
  }

  /** Whether a later version is known, or may have been forgotten. */
  evidence(hash: number, stamp: number, rank: number): Evidence {
    const at = this.#find(hash);
    if (at >= 0) return this.#isAbove(at, stamp, rank) ? 'later' : 'none';
    const overflowed = this.#overflow?.stampOf(hash) ?? -1;
    // The overflow has no ranks, so it cannot order equal stamps.
    if (stamp <= overflowed) return stamp < overflowed ? 'later' : 'forgotten';
    return stamp <= this.#floors[hash % this.#rows]! && !this.fills.isUnchangedSince(hash, stamp)
      ? 'forgotten'
      : 'none';
  }

  /** Whether the pool may have forgotten a later version before this node took its state. */
  isBelowInheritedFloor(hash: number, stamp: number): boolean {
    return stamp <= (this.#inheritedFloors?.[hash % this.#rows] ?? -1);
  }

  /** The version that is remembered. Its stamp is 0 if there is none. */
  versionOf(hash: number): { readonly stamp: number; readonly rank: number } {
    const at = this.#find(hash);
    return at < 0 ? { stamp: 0, rank: 0 } : { stamp: this.#stamps[at]!, rank: this.#ranks[at]! };
  }

  /** The place of a hash, or -1. */
  #find(hash: number): number {
    const row = (hash % this.#rows) * 4;
    for (let at = row; at < row + 4; at++) if (this.#hashes[at] === hash && this.#stamps[at] !== 0) return at;
    return -1;
  }

  *entries(): Generator<HashedTombstone> {
    for (let at = 0; at < this.#hashes.length; at++)
      if (this.#stamps[at] !== 0) yield [this.#hashes[at]!, this.#stamps[at]!, this.#ranks[at]!];
  }

  #isAbove(at: number, stamp: number, rank: number): boolean {
    const held = this.#stamps[at]!;
    return held > stamp || (held === stamp && this.#ranks[at]! > rank);
  }
}

/** The latest known version of a key that is gone: a hash of the key, a stamp, and the rank of its origin. */
export type HashedTombstone = readonly [hash: number, stamp: number, rank: number];

/** A 52-bit hash of a key in a namespace. It is the same on every node, because nodes exchange hashed tombstones. */
export function keyHash(space: string, key: string): number {
  return hash52(space, keyMark, key);
}

/** The same for a tag. It differs from that of the key with the same name. */
export function tagHash(space: string, tag: string): number {
  return hash52(space, tagMark, tag);
}

/** The same for the deletions of a namespace that was freed. No tag of a user begins with this character. */
export function freedHash(space: string): number {
  return tagHash(space, '\0freed');
}

/** The same for the counts of a key. */
function countHash(space: string, key: string): number {
  return hash52(space, countMark, key);
}

const keyMark = 0x10000;
const tagMark = 0x20000;
const countMark = 0x30000;

/** `mark` is not a character code, so it separates the two texts. */
function hash52(space: string, mark: number, key: string): number {
  let a = 0x811c9dc5;
  let b = 0x9e3779b9;
  for (let i = 0; i < space.length; i++) {
    a = Math.imul(a ^ space.charCodeAt(i), 0x01000193);
    b = Math.imul(b ^ space.charCodeAt(i), 0x5bd1e995);
  }
  a ^= mark;
  for (let i = 0; i < key.length; i++) {
    a = Math.imul(a ^ key.charCodeAt(i), 0x01000193);
    b = Math.imul(b ^ key.charCodeAt(i), 0x5bd1e995);
    b ^= b >>> 15;
  }
  return (a >>> 0) * 0x10_0000 + (mix(b) >>> 12);
}

/** Spreads a 32-bit hash over all its bits (the finalizer of MurmurHash3). */
export function mix(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
