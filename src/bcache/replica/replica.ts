import { redactKey } from '#base';
import { deletionRecord } from '../core/deletions/deletions.ts';
import { keyHash } from '../core/deletions/hashed-tombstones.ts';
import type { Space } from '../core/memory/space.ts';
import { type Change, ChangeKind, noTags, prefixTag } from '../core/record/change.ts';
import { isCounter } from '../core/record/counter.ts';
import { type Measured, type Stored, sizeOf, UnreadableValue } from '../core/record/entry.ts';
import type { Version } from '../core/record/version.ts';
import { Replicator } from '../core/replication/replicator.ts';
import { merge, type Source } from '../core/store/merge.ts';
import { LocalStore } from '../core/store/store.ts';
import { CacheError } from '../errors.ts';
import { createPolicy } from '../eviction/policies.ts';
import { type Copier, createCopier, type PreparedValue } from '../value/copy.ts';
import { TooLarge } from '../value/copy-value.ts';
import { detachedCopy } from '../value/own-text.ts';
import { Aging } from './aging.ts';
import { Counting } from './counting.ts';
import type { Mark } from './mark.ts';
import type { ReplicaOptions } from './replica-options.ts';

export interface WriteOptions {
  /** The time to live, or Infinity for no expiry. */
  readonly ttlMs: number;
  readonly graceMs?: number;
  readonly tags?: readonly string[];
}

/** A running filler or updater. */
export interface RunningFill {
  /** The stamp of its result. */
  readonly stamp: number;
  /** Lets peers accept the result despite its old stamp (`voucher.ts`). Call it just before storing the result. */
  vouch(): void;
  /** Whether this node has learned since the start that the key or one of these tags was deleted, whatever the stamp. */
  hasLearnedOfDeletion(tags: readonly string[]): boolean;
  /** Stops watching the key. Call it once, after the result was stored or the fill has failed. */
  end(): void;
}

/** Size of the hashed tombstone table in a cluster. It ignores `maxKeys`, because nodes exchange their tombstones. */
const sharedTombstones = 65_536;

/** The fill duration of a value that did not come from a filler. */
const noFillMs = 0;
/** A duration above 0 marks a value as this node's fill, which it may have to withdraw (`withdraw.ts`). */
export const minFillMs = 1e-6;

/**
 * A node's values and replication state, with no clocks, sockets or timers. The driver or a simulation supplies the
 * time and executes the effects that `replicator.take()` returns. Fields are private so that serializers cannot expose
 * cached values.
 *
 * A version has two logical times: `stamp` orders the write against other writes, and `dot` is when its record was
 * issued. They differ for a fill, which is stamped when its filler starts, and for a record that is issued again.
 *
 * The origin of a record is the run of the node that wrote it. A fill loads a value by running the `getOrSet` callback,
 * the filler. The second tier is the external store behind the cache.
 */
export class Replica {
  readonly #store: LocalStore;
  readonly #replicator: Replicator;
  readonly #copier: Copier;
  readonly #counting: Counting;
  readonly #isShared: boolean;
  readonly #onWrite: ((change: Change) => void) | undefined;
  readonly #aging: Aging;
  #monotonicMs = 0;

  constructor(options: ReplicaOptions) {
    this.#copier = createCopier(options.copy, options.codec, options.valueClasses);
    this.#isShared = options.isShared;
    this.#onWrite = options.onWrite;
    this.#store = new LocalStore({
      ...(options.isShared && { hashedTombstones: sharedTombstones }),
      ...options,
      createPolicy: (slots, capacity) => createPolicy(options.eviction, slots, capacity),
      hashSeed: options.random.below(2 ** 32),
      codec: this.copier,
      now: options.now ?? (() => this.#monotonicMs),
      clusterOffset: () => this.replicator.nowMs - this.#monotonicMs,
    });
    this.#replicator = new Replicator({ ...options, store: this.store });
    this.#aging = new Aging(this.replicator);
    this.#counting = new Counting({
      store: this.store,
      replicator: this.replicator,
      encode: (total) => this.copier.encode(total),
      decode: (bytes) => this.#decode(bytes),
      announce: (change) => {
        this.#onWrite?.(change);
        if (this.#isShared) this.replicator.publish(change);
      },
      mergeAndPublish: (change) => this.#mergeAndPublish(change),
    });
    if (options.isShared) this.store.deletions.hashedTombstones.keepOverflow();
  }

  get store(): LocalStore {
    return this.#store;
  }

  get replicator(): Replicator {
    return this.#replicator;
  }

  get aging(): Aging {
    return this.#aging;
  }

  get copier(): Copier {
    return this.#copier;
  }

  /**
   * Reports the current time. Call it before handling each event. `suspendedMs` is the total time for which the machine
   * has been suspended.
   */
  advance(wallMs: number, monotonicMs: number, suspendedMs = 0): void {
    this.#monotonicMs = monotonicMs;
    this.#aging.advance(wallMs, monotonicMs, suspendedMs);
  }

  tick(): void {
    this.store.tick();
    this.replicator.tick();
  }

  /**
   * Prepares a value for storing, but does not store it: copies it as the `copy` option requires, and encodes it if a
   * peer or the second tier needs it. Throws a `CacheError` if it cannot be cached or is too large.
   */
  hold(space: Space, key: string, value: unknown, needsBytes: boolean = this.#sendsValues(space)): PreparedValue {
    const { maxEntryBytes } = this.store;
    try {
      const prepared = this.copier.prepare(value, needsBytes, maxEntryBytes);
      if (this.store.fits(key, prepared.encodedBytes)) return prepared;
    } catch (error) {
      if (!(error instanceof TooLarge)) throw error;
    }
    throw new CacheError('too-large', `the value of '${redactKey(key)}' exceeds the limit of ${maxEntryBytes} bytes`);
  }

  #sendsValues(space: Space): boolean {
    return this.#onWrite !== undefined || (this.#isShared && space.mode === 'replicate');
  }

  /**
   * Stores and publishes a value. Throws a `CacheError`, and changes nothing, if it cannot be encoded or is too large.
   */
  set(space: Space, key: string, value: unknown, options: WriteOptions): void {
    const cacheValue = this.hold(space, key, value);
    this.store.requireRoomFor(space);
    const stamp = this.replicator.stamp();
    this.#putAndPublish(
      space,
      key,
      cacheValue,
      options,
      { stamp, dot: stamp, origin: this.replicator.origin },
      noFillMs,
    );
  }

  /** Like `set`, but stores the value as a fill that began at `mark`, so that every later change of the key wins. */
  setSince(space: Space, key: string, value: unknown, options: WriteOptions, mark: Mark): void {
    const cacheValue = this.hold(space, key, value);
    this.store.requireRoomFor(space);
    const { deletions, entries } = this.store;
    if (deletions.mayHaveLearnedAfter(mark.sequence, mark.atMs, space, key, options.tags ?? noTags)) return;
    // Peers would take a second value with this stamp for a renewal of the first.
    const slot = space.index.find(key);
    if (slot >= 0 && entries.stampAt(slot) === mark.stamp) return;
    if (space.mode === 'replicate') this.replicator.vouch(mark.updates);
    this.fillHeld(space, key, cacheValue, options, mark.stamp, Math.max(this.#monotonicMs - mark.atMs, minFillMs));
  }

  /** Watches a key while its filler runs, so that other keys' tombstones do not cause the result to be rejected. */
  beginFill(space: Space, key: string): RunningFill {
    const { replicator } = this;
    // The number of updates so far, from which `vouch` can tell how many have happened during the fill.
    const { updates } = replicator;
    const stamp = replicator.stamp();
    const { deletions } = this.store;
    const { fills } = deletions.hashedTombstones;
    const hash = keyHash(space.name, key);
    const end = fills.begin(hash, stamp);
    const vouch = (): void => {
      if (space.mode === 'replicate') replicator.vouch(updates);
    };
    const wasKeyDeleted = fills.deletionCheck(hash, stamp);
    const { lastSequence } = deletions;
    const hasLearnedOfDeletion = (tags: readonly string[]): boolean =>
      wasKeyDeleted() || deletions.hasLearnedAfter(lastSequence, space, key, tags);
    return { stamp, vouch, end, hasLearnedOfDeletion };
  }

  /**
   * Stores the result of a filler that started at the stamp `startStamp`. Returns false if the key has since been
   * written, deleted or invalidated, in which case that change wins on every node.
   */
  fill(space: Space, key: string, value: unknown, options: WriteOptions, startStamp: number, fillMs: number): boolean {
    return this.fillHeld(space, key, this.hold(space, key, value), options, startStamp, fillMs);
  }

  /** Like `fill`, for a value that `hold` has already prepared. */
  fillHeld(
    space: Space,
    key: string,
    cacheValue: PreparedValue,
    options: WriteOptions,
    startStamp: number,
    fillMs: number,
  ): boolean {
    const version = { stamp: startStamp, origin: this.replicator.origin, dot: this.replicator.stamp() };
    // The namespace was closed while the filler was running.
    if (space.isFreed) return false;
    const { tags = noTags } = options;
    const verdict = this.store.classify(space, key, version, tags);
    // The store cannot tell whether the key was deleted in the meantime, so the result is dropped.
    if (verdict === 'unknown') this.store.uncertain++;
    if (verdict !== 'newer') return false;
    if (this.store.counters.hides(space, key, startStamp, () => cacheValue.value)) return false;
    if (fillMs > 0) this.store.latestFillStamp = Math.max(this.store.latestFillStamp, startStamp);
    this.#putAndPublish(space, key, cacheValue, options, version, fillMs);
    return true;
  }

  /**
   * Issues a record created by another node as this node's own. The record keeps its stamp, so a later `set` or
   * `delete` wins.
   */
  issue(record: Change): void {
    const { kind, key, value, expiresAtMs, graceMs, tags, stamp } = record;
    const space = this.store.space(record.space);
    const stored = kind === ChangeKind.set && this.store.fits(key, value.length) ? this.#decode(value) : undefined;
    if (stored !== undefined) {
      const ttlMs = expiresAtMs === 0 ? Infinity : expiresAtMs - this.replicator.nowMs;
      this.fillHeld(
        space,
        key,
        { ...stored, bytes: value, encodedBytes: value.length },
        { ttlMs, graceMs, tags },
        stamp,
        noFillMs,
      );
      return;
    }
    // The record is a deletion, or a value that this node cannot hold.
    const change = { ...record, dot: this.replicator.stamp(), origin: this.replicator.origin };
    if (this.#mergeAndPublish(change)) this.#onWrite?.(change);
    // A later fill has beaten the deletion here. In this mode, it does not replace the older values of other nodes.
    else if (this.#isShared && space.mode === 'invalidate' && kind === ChangeKind.delete)
      this.replicator.publish(change);
  }

  /** Merges a record issued by this node, and publishes it. Returns false if it contains nothing new. */
  #mergeAndPublish(change: Change, source?: Source): boolean {
    if (!merge(this.store, change, source)) return false;
    if (this.#isShared) this.replicator.publish(change);
    return true;
  }

  /** Decodes a value, or returns undefined if the application's codec cannot. */
  #decode(value: Uint8Array): Measured | undefined {
    try {
      return this.copier.decode(value);
    } catch (error) {
      if (error instanceof UnreadableValue) return undefined;
      throw error;
    }
  }

  /** Adds to a counter and returns its total, as `Counting.increment` describes. */
  increment(space: Space, key: string, by: number, ttlMs: number): number | undefined {
    return this.#counting.increment(space, key, by, ttlMs);
  }

  /** Deletes a key on all nodes. Returns whether this node held a fresh value. */
  delete(space: Space, key: string): boolean {
    const wasHeld = this.store.entries.findFresh(space, key) >= 0;
    this.#issueDeletion(ChangeKind.delete, space, key);
    return wasHeld;
  }

  /** Restores a record from the second tier and returns its value, or undefined if a newer version is known. */
  recover(record: Change): Stored | undefined {
    this.replicator.observe(record.dot);
    const counterRecord = this.#counting.asCounterRecord(record);
    if (counterRecord !== undefined) return this.#counting.recover(counterRecord);
    const stored = this.store.recover(record);
    // In `invalidate` mode, a fill or renewal never becomes an update, so no flush must wait for it.
    const isUpdate = record.dot === record.stamp || this.store.space(record.space).mode === 'replicate';
    // Tell the replicator that this node has the record without having received it as an update.
    if (stored !== undefined && this.#isShared && isUpdate) this.replicator.recovered(record);
    return stored;
  }

  /** Merges the parts of two counter records for the same key. */
  joinCounters(change: Change, other: Change): Change {
    return this.#counting.join(change, other);
  }

  /**
   * Restores a record from a saved file, and sends it to the other nodes. It keeps its stamp, so that later writes and
   * deletions win. Returns whether this node now holds its value.
   */
  restore(savedRecord: Change): boolean {
    this.replicator.observe(savedRecord.dot);
    const record = this.#aging.aged(savedRecord);
    if (!record) return false;
    const space = this.store.space(record.space);
    if (space.mode !== 'replicate') return false;
    // A peer may hold a renewal of a value that has expired in the file. With a lower stamp, the record removes only
    // older writes.
    const hasExpired = !isCounter(record.tags) && this.store.deadlineOf(record) + record.graceMs <= this.#monotonicMs;
    const stamp = hasExpired ? Math.max(0, record.stamp - 1) : record.stamp;
    const change = { ...record, stamp, dot: this.replicator.stamp(), origin: this.replicator.origin };
    if (!this.#mergeAndPublish(change, 'file')) return false;
    return record.kind === ChangeKind.set && this.store.entries.findFresh(space, record.key) >= 0;
  }

  clear(space: Space): void {
    this.#issueDeletion(ChangeKind.clear, space, '');
  }

  invalidate(space: Space, tag: string): void {
    this.#issueDeletion(ChangeKind.invalidate, space, tag);
  }

  /** Deletes all keys with a prefix on all nodes. Returns how many fresh values this node held. */
  deletePrefix(space: Space, prefix: string): number {
    const { entries } = this.store;
    let count = 0;
    for (const slot of entries.withPrefix(space, prefix))
      if (entries.holdsValue(space, entries.slots.keyAt(slot)!)) count++;
    this.#issueDeletion(ChangeKind.invalidate, space, prefixTag(prefix));
    return count;
  }

  /**
   * Sets a new time to live for a fresh value on all nodes. The new record is a renewal of the same write: it keeps the
   * stamp and the origin, so that every later write and deletion wins, and has a later dot, so that it wins over the
   * current record. Returns whether there was a fresh value.
   */
  touch(space: Space, key: string, ttlMs: number): boolean {
    const { entries } = this.store;
    if (!entries.holdsValue(space, key)) return false;
    const slot = entries.find(space, key);
    const { graceMs, tags, fillMs } = entries.extraAt(slot);
    const stored = entries.storedAt(slot);
    const bytes = this.copier.encodeStored(stored.value);
    const size = entries.slots.sizes[slot]! - sizeOf(key, 0, tags);
    const cacheValue = { value: stored.value, cloneOnGet: stored.cloneOnGet, bytes, encodedBytes: bytes.length, size };
    const version = { stamp: entries.stampAt(slot), origin: entries.originAt(slot), dot: this.replicator.stamp() };
    this.#putAndPublish(space, key, cacheValue, { ttlMs, graceMs, tags }, version, fillMs);
    return true;
  }

  #putAndPublish(
    space: Space,
    key: string,
    { bytes, value, cloneOnGet, size: valueBytes }: PreparedValue,
    options: WriteOptions,
    { stamp, dot, origin }: Version,
    fillMs: number,
  ): void {
    const { ttlMs, graceMs = 0, tags = noTags } = options;
    key = detachedCopy(key);
    const deadlineMs = this.#monotonicMs + ttlMs;
    const size = sizeOf(key, valueBytes, tags);
    const entry = { stamp, dot, origin, deadlineMs, graceMs, tags, fillMs, bytes: size, value, cloneOnGet };
    // Other nodes and the second tier may have room for a value that this node does not keep.
    if (this.store.admit(space, key, entry, size)) this.store.put(space, key, entry);
    if (!this.#isShared && this.#onWrite === undefined) return;
    const expiresAtMs = ttlMs === Infinity ? 0 : Math.max(1, this.replicator.nowMs + ttlMs);
    const change: Change = {
      kind: ChangeKind.set,
      space: space.name,
      key,
      stamp,
      dot,
      origin,
      expiresAtMs,
      graceMs,
      tags,
      value: bytes,
    };
    this.#onWrite?.(change);
    if (!this.#isShared) return;
    if (space.mode === 'replicate') this.replicator.publish(change);
    // In `invalidate` mode, only a direct write, whose `dot` equals its stamp, makes the other nodes drop their values.
    // A fill or renewal does not.
    else if (dot === stamp) this.replicator.publish(deletionRecord(ChangeKind.delete, space, key, change));
  }

  /** Applies and publishes a deletion. `name` is the key or tag, and is empty for a `clear`. */
  #issueDeletion(kind: ChangeKind, space: Space, name: string): void {
    const stamp = this.replicator.stamp();
    const change = deletionRecord(kind, space, detachedCopy(name), {
      stamp,
      dot: stamp,
      origin: this.replicator.origin,
    });
    merge(this.store, change);
    if (kind === ChangeKind.delete) this.#onWrite?.(change);
    if (this.#isShared) this.replicator.publish(change);
  }
}
