import { allocateMapped } from '../memory/mapped-bytes.ts';
import {
  DIRECTORY_BITS,
  directoryIndex,
  EMPTY,
  HEAD_WORDS,
  Head,
  homeSlotOf,
  MAX_NUMBER,
  NUMBERS_TOO_LARGE,
  PRIVATE,
  SHARD_WORDS,
  SHARDS_PER_SLAB,
  SLOT_WORDS,
  SLOTS,
  Slot,
  slabOf,
} from './shared-layout.ts';

/** Number of used slots at which a shard is split. */
const SPLIT_THRESHOLD = 820;
/** The limit for a shard that cannot be split. Searches need some empty slots. */
const MAX_USED_SLOTS = 960;
const SLAB_BYTES = SHARDS_PER_SLAB * SHARD_WORDS * Int32Array.BYTES_PER_ELEMENT;

/** Announces an index's memory to its readers, which must know about a buffer before they find a reference to it. */
export interface IndexListener {
  slab(buffer: SharedArrayBuffer): void;
  segment(id: number, buffer: SharedArrayBuffer): void;
  dropped(id: number): void;
}

/**
 * The index through which other threads read the entries of a keyspace: extendible hashing with a sequence lock for each
 * shard (`shared-layout.ts`). It duplicates each entry's position, revision and expiry time, in about 45 bytes. So the
 * keyspace's own tables need no locks.
 *
 * Only one thread writes. It updates the index before it overwrites memory to which the index referred. So if a shard
 * has not changed during a read, the data is valid.
 */
export class SharedIndex {
  readonly directory: Uint32Array = new Uint32Array(new SharedArrayBuffer(4 * 2 ** DIRECTORY_BITS));
  readonly slabs: Int32Array[] = [];
  /** The segments that readers may read, with the numbers by which slots refer to them. */
  readonly segments: Map<Uint8Array, number> = new Map();
  listener: IndexListener | undefined;
  /** The number of leading hash bits that the entries of each shard share. */
  readonly #depths: number[] = [];
  /** The most recently assigned segment ID. IDs start above the reserved values `EMPTY` and `PRIVATE`. */
  #lastSegmentId = PRIVATE;
  /** The slab and word offset of the current shard, which `#selectShard` sets for the other private methods. */
  #words: Int32Array = new Int32Array(0);
  #base = 0;

  constructor() {
    this.#addShard(/* depth */ 0);
  }

  get allocatedBytes(): number {
    return this.directory.byteLength + this.slabs.length * SLAB_BYTES;
  }

  /** Creates a segment that readers can read. */
  newSegment(bytes: number): Uint8Array {
    const segment = allocateMapped(SharedArrayBuffer, bytes, this.segments.size);
    const id = ++this.#lastSegmentId;
    this.segments.set(segment, id);
    this.listener?.segment(id, segment.buffer as SharedArrayBuffer);
    return segment;
  }

  /** Returns the ID by which slots refer to a segment. */
  idOf(segment: Uint8Array): number {
    return this.segments.get(segment) ?? PRIVATE;
  }

  /** Tells readers to release a segment that will not be used again. */
  dropSegment(segment: Uint8Array): void {
    const id = this.segments.get(segment);
    if (id === undefined) return;
    this.segments.delete(segment);
    this.listener?.dropped(id);
  }

  /** Locks this hash's shard against readers until the next `change`. Call before overwriting a record in place. */
  lock(hash: number): void {
    this.#selectShard(hash);
    this.#lockShard();
  }

  /**
   * Adds an entry. If its shard is full and cannot be split, the entry is only counted as omitted, so that readers pass
   * their misses in this shard to the writer.
   */
  add(hash: number, segment: number, offset: number, revision: number, expiresAtMs: number): void {
    this.#selectShard(hash);
    while (this.#words[this.#base + Head.slots]! >= SPLIT_THRESHOLD) {
      if (!this.#split(hash)) break;
      this.#selectShard(hash);
    }
    this.#lockShard();
    if (this.#words[this.#base + Head.slots]! >= MAX_USED_SLOTS) this.#words[this.#base + Head.omitted]!++;
    else {
      const at = this.#allocateSlot(hash, segment, offset);
      this.#setRevisionAndExpiry(at, revision, expiresAtMs);
    }
    this.#unlockShard();
  }

  /**
   * Moves the entry at `segment` and `offset` to a new position, and releases any `lock`. Also updates its revision and
   * expiry time if `revision` is given.
   */
  change(
    hash: number,
    segment: number,
    offset: number,
    toSegment: number,
    toOffset: number,
    revision?: number,
    expiresAtMs = 0,
  ): void {
    this.#selectShard(hash);
    this.#lockShard();
    const at = this.#find(hash, segment, offset);
    if (at !== -1) {
      this.#words[at + Slot.segment] = toSegment;
      this.#words[at + Slot.offset] = toOffset;
      if (revision !== undefined) this.#setRevisionAndExpiry(at, revision, expiresAtMs);
    }
    this.#unlockShard();
  }

  /** Removes an entry. If it has no slot, it must be one that `add` counted as omitted. */
  remove(hash: number, segment: number, offset: number): void {
    this.#selectShard(hash);
    this.#lockShard();
    const at = this.#find(hash, segment, offset);
    if (at === -1) this.#words[this.#base + Head.omitted]!--;
    else this.#clearSlot(at);
    this.#unlockShard();
  }

  #selectShard(hash: number): void {
    const shard = this.directory[directoryIndex(hash)]!;
    this.#words = this.slabs[Math.floor(shard / SHARDS_PER_SLAB)]!;
    this.#base = (shard % SHARDS_PER_SLAB) * SHARD_WORDS;
  }

  /**
   * Locks the current shard by making its sequence odd. An atomic store only orders the operations before it, so the
   * load is needed to keep later writes from being reordered ahead of it.
   */
  #lockShard(): void {
    const at = this.#base + Head.sequence;
    const sequence = this.#words[at]!;
    if ((sequence & 1) === 0) Atomics.store(this.#words, at, sequence + 1);
    Atomics.load(this.#words, at);
  }

  #unlockShard(): void {
    const at = this.#base + Head.sequence;
    Atomics.store(this.#words, at, this.#words[at]! + 1);
  }

  /** Returns the position of the slot, or -1 if the entry has none. */
  #find(hash: number, segment: number, offset: number): number {
    const words = this.#words;
    const slotsAt = this.#base + HEAD_WORDS;
    for (let slot = homeSlotOf(hash); ; slot = (slot + 1) & (SLOTS - 1)) {
      const at = slotsAt + slot * SLOT_WORDS;
      if (words[at + Slot.segment] === EMPTY) return -1;
      if (
        words[at + Slot.hash] === (hash | 0) &&
        words[at + Slot.segment] === segment &&
        words[at + Slot.offset] === offset
      )
        return at;
    }
  }

  /** Allocates an empty slot and returns its position. */
  #allocateSlot(hash: number, segment: number, offset: number): number {
    const words = this.#words;
    const slotsAt = this.#base + HEAD_WORDS;
    let slot = homeSlotOf(hash);
    while (words[slotsAt + slot * SLOT_WORDS + Slot.segment] !== EMPTY) slot = (slot + 1) & (SLOTS - 1);
    const at = slotsAt + slot * SLOT_WORDS;
    words[at + Slot.hash] = hash;
    words[at + Slot.segment] = segment;
    words[at + Slot.offset] = offset;
    words[this.#base + Head.slots]!++;
    return at;
  }

  #setRevisionAndExpiry(at: number, revision: number, expiresAtMs: number): void {
    const words = this.#words;
    if (revision >= MAX_NUMBER || expiresAtMs >= MAX_NUMBER) {
      words[at + Slot.high] = NUMBERS_TOO_LARGE;
      return;
    }
    words[at + Slot.revision] = revision;
    words[at + Slot.expiry] = expiresAtMs;
    words[at + Slot.high] = (Math.floor(revision / 2 ** 32) << 16) | Math.floor(expiresAtMs / 2 ** 32);
  }

  /**
   * Empties a slot. Moves later slots back if a search would no longer find them (Knuth, TAOCP 3, §6.4, algorithm R).
   */
  #clearSlot(at: number): void {
    const words = this.#words;
    const slotsAt = this.#base + HEAD_WORDS;
    let hole = (at - slotsAt) / SLOT_WORDS;
    for (let slot = (hole + 1) & (SLOTS - 1); ; slot = (slot + 1) & (SLOTS - 1)) {
      const from = slotsAt + slot * SLOT_WORDS;
      if (words[from + Slot.segment] === EMPTY) break;
      const home = homeSlotOf(words[from + Slot.hash]!);
      // An entry must stay if its home slot lies after the hole.
      if (((slot - home) & (SLOTS - 1)) < ((slot - hole) & (SLOTS - 1))) continue;
      words.copyWithin(slotsAt + hole * SLOT_WORDS, from, from + SLOT_WORDS);
      hole = slot;
    }
    words[slotsAt + hole * SLOT_WORDS + Slot.segment] = EMPTY;
    words[this.#base + Head.slots]!--;
  }

  /** Moves half of the current shard to a new one. Returns false if its entries have too many hash bits in common. */
  #split(hash: number): boolean {
    const shard = this.directory[directoryIndex(hash)]!;
    const depth = this.#depths[shard]!;
    const words = this.#words;
    const base = this.#base;
    if (depth === DIRECTORY_BITS) return false;
    const newShard = this.#addShard(depth + 1);
    this.#depths[shard] = depth + 1;
    this.#lockShard();
    const slotsAt = base + HEAD_WORDS;
    const slots = words.slice(slotsAt, slotsAt + SLOTS * SLOT_WORDS);
    words.fill(0, slotsAt, slotsAt + SLOTS * SLOT_WORDS);
    words[base + Head.slots] = 0;
    const newWords = this.slabs[Math.floor(newShard / SHARDS_PER_SLAB)]!;
    const newBase = (newShard % SHARDS_PER_SLAB) * SHARD_WORDS;
    for (let at = 0; at < slots.length; at += SLOT_WORDS) {
      if (slots[at + Slot.segment] === EMPTY) continue;
      const slotHash = slots[at + Slot.hash]!;
      // The first hash bit after the common prefix chooses the shard.
      const isMoved = ((slotHash >>> (31 - depth)) & 1) === 1;
      this.#words = isMoved ? newWords : words;
      this.#base = isMoved ? newBase : base;
      const to = this.#allocateSlot(slotHash, slots[at + Slot.segment]!, slots[at + Slot.offset]!);
      for (let word = Slot.revision; word < SLOT_WORDS; word++) this.#words[to + word] = slots[at + word]!;
    }
    const span = 2 ** (DIRECTORY_BITS - depth);
    const from = Math.floor(directoryIndex(hash) / span) * span;
    // Update the directory before unlocking, so that a reader that misses an entry in the old shard retries in the new
    // one. The store must be atomic, or a reader on arm64 could see the new shard before its slots.
    for (let position = from + span / 2; position < from + span; position++)
      Atomics.store(this.directory, position, newShard);
    this.#words = words;
    this.#base = base;
    this.#unlockShard();
    return true;
  }

  /** Creates an empty shard, in a new slab if necessary, and returns its number. */
  #addShard(depth: number): number {
    const shard = this.#depths.length;
    if (shard % SHARDS_PER_SLAB === 0) {
      const slab = slabOf(allocateMapped(SharedArrayBuffer, SLAB_BYTES, this.slabs.length).buffer);
      this.slabs.push(slab);
      this.listener?.slab(slab.buffer as SharedArrayBuffer);
    }
    this.#depths.push(depth);
    return shard;
  }
}
