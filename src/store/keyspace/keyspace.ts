import { collectionTypeOf, compareBytes } from '#base';
import { Collections } from '../collection/collections.ts';
import { firstFieldExpiryMs, hasFieldExpiry, hasTrees, logicalBytes } from '../collection/entry-parts.ts';
import { SEGMENT_BYTES } from '../collection/page-memory.ts';
import type { StoredCollection } from '../collection/stored-collection.ts';
import { AccessPeriods } from '../eviction/access-periods.ts';
import type { Eviction } from '../eviction/eviction.ts';
import { EvictionHistory } from '../eviction/eviction-history.ts';
import { createEviction } from '../eviction/eviction-versions.ts';
import { Ghosts } from '../eviction/ghosts.ts';
import { MissSample } from '../eviction/miss-sample.ts';
import { TouchSample } from '../eviction/touch-sample.ts';
import { ExpiryTree } from '../expiry/expiry-tree.ts';
import { hasExpired } from '../expiry/has-expired.ts';
import { ContentHash } from '../large/content-hash.ts';
import { overwrite, placeRecord } from '../large/overwrite.ts';
import { Epochs } from '../memory/epochs.ts';
import { IndexPool } from '../memory/index-pool.ts';
import { SegmentPool } from '../memory/segment-pool.ts';
import {
  ENTRY_OVERHEAD_BYTES,
  type EvictionVersion,
  type LocalSettings,
  latestEvictionVersion,
  type Settings,
} from '../options.ts';
import { Arena, Stream } from '../records/arena.ts';
import { Compactor } from '../records/compactor.ts';
import { Bit, Entries, type Queue } from '../records/entries.ts';
import { equalAt, patchedLength, RecordView, recordBytes, WHOLE_VALUE, writeRecord } from '../records/record.ts';
import { Table } from '../records/table.ts';
import { SharedIndex } from '../sharing/shared-index.ts';
import type { GoneListener } from '../types.ts';

/** The number of key groups: 16 databases, plus one for the function libraries. */
const GROUPS = 17;

/**
 * A store's state. `table` maps a key's hash to an entry ID, and that ID's row in `entries` locates the record in the
 * arena. A record holds the key, value and flags. Everything that affects results (the eviction state, time and limits)
 * depends only on the applied operations. IDs, the table and record positions can differ between replicas, and are not
 * part of `stateHash`.
 *
 * `limits.ts` evicts entries, `rewrite.ts` modifies existing entries, and `keyspace-memory.ts` measures and frees memory.
 * `Store` validates arguments, and replaces the whole keyspace on `clear` and `restore`.
 */
export class Keyspace {
  readonly settings: Settings;
  readonly local: LocalSettings;
  /** Log time: the time of the last applied log entry, which decides whether an entry has expired. */
  nowMs: number = 0;
  evictions: number = 0;
  /** The number of evicted collections that had no expiry time. */
  lostCollections: number = 0;
  /** See `StoreStats.evictedMisses`. */
  evictedMisses: number = 0;
  expirations: number = 0;
  expiredFields: number = 0;
  /**
   * The logical size of all entries. Invariant: it grows only up to `settings.maxBytes`, and does not grow while it
   * exceeds a limit that has been lowered.
   */
  liveBytes: number = 0;
  /** The part of `liveBytes` in entries with an expiry time. */
  expiringBytes: number = 0;
  /** The highest `liveBytes` so far. Local, not replicated. */
  peakBytes: number = 0;
  readonly entries: Entries;
  readonly arena: Arena;
  readonly table: Table;
  readonly expiry: ExpiryTree;
  /** Hashes with expiring fields, ordered by their earliest field expiry. */
  readonly fieldExpiry: ExpiryTree;
  /** Fingerprints of the keys that were recently evicted from the small queue, which holds new entries. */
  readonly ghosts: Ghosts;
  /** The keys that this node has recently evicted, for attributing a miss to the queue that caused it. */
  readonly history: EvictionHistory = new EvictionHistory(this);
  eviction: Eviction;
  evictionVersion: EvictionVersion = latestEvictionVersion;
  /** The small queue's allowance in addition to a quarter of the memory limit. See `small-queue.ts`. */
  extraSmallBytes: number = 0;
  /** Tracks which entries were accessed recently, so that repeated reads are reported to the log only once. */
  readonly periods: AccessPeriods = new AccessPeriods(() =>
    this.settings.eviction === 'volatile' ? this.expiry.size : this.entries.count,
  );
  /** The entries that this node has read but not yet reported to the log. */
  readonly touchSample: TouchSample = new TouchSample(this.periods);
  /** Selects the misses that are looked up in `history`. */
  readonly missSample: MissSample = new MissSample();
  /** The index through which other threads read the entries. Undefined if the store is not shared. */
  readonly index: SharedIndex | undefined;
  /** The number of entries in each group. `groupExpiring` counts only those with an expiry time. */
  readonly groupEntries: Int32Array = new Int32Array(GROUPS);
  readonly groupExpiring: Int32Array = new Int32Array(GROUPS);
  /** The part of `liveBytes` that each group uses. */
  readonly groupBytes: Float64Array = new Float64Array(GROUPS);
  /** The number of hashes with expiring fields in each group. */
  readonly groupTimedHashes: Int32Array = new Int32Array(GROUPS);
  /** Called for each entry that expires or is evicted, before its removal. `findOrExpire` does not call it. */
  onGone: GoneListener | undefined;
  /**
   * The fields of the record that was read last. This object is reused to avoid allocations, so any method that reads
   * an entry overwrites it, including `find`, `sizeOf`, `hashOf`, `groupOf` and `keyView`.
   */
  readonly record: RecordView = new RecordView();
  /** Tracks the memory that open snapshots can see, which must not be overwritten. */
  readonly epochs: Epochs = new Epochs();
  readonly indexPool: IndexPool = new IndexPool(this.epochs);
  readonly collections: Collections;
  /** The segment pools. Records and pages share one pool if their segment sizes are equal. */
  readonly pools: readonly SegmentPool[];
  collectionCount: number = 0;
  /** The part of the state hash that covers the entries. */
  readonly contentHash: ContentHash = new ContentHash(this);
  readonly compactor: Compactor;
  /** The ID of the entry most recently found by `lookUp` (or 0), with its key's hash and last byte. */
  #lastId = 0;
  #lastHash = 0;
  #lastByte = 0;

  /** `ghostsFrom` is the number of the oldest slot in `ghosts`, when restoring a snapshot. */
  constructor(settings: Settings, local: LocalSettings, ghostsFrom: number = 0) {
    this.settings = settings;
    this.local = local;
    this.entries = new Entries(local.segmentBytes, this.indexPool);
    this.table = new Table(this.indexPool);
    this.index = local.sharing && new SharedIndex();
    this.pools = [...new Set([local.segmentBytes, SEGMENT_BYTES])].map((bytes) => new SegmentPool(bytes));
    this.arena = new Arena(this.pools[0]!, this.epochs, this.index);
    this.collections = new Collections(this.indexPool, this.pools.at(-1)!);
    this.expiry = new ExpiryTree(this.indexPool, (a, b) => this.#isBefore(a, b));
    this.fieldExpiry = new ExpiryTree(this.indexPool, (a, b) => this.#isBefore(a, b));
    this.ghosts = new Ghosts(this.indexPool, local.seed, ghostsFrom);
    this.eviction = createEviction(settings.eviction, this.evictionVersion, this);
    this.compactor = new Compactor(this.arena, this.entries, this.table, local.hash, this.record, this.index);
  }

  get maxBytes(): number {
    return this.settings.maxBytes;
  }

  /** Logical bytes of the entries that the policy does not evict. */
  get unevictableBytes(): number {
    const { eviction } = this.settings;
    if (eviction === 'none') return this.liveBytes;
    return eviction === 'volatile' ? this.liveBytes - this.expiringBytes : 0;
  }

  /** Returns the id of the entry with this key, or 0 if there is none or it has expired. */
  find(key: Uint8Array): number {
    const id = this.#isLastFound(key) ? this.#lastId : this.lookUp(key, this.local.hash(key, 0, key.length));
    return id === 0 || this.isExpired(id) ? 0 : id;
  }

  /** Hashes a key, reusing the hash from the last lookup if it found the same key. */
  hashOfKey(key: Uint8Array): number {
    return this.#isLastFound(key) ? this.#lastHash >>> 0 : this.local.hash(key, 0, key.length);
  }

  /**
   * Whether `key` is the key that was found last. An update looks up its key several times, and comparing is cheaper
   * than hashing.
   */
  #isLastFound(key: Uint8Array): boolean {
    return lastByteOf(key) === this.#lastByte && this.#lastId !== 0 && this.#hasKey(this.#lastId, key);
  }

  #hasKey(id: number, key: Uint8Array): boolean {
    const bytes = this.read(id);
    return this.record.keyBytes === key.length && equalAt(bytes, this.record.keyAt, key);
  }

  /** Whether there is an entry with this key, expired or not. */
  has(key: Uint8Array, hash: number): boolean {
    return this.lookUp(key, hash) !== 0;
  }

  /**
   * Looks up a key that is about to be written, and returns its ID, or 0. If the entry has expired, removes it and
   * counts the expiration, but does not call `onGone`.
   */
  findOrExpire(key: Uint8Array, hash: number): number {
    const id = this.lookUp(key, hash);
    if (id === 0 || !this.isExpired(id)) return id;
    this.remove(id, hash);
    this.expirations++;
    return 0;
  }

  /** Whether the entry, or all of its fields, have expired. Such an entry remains if `advance` ran out of budget. */
  isExpired(id: number): boolean {
    if ((this.entries.bits(id) & Bit.expires) !== 0 && this.expiry.timeMs(id) <= this.nowMs) return true;
    return (
      this.fieldExpiry.size > 0 && this.fieldExpiry.timeMs(id) <= this.nowMs && this.openCollection(id)!.size === 0
    );
  }

  /**
   * Opens an entry's collection, or returns undefined for a plain value. Sets `record`. Valid until the next change.
   */
  openCollection(id: number): StoredCollection | undefined {
    return this.collections.open(id, this.record, this.read(id), this.nowMs);
  }

  /** The expiry time of the entry, or 0 if it does not expire. */
  expiresAtMs(id: number): number {
    return (this.entries.bits(id) & Bit.expires) === 0 ? 0 : this.expiry.timeMs(id);
  }

  /** Sets `record` to the record of an entry, and returns the segment that contains it. Valid until the next change. */
  read(id: number): Uint8Array {
    const bytes = this.arena.bytes[this.entries.segment(id)]!;
    this.record.read(bytes, this.entries.offset(id));
    return bytes;
  }

  /** Returns an entry's logical size. Sets `record`. */
  sizeOf(id: number): number {
    const bytes = this.read(id);
    const { keyBytes, valueAt, valueBytes, flags } = this.record;
    return keyBytes + logicalBytes(flags, bytes, valueAt, valueBytes) + ENTRY_OVERHEAD_BYTES;
  }

  /** Adds an entry whose key does not exist, and returns its ID. Ignores the limits. */
  insert(
    hash: number,
    key: Uint8Array,
    value: Uint8Array,
    revision: number,
    expiresAtMs: number,
    flags: number,
    queue: Queue,
  ): number {
    const length = recordBytes(key.length, value.length, flags);
    this.arena.reserve(length, Stream.fresh);
    // `reserve` has left the allocated position in `arena.segment` and `arena.offset`.
    writeRecord(this.arena.bytes[this.arena.segment]!, this.arena.offset, key, value, flags);
    const id = this.entries.allocateId();
    this.entries.setPosition(id, this.arena.segment, this.arena.offset);
    this.entries.initialize(id, revision, queue);
    this.table.add(hash, id);
    const group = this.local.groupOf(key, 0, key.length);
    this.groupEntries[group]!++;
    if (hasFieldExpiry(flags)) this.groupTimedHashes[group]!++;
    this.#setExpiry(id, expiresAtMs);
    if (hasFieldExpiry(flags)) this.fieldExpiry.set(id, firstFieldExpiryMs(flags, value, value.length));
    this.index?.add(hash, this.sharedId(id), this.entries.offset(id), revision, expiresAtMs);
    this.contentHash.add(id, length);
    if (collectionTypeOf(flags) !== undefined) this.collectionCount++;
    const size = key.length + logicalBytes(flags, value, 0, value.length) + ENTRY_OVERHEAD_BYTES;
    this.#adjustLiveBytes(size);
    this.groupBytes[group]! += size;
    if (expiresAtMs !== 0) this.expiringBytes += size;
    this.eviction.onResize(id, size);
    this.compactor.addDebt(length);
    this.collections.freeInProportion(length);
    return id;
  }

  /** Removes a key's entry. Returns false if it was missing or had already expired. */
  delete(key: Uint8Array): boolean {
    const hash = this.local.hash(key, 0, key.length);
    const id = this.lookUp(key, hash);
    if (id === 0) return false;
    const wasExpired = this.isExpired(id);
    if (wasExpired) {
      this.expirations++;
      this.onGone?.('expired', key, this.entries.revision(id));
    }
    this.remove(id, hash);
    this.compactor.run();
    return !wasExpired;
  }

  /**
   * Changes the revision and expiry time of an entry. A time in the past removes the entry. Returns false if the entry
   * is missing or has expired.
   */
  updateExpiry(key: Uint8Array, revision: number, expiresAtMs: number): boolean {
    const hash = this.local.hash(key, 0, key.length);
    const id = this.lookUp(key, hash);
    if (id === 0 || this.isExpired(id)) return false;
    if (hasExpired(expiresAtMs, this.nowMs)) {
      this.remove(id, hash);
      return true;
    }
    this.touch(id);
    const size = this.sizeOf(id);
    // `sizeOf` has loaded the entry into `record`.
    const length = this.record.end - this.entries.offset(id);
    this.contentHash.adjustForMetadata(id, length, -1);
    this.entries.setRevision(id, revision);
    // Reinsert the entry, because the revision breaks ties between equal expiry times.
    if (hasFieldExpiry(this.record.flags)) this.fieldExpiry.set(id, this.fieldExpiry.timeMs(id));
    const hadExpiry = this.#setExpiry(id, expiresAtMs);
    if (this.index) {
      const segment = this.sharedId(id);
      const offset = this.entries.offset(id);
      this.index.change(hash, segment, offset, segment, offset, revision, expiresAtMs);
    }
    this.contentHash.adjustForMetadata(id, length, 1);
    this.#afterRewrite(id, hadExpiry, size, size);
    return true;
  }

  /** Records an access. */
  touch(id: number): void {
    this.eviction.touch(id);
    // The entry now has a current access, so this node no longer needs to report its own read to the log.
    if (this.periods.isCurrent(id)) this.touchSample.forget(id);
  }

  /** Returns the id of the entry with this key, expired or not, or 0. Caches a hit for `find` and `hashOfKey`. */
  lookUp(key: Uint8Array, hash: number): number {
    for (let id = this.table.first(hash); id !== 0; id = this.table.next()) {
      if (!this.#hasKey(id, key)) continue;
      this.#lastId = id;
      this.#lastHash = hash | 0;
      this.#lastByte = lastByteOf(key);
      return id;
    }
    return 0;
  }

  /** Returns the ID by which `index` refers to the entry's segment. */
  sharedId(id: number): number {
    return this.arena.sharedIds[this.entries.segment(id)]!;
  }

  /** Returns the hash of an entry's key. */
  hashOf(id: number): number {
    const bytes = this.read(id);
    return this.local.hash(bytes, this.record.keyAt, this.record.keyBytes);
  }

  /**
   * Replaces an entry's record. `hash` is the new key's hash. If `at` is given, `value` is written into the old value
   * at that offset.
   */
  replace(
    id: number,
    hash: number,
    key: Uint8Array,
    value: Uint8Array,
    revision: number,
    expiresAtMs: number,
    flags: number,
    at: number = WHOLE_VALUE,
  ): void {
    const { entries, arena, index, record } = this;
    const segment = entries.segment(id);
    const offset = entries.offset(id);
    const oldSharedId = index ? this.sharedId(id) : 0;
    const oldSize = this.sizeOf(id);
    // `sizeOf` has loaded the old record into `record`, which must stay unchanged until `overwrite` has read it.
    const oldLength = record.end - offset;
    const oldFlags = record.flags;
    const valueBytes = patchedLength(record.valueBytes, value, at);
    const length = recordBytes(key.length, valueBytes, flags);
    // This throws if the process is out of memory, so it must come before any change.
    const isInPlace = placeRecord(arena, segment, offset, record, length, valueBytes, at !== WHOLE_VALUE);
    // A rename changes the entry's key, so refresh the cached hash.
    if (id === this.#lastId) this.#lastHash = hash | 0;
    this.contentHash.remove(id, oldLength);
    // Block readers in other threads until `index.change` below.
    index?.lock(hash);
    overwrite(arena, arena.bytes[segment]!, record, key, value, at, flags);
    if (!isInPlace || arena.offset !== offset) entries.setPosition(id, arena.segment, arena.offset);
    if (!isInPlace) {
      arena.free(segment, offset, oldLength);
      this.compactor.addDebt(length + oldLength);
      this.collections.freeInProportion(length);
    }
    entries.setRevision(id, revision);
    const hadExpiry = this.#setExpiry(id, expiresAtMs);
    if (hasFieldExpiry(oldFlags) !== hasFieldExpiry(flags))
      this.groupTimedHashes[this.local.groupOf(key, 0, key.length)]! += hasFieldExpiry(flags) ? 1 : -1;
    if (hasFieldExpiry(oldFlags) || hasFieldExpiry(flags))
      this.fieldExpiry.set(id, firstFieldExpiryMs(flags, value, value.length));
    index?.change(hash, oldSharedId, offset, this.sharedId(id), entries.offset(id), revision, expiresAtMs);
    this.contentHash.add(id, length);
    if (hasTrees(oldFlags) && !hasTrees(flags)) this.collections.free(id);
    this.collectionCount +=
      Number(collectionTypeOf(flags) !== undefined) - Number(collectionTypeOf(oldFlags) !== undefined);
    const growth = key.length + logicalBytes(flags, value, 0, valueBytes) + ENTRY_OVERHEAD_BYTES - oldSize;
    this.#adjustLiveBytes(growth);
    if (growth !== 0) this.groupBytes[this.local.groupOf(key, 0, key.length)]! += growth;
    this.eviction.onResize(id, growth);
    this.#afterRewrite(id, hadExpiry, oldSize, oldSize + growth);
  }

  /** Returns the group that an entry's key belongs to. */
  groupOf(id: number): number {
    const bytes = this.read(id);
    return this.local.groupOf(bytes, this.record.keyAt, this.record.keyBytes);
  }

  /** Increments or decrements the counters for the group of an entry with this size. */
  adjustGroupCounts(id: number, change: 1 | -1, size: number): void {
    const group = this.groupOf(id);
    this.groupEntries[group]! += change;
    this.groupBytes[group]! += change * size;
    if ((this.entries.bits(id) & Bit.expires) !== 0) this.groupExpiring[group]! += change;
    if (hasFieldExpiry(this.record.flags)) this.groupTimedHashes[group]! += change;
  }

  /** Removes an entry. `hash` is the hash of its key. */
  remove(id: number, hash: number): void {
    const size = this.sizeOf(id);
    // `sizeOf` has loaded the entry into `record`.
    const { flags } = this.record;
    if (hasTrees(flags)) this.collections.free(id);
    if (collectionTypeOf(flags) !== undefined) this.collectionCount--;
    this.adjustGroupCounts(id, -1, size);
    const segment = this.entries.segment(id);
    const offset = this.entries.offset(id);
    const length = this.record.end - offset;
    this.contentHash.remove(id, length);
    if ((this.entries.bits(id) & Bit.expires) !== 0) {
      this.expiry.set(id, Number.POSITIVE_INFINITY);
      this.entries.setExpires(id, false);
      this.expiringBytes -= size;
    }
    if (hasFieldExpiry(flags)) this.fieldExpiry.set(id, Number.POSITIVE_INFINITY);
    this.eviction.beforeRemove(id, size);
    this.touchSample.forget(id);
    this.periods.forget(id);
    this.history.forget(hash);
    this.entries.unlink(id);
    this.table.remove(hash, id);
    this.index?.remove(hash, this.sharedId(id), offset);
    this.entries.freeId(id);
    this.#lastId = 0;
    this.arena.free(segment, offset, length);
    this.liveBytes -= size;
    this.compactor.addDebt(length);
  }

  /** Updates `expiringBytes` and notifies the eviction policy after an existing entry was written. */
  #afterRewrite(id: number, hadExpiry: boolean, oldSize: number, size: number): void {
    const hasExpiry = (this.entries.bits(id) & Bit.expires) !== 0;
    this.expiringBytes += (hasExpiry ? size : 0) - (hadExpiry ? oldSize : 0);
    if (hasExpiry !== hadExpiry) this.eviction.onExpiryChange(id);
  }

  /** Sets an entry's expiry time, or removes it for 0. Returns whether the entry had one before. */
  #setExpiry(id: number, expiresAtMs: number): boolean {
    const hadExpiry = (this.entries.bits(id) & Bit.expires) !== 0;
    const hasExpiry = expiresAtMs !== 0;
    if (hadExpiry || hasExpiry) this.expiry.set(id, hasExpiry ? expiresAtMs : Number.POSITIVE_INFINITY);
    if (hadExpiry === hasExpiry) return hadExpiry;
    this.entries.setExpires(id, hasExpiry);
    this.groupExpiring[this.groupOf(id)]! += hasExpiry ? 1 : -1;
    return hadExpiry;
  }

  /** Orders two entries with the same expiry time: by revision, then by key, so that all replicas agree. */
  #isBefore(a: number, b: number): boolean {
    const difference = this.entries.revision(a) - this.entries.revision(b);
    if (difference !== 0) return difference < 0;
    const keyOfA = this.keyView(a);
    return compareBytes(keyOfA, this.keyView(b)) < 0;
  }

  /** The key of an entry. Valid until the next change. */
  keyView(id: number): Uint8Array {
    const bytes = this.read(id);
    return bytes.subarray(this.record.keyAt, this.record.keyAt + this.record.keyBytes);
  }

  /** Records a change in logical size, which also updates the peak and may start a new access period. */
  #adjustLiveBytes(bytes: number): void {
    this.liveBytes += bytes;
    if (this.liveBytes > this.peakBytes) this.peakBytes = this.liveBytes;
    this.periods.noteGrowth(bytes, this.maxBytes - this.unevictableBytes, this.maxBytes - this.liveBytes);
  }
}

function lastByteOf(key: Uint8Array): number {
  return key.length === 0 ? 0 : key[key.length - 1]!;
}
