// Everything that a node knows about keys: values, counters and deletions.
//
// Example: a sets k, and b gets the record. On b, `merge.ts` asks this store whether it knows a newer version of k, and
// then stores the value here.
//
// A version consists of a stamp, an origin and a dot (`version.ts`). A `Space` is a namespace, and a slot is the index
// of an entry, or -1 for none.

import { QueueMap } from '#base';
import { type Candidate, Deletions, deletionRecord } from '../deletions/deletions.ts';
import { keyHash } from '../deletions/hashed-tombstones.ts';
import type { Limits } from '../memory/budget.ts';
import { Entries } from '../memory/entries.ts';
import type { EntriesOptions, Removal } from '../memory/entries-options.ts';
import { KeyIndex } from '../memory/key-index.ts';
import { maxSlots } from '../memory/slots.ts';
import { fullKey, type Space } from '../memory/space.ts';
import { type Change, ChangeKind, noBytes } from '../record/change.ts';
import { classify, type Facts, type Verdict } from '../record/classify.ts';
import { decodeCounterTags, expiryRange, isCounter } from '../record/counter.ts';
import {
  type EvictReason,
  type Measured,
  type Put,
  type RemoveReason,
  type Stored,
  sizeOf,
  UnreadableValue,
} from '../record/entry.ts';
import { compareVersions, rankOf, type Version } from '../record/version.ts';
import { Counters } from './counters.ts';
import { Spaces, spaceLimitError } from './spaces.ts';

export interface StoreOptions extends Limits, Pick<EntriesOptions, 'namespaces' | 'createPolicy' | 'codec' | 'now'> {
  /** How long a full tombstone is kept. After that, only the key's hash and version remain: a hashed tombstone. */
  readonly deletionDelayMs: number;
  /** Number of hashed tombstones. Default 1024 to 65,536, depending on `maxKeys`. */
  readonly hashedTombstones?: number;
  /** Seed for the hashes of keys. It must be secret, because users choose keys. */
  readonly hashSeed: number;
  /** The difference between cluster time and monotonic time. */
  readonly clusterOffset: () => number;
  /** Called after a value was stored. `change` is its record if another node wrote it. */
  readonly onSet?: ((space: string, key: string, change: Change | undefined) => void) | undefined;
  /** Called after a namespace was cleared, or a tag or prefix invalidated, here or on another node. */
  readonly onMark?: ((change: Change) => void) | undefined;
  /** Called if the application's codec cannot decode a value from another node. */
  readonly onUnreadable?: ((space: string, key: string, error: Error) => void) | undefined;
  /** Called if a value is too large to store on this node. */
  readonly onTooLarge?: ((space: string, key: string, bytes: number) => void) | undefined;
  /** Called if a value cannot be stored because this node has too many namespaces open. */
  readonly onSpaceLimit?: ((space: string, key: string) => void) | undefined;
  /** Called before a value is evicted. Call `record` to get the value as a record. */
  readonly onEvict?: ((space: string, key: string, record: () => Change) => void) | undefined;
  /** Called after a value was removed. `cause` says why it was evicted. */
  readonly onRemove?:
    | ((space: string, key: string, reason: RemoveReason, cause: EvictReason | undefined) => void)
    | undefined;
}

/** Maximum size of an encoded value, in bytes. */
const maxValueBytes = 32 * 1024 * 1024;
/** Bounds for the default number of hashed tombstones, which is otherwise `maxKeys`. */
const minHashedTombstones = 1_024;
const maxUnreadable = 10_000;
const maxHashedTombstones = 65_536;

/**
 * This node's versioned values and tombstones. `merge.ts` merges records from all nodes into this store.
 *
 * `maxKeys` and `maxBytes` apply only to values. Tombstones have their own limit (`deletions.ts`).
 *
 * Applications can reach this class through `Replica.store`, so its members keep their released names.
 */
export class LocalStore {
  readonly entries: Entries;
  readonly counters: Counters;
  readonly deletions: Deletions;
  readonly spaces: Spaces;
  readonly options: StoreOptions;
  /** Number of records that were older than what this node had. */
  late = 0;
  /** Number of values that were rejected because this node may have forgotten a newer version. */
  uncertain = 0;
  /** Whether a replicated value was ever evicted, too large or uncertain. Other nodes may still hold it. */
  hasDropped = false;
  /** The highest stamp of any value that this node has filled. */
  latestFillStamp = 0;
  /** The latest records that this node could not decode, without their values. */
  readonly #unreadable = new QueueMap<string, Change>();

  constructor(options: StoreOptions) {
    const { maxKeys, codec, now, clusterOffset, onEvict, onRemove } = options;
    this.options = options;
    this.deletions = new Deletions(
      options.hashedTombstones ?? Math.min(maxHashedTombstones, Math.max(minHashedTombstones, maxKeys)),
      options.deletionDelayMs,
      now,
      () => this.spaces.all(),
    );
    this.entries = new Entries({
      ...options,
      // One slot stays free, because a new entry is added before another one is evicted.
      maxKeys: Math.min(maxKeys, maxSlots - 1),
      // Entries refer to their namespace by a numeric ID. `numbered` looks an ID up, `number` assigns one when a
      // namespace gets its first entry, and `emptied` recycles it when the last entry is removed.
      spaceOf: (id) => this.spaces.numbered(id),
      onFirst: (space) => this.spaces.number(space),
      onLast: (space) => this.spaces.emptied(space),
      renew: (slot) => this.counters.renew(slot),
      onRemove: (removal) => {
        if (removal.reason === 'evict') onEvict?.(removal.space.name, removal.key, () => this.recordAt(removal.slot));
        if (removal.reason === 'evict' && removal.space.mode === 'replicate') this.noteDropped(removal.space);
        if (removal.keepsVersion) this.#keepVersion(removal);
        onRemove?.(removal.space.name, removal.key, removal.reason, removal.cause);
      },
    });
    this.spaces = new Spaces(
      this.deletions.hashedTombstones,
      () => new KeyIndex(this.entries.slots, this.options.hashSeed),
    );
    this.counters = new Counters({
      entries: this.entries,
      deletions: this.deletions,
      codec,
      now,
      clusterOffset,
      put: (space, key, put, change) => this.put(space, key, put, change),
    });
  }

  /** Number of full tombstones, excluding hashed ones. */
  get tombstones(): number {
    let sum = 0;
    for (const { tombstones, invalidated } of this.spaces.all()) sum += tombstones.size + invalidated.size;
    return sum;
  }

  /** Notes that a value of this namespace did not fit. */
  noteDropped(space: Space): void {
    this.hasDropped = true;
    this.entries.budgets.of(space).hasDropped = true;
  }

  /** Whether no namespace has room for more values. */
  get isFull(): boolean {
    return this.entries.budgets.areFull(this.spaces.all());
  }

  /** Whether a record can probably be stored without an eviction. If not, it counts as dropped. */
  admitWithoutEviction({ space: name, key, value, tags }: Change): boolean {
    const space = this.space(name);
    if (space.index.find(key) >= 0) return true;
    const hasRoom = this.entries.budgets.of(space).hasRoomFor(sizeOf(key, value.length, tags));
    if (!hasRoom) this.noteDropped(space);
    return hasRoom;
  }

  /** Returns the namespace with this name, creating it if necessary. */
  space(name: string): Space {
    return this.spaces.get(name);
  }

  /** Evicts a namespace's values on this node. The namespace itself is freed once its tombstones have aged out. */
  close(space: Space): void {
    for (const slot of space.index.slots()) this.entries.evict(slot, 'close');
    space.isOpen = false;
    this.spaces.freeIfIdle(space, this.deletions.beforeMs);
  }

  /**
   * Returns whether a namespace can hold values. At the limit of namespaces, it makes room by evicting one that is not
   * open on this node, such as a tenant that a peer has closed.
   */
  #makeRoomFor(space: Space): boolean {
    if (this.spaces.canHoldValues(space)) return true;
    const unopened = this.spaces.smallestUnopened();
    if (unopened !== undefined) this.close(unopened);
    return unopened !== undefined;
  }

  /** Throws unless a namespace can hold values. Call it before a call of the application changes anything. */
  requireRoomFor(space: Space): void {
    if (!this.#makeRoomFor(space)) throw spaceLimitError(space.name);
  }

  /** Returns whether a namespace can hold values. If not, reports the value of `key` as dropped. */
  admitSpace(space: Space, key: string): boolean {
    if (this.#makeRoomFor(space)) return true;
    this.noteDropped(space);
    this.options.onSpaceLimit?.(space.name, key);
    return false;
  }

  /** Opens the current namespace with the name of a freed one, and gives it the same mode and limits. */
  reopen(freed: Space): Space {
    const space = this.spaces.get(freed.name);
    space.mode = freed.mode;
    space.isOpen = true;
    this.entries.budgets.inherit(freed, space);
    return space;
  }

  /** Returns a key's fresh value as a record, or undefined if there is none or the namespace is not replicated. */
  recordOf(space: Space, key: string): Change | undefined {
    const slot = this.entries.findFresh(space, key);
    if (slot < 0 || space.mode !== 'replicate') return undefined;
    const change = this.recordAt(slot);
    return change.kind === ChangeKind.set ? change : undefined;
  }

  /**
   * Converts an entry to a record that other nodes can merge. If the value can no longer be encoded, returns a deletion
   * instead. This can happen with `copy: 'none'`, which lets the application mutate stored values.
   */
  recordAt(slot: number): Change {
    const { entries } = this;
    const space = entries.spaceAt(slot);
    const key = entries.slots.keyAt(slot)!;
    const version = entries.versionAt(slot);
    const { graceMs, tags } = entries.extraAt(slot);
    const deadlineMs = entries.deadlineAt(slot);
    // Records express expiry in cluster time, where 0 means never.
    const valueExpiresAtMs =
      deadlineMs === Infinity ? 0 : Math.max(1, Math.round(deadlineMs + this.options.clusterOffset()));
    const expiresAtMs = isCounter(tags) ? expiryRange(decodeCounterTags(tags)).lastMs : valueExpiresAtMs;
    try {
      const value = this.options.codec.encodeStored(entries.storedAt(slot).value);
      return { kind: ChangeKind.set, space: space.name, key, ...version, expiresAtMs, graceMs, tags, value };
    } catch {
      return deletionRecord(ChangeKind.delete, space, key, version);
    }
  }

  /**
   * Collects what this node knows about a write: the value it holds, and the deletions of the key and of its groups
   * (namespace, tags and prefixes). If a tombstone may have been forgotten, the write's sender can vouch for it:
   * `checkVoucher` returns whether the sender had seen all updates that could supersede the write.
   */
  factsOf(space: Space, key: string, candidate: Candidate, checkVoucher?: () => boolean): Facts {
    const slot = space.index.find(key);
    const held = slot < 0 ? 'none' : this.#compareHeld(slot, candidate);
    const ofKey = slot < 0 ? this.deletions.ofKey(space, key, candidate) : 'none';
    const heldTags = slot < 0 ? undefined : this.entries.extraAt(slot).tags;
    const ofGroups = this.deletions.ofGroups(space, key, candidate, heldTags);
    const isVouched = (ofKey === 'forgotten' || ofGroups === 'forgotten') && checkVoucher?.() === true;
    return { held, ofKey, ofGroups, isVouched };
  }

  /**
   * Classifies the entry in `slot` relative to an incoming write: `current` if the entry stays, `renewed` if the write
   * is a reissue of the same value, or `older` if the write supersedes it.
   */
  #compareHeld(slot: number, { version, isSaved }: Candidate): Facts['held'] {
    if (!this.beats(version, slot)) return 'current';
    if (version.stamp !== this.entries.stampAt(slot)) return 'older';
    // A record from a saved file is reissued under the name of the node that loads it. Only its stamp is preserved, so
    // an equal stamp means that it is the write that this node already holds.
    if (isSaved) return 'current';
    return version.origin === this.entries.originAt(slot) ? 'renewed' : 'older';
  }

  /** Classifies a write as newer, outdated or unknown, using only this node's own values and tombstones. */
  classify(space: Space, key: string, version: Version, tags: readonly string[]): Verdict {
    return classify(this.factsOf(space, key, { version, tags }));
  }

  /** Whether `version` is newer than the entry in the slot. */
  beats(version: Version, slot: number): boolean {
    const storedStamp = this.entries.stampAt(slot);
    return version.stamp === storedStamp
      ? compareVersions(version, this.entries.versionAt(slot)) > 0
      : version.stamp > storedStamp;
  }

  /**
   * Returns whether a value of this size can be stored. If not, reports it and removes the older value that it
   * supersedes.
   */
  admit(space: Space, key: string, version: Version, bytes: number): boolean {
    if (!this.entries.admits(space, key, bytes)) {
      this.noteDropped(space);
      this.options.onTooLarge?.(space.name, key, bytes);
    } else if (this.admitSpace(space, key)) return true;
    this.outdate(space, key, version, 'delete');
    return false;
  }

  /** Removes a key's value because a newer record supersedes it. Stores only that record's version, not its value. */
  outdate(space: Space, key: string, { stamp, origin }: Version, reason: RemoveReason): void {
    const slot = space.index.find(key);
    if (slot >= 0) this.entries.remove(slot, reason);
    this.deletions.hashedTombstones.add(keyHash(space.name, key), stamp, rankOf(origin));
  }

  /** Stores a value. The caller has checked that its version wins, and has called `admit` unless it is a counter. */
  put(space: Space, key: string, put: Put, change?: Change): void {
    // In `invalidate` mode, a new node gets no values, so it still needs the tombstone.
    if (space.mode === 'replicate') this.deletions.forget(space, key);
    this.entries.put(space, key, put);
    this.options.onSet?.(space.name, key, change);
  }

  /**
   * Restores an evicted record from the second tier (the external store behind the cache) and returns its value. The
   * value is returned even if this node has no room to store it. Returns undefined if the value cannot be decoded, or
   * if a newer version or a deletion is known. Other nodes are not notified.
   */
  recover(change: Change): Stored | undefined {
    const space = this.space(change.space);
    const { key, stamp, origin, dot, graceMs, tags } = change;
    // Accept an `unknown` verdict, because the second tier reflects the deletions that this node has forgotten.
    if (classify(this.factsOf(space, key, { version: change, tags, isFromTier: true })) === 'outdated')
      return undefined;
    let stored: Measured;
    try {
      stored = this.options.codec.decode(change.value);
    } catch (error) {
      if (error instanceof UnreadableValue) this.noteUnreadable(change);
      return undefined;
    }
    // A later counter, which this node no longer holds, has replaced the value.
    if (this.counters.hides(space, key, stamp, () => stored.value)) return undefined;
    const bytes = sizeOf(key, stored.size, tags);
    const version = { stamp, origin, dot };
    const deadlineMs = this.deadlineOf(change);
    if (this.admit(space, key, version, bytes))
      this.entries.put(space, key, { ...version, ...stored, graceMs, tags, fillMs: 0, bytes, deadlineMs });
    return stored;
  }

  noteUnreadable(change: Change): void {
    const name = fullKey(change.space, change.key);
    if (compareVersions(change, this.#unreadable.get(name) ?? change) < 0) return;
    this.#unreadable.set(name, { ...change, value: noBytes });
    if (this.#unreadable.size > maxUnreadable) this.#unreadable.delete(this.#unreadable.oldestKey()!);
  }

  /** Whether a key's current value, with a stamp of at least `minStamp`, is missing because this node cannot decode it. */
  isUnreadable(space: Space, key: string, minStamp: number): boolean {
    const version = this.#unreadable.get(fullKey(space.name, key));
    if (version === undefined || version.stamp < minStamp || this.deadlineOf(version) <= this.options.now())
      return false;
    // As for a record of the second tier, its own tombstone must not hide it.
    return classify(this.factsOf(space, key, { version, tags: version.tags, isFromTier: true })) !== 'outdated';
  }

  /** Whether this node holds the value of a record. Creates the record's namespace if it does not exist. */
  holds({ kind, space, key, stamp }: Change): boolean {
    const slot = this.space(space).index.find(key);
    return kind === ChangeKind.set && slot >= 0 && this.entries.stampAt(slot) === stamp;
  }

  /**
   * Brings a queued write up to date before it is saved to the second tier. Returns the key's present record: `change`
   * itself, a newer value or a deletion. Returns undefined if this node knows neither a value nor a deletion.
   */
  present(change: Change): Change | undefined {
    const { kind, key, stamp, tags, value } = change;
    const space = this.space(change.space);
    const slot = space.index.find(key);
    // `change` itself cannot be returned if the second tier's write queue has dropped its value, or if it is a counter,
    // to which other nodes may have added since.
    const isCompleteRecord = kind !== ChangeKind.set || (value.length > 0 && !isCounter(tags));
    if (slot >= 0) return isCompleteRecord && this.entries.stampAt(slot) <= stamp ? change : this.recordAt(slot);
    if (kind !== ChangeKind.set) return change;
    const tombstone = space.tombstones.get(key);
    const isDeleted =
      (tombstone !== undefined && compareVersions(tombstone, change) > 0) ||
      this.deletions.ofGroups(space, key, { version: change, tags }) === 'later';
    return isDeleted ? deletionRecord(ChangeKind.delete, space, key, change) : undefined;
  }

  /** The limit for a key and its value together, in bytes. */
  get maxEntryBytes(): number {
    return Math.min(this.options.maxBytes, maxValueBytes);
  }

  /** Whether a value is small enough to be written. `admit` separately decides whether this node stores it. */
  fits(key: string, encodedBytes: number): boolean {
    return encodedBytes + key.length <= this.maxEntryBytes;
  }

  /** Monotonic time at which the value of a record expires. */
  deadlineOf({ expiresAtMs }: Change): number {
    return expiresAtMs === 0 ? Infinity : expiresAtMs - this.options.clusterOffset();
  }

  /** Removes what has expired, and turns old tombstones into hashed tombstones. */
  tick(): void {
    this.entries.tick();
    const { beforeMs: cutoffAtMs } = this.deletions;
    for (const space of this.spaces.all()) {
      this.deletions.tick(space);
      this.spaces.freeIfIdle(space, cutoffAtMs);
    }
  }

  /** Frees everything. From then on each access throws the error that `createError` returns. */
  release(createError: () => Error): void {
    this.entries.release(createError);
    this.deletions.hashedTombstones.release();
    this.spaces.release();
  }

  /** Remembers a removed value's version, so that older writes are rejected. */
  #keepVersion({ slot, space, key, reason }: Removal): void {
    // An evicted or expired counter must still accept older increments from other nodes.
    if (reason !== 'delete' && this.counters.has(slot)) {
      this.counters.keepFloorAt(slot);
      return;
    }
    const hash = keyHash(space.name, key);
    this.deletions.hashedTombstones.add(hash, this.entries.stampAt(slot), this.entries.rankAt(slot));
  }
}
