import { assert, Copies, collectionTypeOf, copyBytes, maxEagerBytes, withLarge } from '#base';
import { CollectionStore } from './collection-store.ts';
import type { SharedMisses } from './eviction/miss-sample.ts';
import { seededHash } from './hashing/hash.ts';
import { drain } from './keyspace/drain.ts';
import { Keyspace } from './keyspace/keyspace.ts';
import { allocatedBytesOf, isWorthRebuilding, tidy } from './keyspace/keyspace-memory.ts';
import { openView } from './keyspace/keyspace-view.ts';
import {
  advance,
  makeRoom,
  noteReads,
  set,
  setEviction,
  setEvictionVersion,
  setMaxBytes,
  unevictableSizeOf,
} from './keyspace/limits.ts';
import { copy, deleteDuplicates, deleteGroup, exchange, findKey, move } from './keyspace/rewrite.ts';
import { metaOf, scan, scanFrom } from './keyspace/scan.ts';
import { noteMiss, noteMisses, resizeSmallQueue, takeMissedBytes } from './keyspace/small-queue.ts';
import { stateHashOf } from './keyspace/state-hash.ts';
import { StoredLargeValue } from './keyspace/stored-large-value.ts';
import {
  checkInteger,
  type EvictionPolicy,
  type EvictionVersion,
  type LocalSettings,
  latestEvictionVersion,
  resolveOptions,
  type StoreOptions,
} from './options.ts';
import { type FrozenEntries, frozenEntries } from './snapshot/frozen-entries.ts';
import { SnapshotReader } from './snapshot/snapshot-reader.ts';
import { SnapshotWriter } from './snapshot/snapshot-writer.ts';
import type {
  DamageListener,
  Entry,
  EntryCount,
  EntryMeta,
  GoneListener,
  ScanEntry,
  ScanOptions,
  ScanPage,
  SetMeta,
  SetResult,
  StoredValue,
  StoreRestorer,
  StoreSnapshot,
  StoreStats,
} from './types.ts';

const noValue = new Uint8Array();

/**
 * The entries of one replica. All methods that change the replicated state, such as `set`, `delete`, `touch`, `advance`
 * and `restore`, are deterministic. Replicas that apply the same calls in the same order have the same `stateHash()`,
 * entries and results, even if one of them started from a snapshot. The store has no clock: entries expire by log time,
 * which `advance` sets.
 *
 * A read must not change the eviction order, because other replicas do not see it. It is only noted in a local sample
 * (`takeTouched`), and takes effect when all replicas apply a `touch` from the log.
 *
 * Keys and values are copied on input and output. Numbers out of range throw an AssertionError. A RangeError from a
 * write means that the process is out of memory.
 */
export class Store extends CollectionStore {
  #localSettings: LocalSettings;
  #onGone: GoneListener | undefined;
  /** Statistics carried over from the keyspaces that `clear` and `restore` replaced. */
  #pastEvictions = 0;
  #pastLostCollections = 0;
  /** How many times the keyspace was replaced. Scan cursors include it, because entry IDs differ between keyspaces. */
  #generation = 0;
  /** The number of `tidy` calls since the last rebuild, or Infinity if there has been none. */
  #tidiesSinceRebuild = Number.POSITIVE_INFINITY;
  /** Which reads count for eviction. */
  #trackedReads: 'all' | 'misses' | 'none' = 'all';
  readonly #copies = new Copies();
  /** The result object that `view` reuses. */
  readonly #view: { -readonly [Field in keyof StoredValue]: StoredValue[Field] } = {
    bytes: new Uint8Array(),
    at: 0,
    length: 0,
    flags: 0,
    expiresAtMs: 0,
    revision: 0,
  };

  /** Creates an empty store. Throws a `TypeError` that names any invalid option. */
  constructor(options: StoreOptions = {}) {
    const { maxBytes, eviction, maxKeyBytes, maxValueBytes, ...local } = resolveOptions(options);
    super(new Keyspace({ maxBytes, eviction, maxKeyBytes, maxValueBytes }, local));
    this.#localSettings = local;
    this.setEvictionVersion(options.evictionVersion ?? latestEvictionVersion);
    this.#publish();
  }

  /** Called for each entry that expires or is evicted, in the order of removal. */
  set onGone(listener: GoneListener | undefined) {
    this.#onGone = listener;
    this.keyspace.onGone = listener;
  }

  /** The current log time, as set by `advance`, in milliseconds. Initially 0. */
  get nowMs(): number {
    return this.keyspace.nowMs;
  }

  /** The highest `liveBytes` since this object was created. Local, not replicated. */
  get peakBytes(): number {
    return this.keyspace.peakBytes;
  }

  /** Writes an entry, evicting others until it fits. Overwriting an existing key counts as an access. */
  set(key: Uint8Array, value: Uint8Array, meta: SetMeta): SetResult {
    const { revision, expiresAtMs = 0, flags = 0 } = meta;
    if (!(Number.isSafeInteger(revision) && revision >= 0))
      assert(false, `revision must be from 0 to 2^53-1, got ${revision}`);
    if (!(Number.isSafeInteger(expiresAtMs) && expiresAtMs >= 0))
      assert(false, `expiresAtMs must be from 0 to 2^53-1, got ${expiresAtMs}`);
    if (flags >>> 0 !== flags) assert(false, `flags must be from 0 to 2^32-1, got ${flags}`);
    if (collectionTypeOf(flags) !== undefined)
      assert(false, `flags ${flags} are reserved for collections; use edit() to write a collection`);
    return set(this.keyspace, key, value, revision, expiresAtMs, flags);
  }

  /**
   * Overwrites part of a value at offset `at`, filling any gap with zeros. This is equivalent to a `set` of the whole
   * new value that keeps the flags and expiry time. The entry must exist and must not be a collection.
   */
  patch(key: Uint8Array, at: number, bytes: Uint8Array, revision: number): SetResult {
    const meta = this.peekMeta(key);
    assert(meta !== undefined && collectionTypeOf(meta.flags) === undefined, 'only an existing value can be patched');
    assert(Number.isSafeInteger(at) && at >= 0, 'the patch offset must be from 0 to 2^53-1');
    return set(this.keyspace, key, bytes, revision, meta.expiresAtMs, meta.flags, at);
  }

  /** Returns an entry with a copy of its value, or undefined if it is missing or has expired. */
  get(key: Uint8Array): Entry | undefined {
    return this.#readEntry(key, Number.POSITIVE_INFINITY);
  }

  /** Like `get`, but copies a large value lazily, as it is read (see `Entry.large`). */
  borrow(key: Uint8Array): Entry | undefined {
    return this.#readEntry(key, maxEagerBytes);
  }

  /** Implements `get` and `borrow`. A value longer than `maxCopiedBytes` is not copied until it is read. */
  #readEntry(key: Uint8Array, maxCopiedBytes: number): Entry | undefined {
    const id = this.#findAndTrack(key);
    if (id === 0) return undefined;
    const keyspace = this.keyspace;
    const bytes = keyspace.read(id);
    const { flags, valueAt, valueBytes, end } = keyspace.record;
    const revision = keyspace.entries.revision(id);
    const expiresAtMs = keyspace.expiresAtMs(id);
    const collection = keyspace.collections.open(id, keyspace.record, bytes, keyspace.nowMs);
    if (collection) return { revision, expiresAtMs, flags, valueBytes, value: noValue, collection };
    if (valueBytes > maxCopiedBytes)
      return withLarge(new StoredLargeValue(keyspace, id, valueBytes), { revision, expiresAtMs, flags, valueBytes });
    return { revision, expiresAtMs, flags, valueBytes, value: this.#copies.take(bytes, valueAt, end) };
  }

  /**
   * Copies a value to `target` at `offset`, and returns its length, -1 if there is none, or infinity for a collection.
   * Writes nothing if the value does not fit. Allocates no object for values up to 48 bytes, and one short-lived view
   * for longer ones.
   */
  getInto(key: Uint8Array, target: Uint8Array, offset: number = 0): number {
    const id = this.#findAndTrack(key);
    if (id === 0) return -1;
    const bytes = this.keyspace.read(id);
    const { valueAt, valueBytes, flags } = this.keyspace.record;
    if (collectionTypeOf(flags) !== undefined) return Number.POSITIVE_INFINITY;
    if (valueBytes <= target.length - offset) copyBytes(bytes, valueAt, target, offset, valueBytes);
    return valueBytes;
  }

  /**
   * Returns a zero-copy view of a value, for callers that copy it immediately. The same object is reused, and is valid
   * only until the next call to this store.
   */
  view(key: Uint8Array): StoredValue | undefined {
    const id = this.#findAndTrack(key);
    if (id === 0) return undefined;
    const keyspace = this.keyspace;
    const view = this.#view;
    view.bytes = keyspace.read(id);
    view.at = keyspace.record.valueAt;
    view.length =
      collectionTypeOf(keyspace.record.flags) === undefined ? keyspace.record.valueBytes : Number.POSITIVE_INFINITY;
    view.flags = keyspace.record.flags;
    view.expiresAtMs = keyspace.expiresAtMs(id);
    view.revision = keyspace.entries.revision(id);
    return view;
  }

  /** Like `get`, without the value. Does not count as an access for `takeTouched`. */
  peekMeta(key: Uint8Array): EntryMeta | undefined {
    const id = this.keyspace.find(key);
    return id === 0 ? undefined : metaOf(this.keyspace, id);
  }

  /** Whether the key exists. Does not count as an access for `takeTouched`. */
  has(key: Uint8Array): boolean {
    return this.keyspace.find(key) !== 0;
  }

  /**
   * Changes only the expiry time of an entry. A time in the past removes it. This is a write, so it needs a revision.
   * Returns false if there is no such entry.
   */
  expire(key: Uint8Array, { revision, expiresAtMs = 0 }: Omit<SetMeta, 'flags'>): boolean {
    return this.keyspace.updateExpiry(key, revision, expiresAtMs);
  }

  /** Renames an entry, replacing any entry at `to`. The keys must differ, and `key` must exist. */
  move(key: Uint8Array, to: Uint8Array, revision: number): void {
    move(this.keyspace, key, to, revision);
  }

  /** Like `move`, but keeps the source entry. Copying a collection takes constant time. */
  copy(key: Uint8Array, to: Uint8Array, revision: number): void {
    copy(this.keyspace, key, to, revision);
  }

  /** Returns an entry's logical size, which is what it counts towards `maxBytes`, or 0 if there is no such entry. */
  sizeOf(key: Uint8Array): number {
    const id = this.keyspace.find(key);
    return id === 0 ? 0 : this.keyspace.sizeOf(id);
  }

  /**
   * Evicts entries until `growth` more bytes fit. Call it before `edit`, `move` or `copy`. It may evict the very
   * entries that you are about to change.
   */
  makeRoom(growth: number): SetResult {
    return makeRoom(this.keyspace, growth);
  }

  /** Deletes an entry. Returns whether it existed. */
  delete(key: Uint8Array): boolean {
    return this.keyspace.delete(key);
  }

  /** Deletes all entries and the state of the eviction policy. Limits and log time do not change. */
  clear(): void {
    const { settings, nowMs } = this.keyspace;
    const keyspace = new Keyspace(settings, this.#localSettings);
    keyspace.nowMs = nowMs;
    this.#replaceKeyspace(keyspace);
  }

  /**
   * Yields a copy of each entry and then frees it, so that the entries can move elsewhere without needing their memory
   * twice. A collection is valid only until the next iteration. Until the iteration ends, which empties the store, read
   * only the store's sizes.
   */
  *drain(): Iterable<Entry & { readonly key: Uint8Array }> {
    try {
      yield* drain(this.keyspace);
    } finally {
      this.clear();
    }
  }

  /** Deletes all entries of a group, in about a microsecond each. */
  deleteGroup(group: number): void {
    deleteGroup(this.keyspace, group);
  }

  /**
   * Exchanges the keys of two groups. `toKey` must map each key to a distinct key in the other group. Nothing else
   * about the entries changes. Copies each entry. If the keys become longer, the next writes evict entries to make
   * room.
   */
  exchange(groups: readonly [number, number], toKey: (key: Uint8Array) => Uint8Array): void {
    exchange(this.keyspace, groups, toKey);
  }

  /** The first key of these groups that matches, in the eviction order. Visits all entries. */
  findKey(groups: readonly number[], matches: (key: Uint8Array) => boolean): Uint8Array | undefined {
    return findKey(this.keyspace, groups, matches);
  }

  /** Repairs the store after an `exchange` that has given two entries the same key. Visits all entries. */
  deleteDuplicates(onDamage?: DamageListener): void {
    deleteDuplicates(this.keyspace, onDamage);
  }

  /** Returns the part of `liveBytes` that a key group uses. */
  bytesOf(group: number): number {
    return this.keyspace.groupBytes[group] ?? 0;
  }

  /** Returns the entry counts of a key group. See `StoreOptions.groupOf`. */
  countOf(group: number): EntryCount {
    const { groupEntries, groupExpiring, groupTimedHashes } = this.keyspace;
    return {
      entries: groupEntries[group] ?? 0,
      expiringEntries: groupExpiring[group] ?? 0,
      timedHashes: groupTimedHashes[group] ?? 0,
    };
  }

  /**
   * Incrementally reclaims memory from deleted and expired entries, without changing the replicated state. Call it from
   * a timer. Records are compacted only if there have been no writes since the last call. If few entries remain in a
   * lot of memory, they are copied to a new keyspace. Returns whether collection pages remain to be reclaimed.
   */
  tidy(): boolean {
    tidy(this.keyspace);
    if (isWorthRebuilding(this.keyspace, ++this.#tidiesSinceRebuild)) this.#rebuild();
    // Drop the last view, which would keep a whole slab in memory.
    this.#view.bytes = noValue;
    return this.keyspace.collections.memory.hasGarbage;
  }

  /** Records an access in the replicated state, if the key exists. Reads do not do this. */
  touch(key: Uint8Array): void {
    const id = this.keyspace.find(key);
    if (id !== 0) this.keyspace.touch(id);
  }

  /** Runs reads that count neither for `takeTouched` nor as misses. */
  withoutTouches<Result>(read: () => Result): Result {
    return this.#withTracking('none', read);
  }

  /**
   * Runs reads that do not count for `takeTouched`. Their misses still count, because an application that checks for a
   * key before it reads the value has no other misses.
   */
  inspect<Result>(read: () => Result): Result {
    return this.#trackedReads === 'all' ? this.#withTracking('misses', read) : read();
  }

  /** False during `withoutTouches` and `inspect`. */
  get notesTouches(): boolean {
    return this.#trackedReads === 'all';
  }

  #withTracking<Result>(tracked: 'misses' | 'none', read: () => Result): Result {
    const before = this.#trackedReads;
    this.#trackedReads = tracked;
    try {
      return read();
    } finally {
      this.#trackedReads = before;
    }
  }

  /** Notes the result of `SharedReader.takeReads`, so that these reads count for `takeTouched`. */
  noteReads(hashes: Uint32Array): void {
    noteReads(this.keyspace, hashes);
  }

  /**
   * Returns up to `limit` keys that were read on this replica since the last call, and for which `touch` would have an
   * effect. The leader puts them into the log. This is a local sample of at most 8,192 keys, not replicated.
   */
  takeTouched(limit: number = Number.POSITIVE_INFINITY): Uint8Array[] {
    return this.keyspace.touchSample.take(limit).map((id) => {
      const bytes = this.keyspace.read(id);
      return bytes.slice(this.keyspace.record.keyAt, this.keyspace.record.valueAt);
    });
  }

  /** Records that a client tried to read a missing key. `get` does not do this, because writes also look up keys. */
  noteMiss(key: Uint8Array): void {
    if (this.#trackedReads !== 'none') noteMiss(this.keyspace, key);
  }

  /** Like `noteMiss`, for the result of `SharedReader.takeMisses`. */
  noteMisses(misses: SharedMisses): void {
    noteMisses(this.keyspace, misses);
  }

  /**
   * Returns the argument for `resizeSmallQueue` that follows from this replica's misses since the last call. It is
   * positive if a larger small queue would have prevented more misses than a larger main queue. Not replicated.
   *
   * A write that creates a recently evicted key is a miss too. All replicas apply that write, so all but one of them
   * must set `includesWrites` to false.
   */
  takeMissedBytes(includesWrites: boolean = true): number {
    return takeMissedBytes(this.keyspace, includesWrites);
  }

  /**
   * Adds `bytes` to `extraSmallBytes`. The small queue, which holds new entries, stays between 10% and 95% of the
   * limit.
   */
  resizeSmallQueue(bytes: number): void {
    assert(Number.isFinite(bytes), 'the small queue adjustment must be a finite number of bytes');
    this.keyspace.history.noteAdjustment(bytes);
    resizeSmallQueue(this.keyspace, bytes);
  }

  /**
   * The small queue's size limit minus a quarter of `maxBytes`. For compatibility with earlier versions, it is not part
   * of snapshots or `stateHash`. Save it alongside a snapshot, and pass it to `resizeSmallQueue` after restoring.
   */
  get extraSmallBytes(): number {
    return this.keyspace.extraSmallBytes;
  }

  /**
   * Advances log time to `nowMs` (never backwards) and removes up to `budget` expired entries, earliest first. Returns
   * the number removed. Any remaining expired entries are hidden until a later call removes them. All replicas must use
   * the same budget, because it affects the state.
   */
  advance(nowMs: number, budget: number = Number.POSITIVE_INFINITY): number {
    if (!(Number.isSafeInteger(nowMs) && nowMs >= 0)) assert(false, `nowMs must be from 0 to 2^53-1, got ${nowMs}`);
    return advance(this.keyspace, nowMs, budget);
  }

  /**
   * Sets log time back to `nowMs`, and reduces every entry's expiry time by `shiftMs`. Only for a store that is not
   * replicated yet.
   */
  setTimeBack(nowMs: number, shiftMs: number): void {
    // Remove expired entries first, because they would otherwise reappear.
    this.advance(this.nowMs);
    this.keyspace.nowMs = nowMs;
    // Publish the new time to readers in other threads.
    this.advance(nowMs);
    if (shiftMs > 0) this.#reduceExpiryTimes(shiftMs);
  }

  #reduceExpiryTimes(shiftMs: number): void {
    let cursor: string | undefined;
    do {
      const page = this.scan({ limit: 1_000, cursor });
      for (const { key, revision, expiresAtMs } of page.entries)
        if (expiresAtMs > 0) this.expire(key, { revision, expiresAtMs: expiresAtMs - shiftMs });
      cursor = page.cursor;
    } while (cursor !== undefined);
  }

  /** The earliest expiry time of all entries, in log time. It can be in the past. Undefined if no entry expires. */
  nextKeyExpiryMs(): number | undefined {
    const { first, firstMs } = this.keyspace.expiry;
    return first === 0 ? undefined : firstMs;
  }

  /** Like `nextKeyExpiryMs`, but also considers hash fields. */
  nextExpiryMs(): number | undefined {
    const firstMs = Math.min(this.keyspace.expiry.firstMs, this.keyspace.fieldExpiry.firstMs);
    return firstMs === Number.POSITIVE_INFINITY ? undefined : firstMs;
  }

  /**
   * Changes the limit and evicts entries until the store is within it. This call evicts at most `budget` entries, in
   * about a microsecond each. Later calls evict the rest: `advance` up to its budget, and `set` up to 16; the store
   * does not grow meanwhile. The policy `none` evicts nothing. Returns the number of entries evicted now. The budget is
   * part of the operation, as for `advance`.
   */
  setMaxBytes(maxBytes: number, budget: number = Number.POSITIVE_INFINITY): number {
    return setMaxBytes(this.keyspace, checkInteger('maxBytes', maxBytes, 0, Number.MAX_SAFE_INTEGER), budget);
  }

  /** Changes the policy in constant time, and keeps all entries. */
  setEviction(policy: EvictionPolicy): void {
    setEviction(this.keyspace, policy);
  }

  /** Switches the eviction algorithms in constant time. All replicas must call this at the same log position. */
  setEvictionVersion(version: EvictionVersion): void {
    checkInteger('evictionVersion', version, 1, latestEvictionVersion);
    setEvictionVersion(this.keyspace, version);
  }

  /** Returns the logical bytes that the policy never evicts, either in total or for one key. */
  keptBytes(key?: Uint8Array): number {
    return key ? unevictableSizeOf(this.keyspace, this.keyspace.find(key)) : this.keyspace.unevictableBytes;
  }

  /** Changes the key hash's seed, and therefore the scan order. Copies all entries, so call it on a small store. */
  reseed(seed: number): void {
    this.#localSettings = { ...this.#localSettings, seed, hash: seededHash(seed) };
    this.#rebuild();
  }

  /** Identifies the order of `scanFrom`. Stores with the same number can continue each other's scans. */
  get scanOrder(): number {
    // The hash of the empty key depends only on the seed, which determines the order.
    return this.keyspace.local.hash(noValue, 0, 0);
  }

  /**
   * Returns a page of entries. An entry that exists throughout the scan is returned exactly once. An entry added or
   * removed during the scan is returned at most once. Each page examines at most 10,000 entries, so if few keys match
   * the prefix, a page can be empty even though more follow.
   */
  scan(options: ScanOptions): ScanPage {
    return scan(this.keyspace, options, this.#generation);
  }

  /**
   * Returns a page of entries, for protocols with numeric cursors. Pass 0 as `cursor` for the first page, then each
   * page's `next` until that is 0. The guarantees match `scan`, except that an entry may be returned twice. Keys with
   * the same hash stay on one page, which may therefore slightly exceed `limit`.
   *
   * If `group` is given, only its entries are returned, and a page can be empty even though more follow. If `prefix` is
   * given, keys that do not match it may be omitted.
   */
  scanFrom(
    cursor: number,
    limit: number,
    group?: number,
    prefix?: Uint8Array,
  ): { readonly entries: readonly ScanEntry[]; readonly next: number } {
    return scanFrom(this.keyspace, cursor, limit, group, prefix);
  }

  /**
   * Opens a snapshot of the current state, which can be read in chunks while writes continue. Opening it copies one
   * reference per thousand entries and one per segment. Its memory is retained until it is closed, which can double the
   * store's memory use in the worst case.
   */
  snapshot(): StoreSnapshot {
    return new SnapshotWriter(openView(this.keyspace));
  }

  /** Like `snapshot`, but provides the entries themselves instead of encoded chunks. */
  freeze(): FrozenEntries {
    return frozenEntries(openView(this.keyspace));
  }

  /**
   * Starts replacing the whole state, including the limits and policy, with a snapshot. The store serves the old state
   * until `finish()`, so both are in memory. Writes made in the meantime are discarded with the old state.
   */
  restore(onDamage?: DamageListener): StoreRestorer {
    return new SnapshotReader(this.#localSettings, (keyspace) => this.#replaceKeyspace(keyspace), onDamage);
  }

  /**
   * Returns a digest of the replicated state as 16 hexadecimal digits. This takes microseconds, and up to 15 ms after
   * writes of large values.
   */
  stateHash(): string {
    return stateHashOf(this.keyspace);
  }

  stats(): StoreStats {
    const keyspace = this.keyspace;
    return {
      entries: keyspace.entries.count,
      expiringEntries: keyspace.expiry.size,
      liveBytes: keyspace.liveBytes,
      maxBytes: keyspace.maxBytes,
      allocatedBytes: allocatedBytesOf(keyspace),
      evictions: this.#pastEvictions + keyspace.evictions,
      lostCollections: this.#pastLostCollections + keyspace.lostCollections,
      evictedMisses: Math.round(keyspace.evictedMisses),
      expirations: keyspace.expirations,
      expiredFields: keyspace.expiredFields,
    };
  }

  /** Equal to `stats().liveBytes`, but cheap enough to read on every write. */
  get liveBytes(): number {
    return this.keyspace.liveBytes;
  }

  /** Returns a key's entry ID, or 0 if it has none, and notes the read for `takeTouched`. */
  #findAndTrack(key: Uint8Array): number {
    const keyspace = this.keyspace;
    const id = keyspace.find(key);
    if (id !== 0 && this.notesTouches && keyspace.eviction.needsTouch(id)) keyspace.touchSample.note(id);
    return id;
  }

  /** Copies the state into a new keyspace through a snapshot. */
  #rebuild(): void {
    this.#tidiesSinceRebuild = 0;
    // Snapshots omit the small queue's size, so carry it over separately.
    const { extraSmallBytes } = this;
    const snapshot = this.snapshot();
    const restorer = this.restore();
    for (const chunk of snapshot.chunks()) restorer.write(chunk);
    restorer.finish();
    snapshot.close();
    this.resizeSmallQueue(extraSmallBytes);
  }

  /** Switches to a new keyspace, carrying over the eviction version, the listener and the statistics. */
  #replaceKeyspace(keyspace: Keyspace): void {
    this.#generation++;
    setEvictionVersion(keyspace, this.keyspace.evictionVersion);
    keyspace.onGone = this.#onGone;
    keyspace.peakBytes = Math.max(keyspace.peakBytes, this.keyspace.peakBytes);
    this.#pastEvictions += this.keyspace.evictions;
    this.#pastLostCollections += this.keyspace.lostCollections;
    keyspace.evictedMisses += this.keyspace.evictedMisses;
    keyspace.expirations += this.keyspace.expirations;
    keyspace.expiredFields += this.keyspace.expiredFields;
    this.keyspace = keyspace;
    this.#publish();
  }

  /** Makes readers in other threads use the current keyspace. */
  #publish(): void {
    const { index, nowMs, local, history } = this.keyspace;
    if (!index) return;
    this.#localSettings.sharing!.setClocks(history);
    this.#localSettings.sharing!.publish(index, nowMs, local.seed);
  }
}
