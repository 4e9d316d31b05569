import { Copies, collectionTypeOf, copyBytes, noBytes } from '#base';
import { hasFieldExpiry, hasTrees } from './collection/entry-parts.ts';
import { PackedItems } from './collection/packed-items.ts';
import { StoredCollection, type TreeMemory } from './collection/stored-collection.ts';
import { FIELDS_PER_MISS, MissSample, type SharedMisses } from './eviction/miss-sample.ts';
import { hasExpired } from './expiry/has-expired.ts';
import { type KeyHash, seededHash } from './hashing/hash.ts';
import { equalAt, RecordView } from './records/record.ts';
import {
  directoryIndex,
  EMPTY,
  HEAD_WORDS,
  HEADER_INDEX,
  HEADER_MAIN_CLOCK,
  HEADER_NOW_MS,
  HEADER_SEQUENCE,
  HEADER_SMALL_CLOCK,
  Head,
  homeSlotOf,
  NUMBERS_TOO_LARGE,
  PRIVATE,
  SHARD_WORDS,
  SHARDS_PER_SLAB,
  SLOT_WORDS,
  SLOTS,
  Slot,
  slabOf,
} from './sharing/shared-layout.ts';
import type { SharingMessage, SharingStart } from './sharing/sharing.ts';
import type { Entry, StoredValue } from './types.ts';

/** The maximum number of read attempts while the writer is modifying the same shard. */
const MAX_TRIES = 8;
/** The size of the reusable copy buffer. Larger values get their own allocation. */
const SCRATCH_BYTES = 65_536;
/** The maximum number of reads, and of misses, recorded between calls to `takeReads` and `takeMisses`. */
const SAMPLE_SLOTS = 4096;

/**
 * The result of a read. `ask` means that the caller must ask the writer's thread, because the value is a collection or
 * larger than a quarter of a segment, or the entry changed during every attempt.
 */
export type SharedRead = StoredValue | undefined | 'ask';

/** A shard that was read, and its sequence number at that time. */
type ShardVersion = readonly [words: Int32Array, at: number, sequence: number];

/** Reading a packed collection needs no trees. */
const noTrees = {} as TreeMemory;

/**
 * Reads entries from a store that another thread is writing to. Reads take no locks: they copy the value, and retry if
 * the sequence number of its index shard has changed meanwhile. `shared-layout.ts` describes the index.
 *
 * The reader also samples its hits and misses, so that they count for eviction. Pass the results of `takeReads` and
 * `takeMisses` to the store.
 */
export class SharedReader {
  #hash: KeyHash = seededHash(0);
  #seed = 0;
  readonly #headerWords: Int32Array;
  readonly #headerNumbers: Float64Array;
  readonly #receive: () => SharingMessage | undefined;
  /** Identifies the index that this reader uses, or -1 until it has received one. */
  #indexNumber = -1;
  #directory: Uint32Array = new Uint32Array(0);
  #slabs: Int32Array[] = [];
  #segments = new Map<number, Uint8Array>();
  #droppedBytes = 0;
  readonly #record = new RecordView();
  readonly #scratch = new Uint8Array(SCRATCH_BYTES);
  readonly #copies = new Copies();
  /** The result object that every read reuses. */
  readonly #found: { -readonly [Field in keyof StoredValue]: StoredValue[Field] } = {
    bytes: this.#scratch,
    at: 0,
    length: 0,
    flags: 0,
    expiresAtMs: 0,
    revision: 0,
  };
  /** Used only to order memory accesses. */
  readonly #fence = new Int32Array(1);
  /** A sample of the hashes of the keys that were read. 0 marks an empty slot, and collisions overwrite each other. */
  readonly #reads = new Uint32Array(SAMPLE_SLOTS);
  #hasReads = false;
  /** True during `inspect`. */
  #isInspecting = false;
  readonly #missSample = new MissSample();
  /** See `SharedMisses`. */
  readonly #misses: number[] = [];
  /** The versions of the shards that were read. Only set during `together`. */
  #readVersions: ShardVersion[] | undefined;

  /** `receive` must return the next message from this reader's port, as `receiveMessageOnPort` does. */
  constructor({ header }: SharingStart, receive: () => SharingMessage | undefined) {
    this.#headerWords = new Int32Array(header);
    this.#headerNumbers = new Float64Array(header);
    this.#receive = receive;
  }

  /** The size of all segments that this reader has dropped. They stay in memory until its thread collects garbage. */
  get droppedBytes(): number {
    return this.#droppedBytes;
  }

  /** Log time, as of the last log entry that the writer applied. */
  get nowMs(): number {
    return this.#headerNumbers[HEADER_NOW_MS]!;
  }

  /** See `Store.view`. The value is a copy that is valid until the next call. */
  view(key: Uint8Array): SharedRead {
    const read = this.#readAndTrack(key);
    return read !== undefined && read !== 'ask' && collectionTypeOf(read.flags) !== undefined ? 'ask' : read;
  }

  /**
   * See `Store.get`. Unlike `view`, it also returns packed collections without expiring fields. They must not be
   * changed.
   */
  entry(key: Uint8Array): Entry | undefined | 'ask' {
    const read = this.#readAndTrack(key);
    if (read === undefined || read === 'ask') return read;
    const { bytes, length: valueBytes, flags, expiresAtMs, revision } = read;
    // The next read overwrites the scratch buffer, whereas a larger value already has its own array.
    const value = bytes === this.#scratch ? this.#copies.take(bytes, 0, valueBytes) : bytes;
    const type = collectionTypeOf(flags);
    if (type === undefined) return { revision, expiresAtMs, flags, valueBytes, value };
    const collection = new StoredCollection(noTrees, new PackedItems(type, value));
    return { revision, expiresAtMs, flags, valueBytes, value: noBytes, collection };
  }

  /** Reads a key, retrying if a write interferes, and records the hit or miss for the eviction policy. */
  #readAndTrack(key: Uint8Array): SharedRead {
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const seed = this.#seed;
      const hash = this.#hash(key, 0, key.length);
      const read = this.#tryRead(key, hash);
      // The read may have switched to an index with another seed, which invalidates the hash.
      if (read === 'changed' || seed !== this.#seed) continue;
      if (read === undefined) this.#noteMiss(hash);
      else if (read !== 'ask' && !this.#isInspecting) {
        this.#reads[hash & (SAMPLE_SLOTS - 1)] = hash;
        this.#hasReads = true;
      }
      return read;
    }
    return 'ask';
  }

  /** Adds a miss to `#misses` if it is in the sample, with the clocks of the writer's `EvictionHistory`. */
  #noteMiss(hash: number): void {
    const smallClock = this.#headerNumbers[HEADER_SMALL_CLOCK]!;
    const mainClock = this.#headerNumbers[HEADER_MAIN_CLOCK]!;
    // The clocks advance with evictions. While both are 0, there is no recorded eviction that could explain the miss.
    const weight = smallClock + mainClock === 0 ? 0 : this.#missSample.nextWeight();
    if (weight > 0 && this.#misses.length < SAMPLE_SLOTS * FIELDS_PER_MISS)
      this.#misses.push(hash, weight, smallClock, mainClock);
  }

  /** Runs reads that do not count as accesses for eviction. Their misses still count. Calls must not be nested. */
  inspect<Result>(read: () => Result): Result {
    this.#isInspecting = true;
    try {
      return read();
    } finally {
      this.#isInspecting = false;
    }
  }

  /** Runs several reads as one atomic read. Returns undefined if they did not all see the same state of the store. */
  together<Result>(read: () => Result): { readonly result: Result } | undefined {
    const header = this.#headerWords;
    // Check the header like a shard, to detect multi-entry operations and a replaced index.
    const versions = [HEADER_SEQUENCE, HEADER_INDEX].map((at): ShardVersion => [header, at, Atomics.load(header, at)]);
    this.#readVersions = versions;
    try {
      const result = read();
      return versions.every(([words, at, sequence]) => Atomics.load(words, at) === sequence) ? { result } : undefined;
    } finally {
      this.#readVersions = undefined;
    }
  }

  /** Returns the hashes of the keys that were read since the last call, for `Store.noteReads`. */
  takeReads(): Uint32Array | undefined {
    if (!this.#hasReads) return undefined;
    this.#hasReads = false;
    const reads = this.#reads.filter((hash) => hash !== 0);
    this.#reads.fill(0);
    return reads;
  }

  /** Returns a sample of the misses since the last call, for `Store.noteMisses`. */
  takeMisses(): SharedMisses | undefined {
    this.#missSample.restart();
    return this.#misses.length === 0 ? undefined : Float64Array.from(this.#misses.splice(0));
  }

  /** Handles messages about new and unused memory. Call it periodically. */
  update(): void {
    for (let message = this.#receive(); message; message = this.#receive())
      switch (message.type) {
        case 'index':
          for (const { length } of this.#segments.values()) this.#droppedBytes += length;
          this.#indexNumber = message.number;
          this.#seed = message.seed;
          this.#hash = seededHash(message.seed);
          this.#directory = new Uint32Array(message.directory);
          this.#slabs = message.slabs.map(slabOf);
          this.#segments = new Map(message.segments.map(([id, buffer]) => [id, bytesIn(buffer)]));
          break;
        case 'slab':
          this.#slabs.push(slabOf(message.buffer));
          break;
        case 'segment':
          this.#segments.set(message.id, bytesIn(message.buffer));
          break;
        case 'dropped':
          this.#droppedBytes += this.#segments.get(message.id)?.length ?? 0;
          this.#segments.delete(message.id);
          break;
      }
  }

  /**
   * Makes one read attempt. Returns `changed` if a write interfered. An odd sequence number marks a write in progress.
   */
  #tryRead(key: Uint8Array, hash: number): SharedRead | 'changed' {
    const operationSequence = Atomics.load(this.#headerWords, HEADER_SEQUENCE);
    if ((operationSequence & 1) === 1) return 'changed';
    if (!this.#syncIndex()) return 'ask';
    const directory = this.#directory;
    const position = directoryIndex(hash);
    const shard = Atomics.load(directory, position);
    const slab = Math.floor(shard / SHARDS_PER_SLAB);
    if (slab >= this.#slabs.length) this.update();
    const words = this.#slabs[slab];
    if (!words) return 'ask';
    const base = (shard % SHARDS_PER_SLAB) * SHARD_WORDS;
    const sequence = Atomics.load(words, base + Head.sequence);
    if ((sequence & 1) === 1) return 'changed';
    const read = this.#search(words, base, key, hash);
    // A memory fence. An atomic load only orders the operations after it, so this store is needed to order the reads
    // before it.
    Atomics.store(this.#fence, 0, 0);
    const isUnchanged =
      Atomics.load(words, base + Head.sequence) === sequence &&
      Atomics.load(directory, position) === shard &&
      Atomics.load(this.#headerWords, HEADER_SEQUENCE) === operationSequence &&
      // The index may have been replaced during the search.
      this.#directory === directory;
    if (!isUnchanged) return 'changed';
    this.#readVersions?.push([words, base + Head.sequence, sequence]);
    return read;
  }

  /**
   * Processes pending messages if the writer has replaced its index. Returns whether this reader now has that index.
   */
  #syncIndex(): boolean {
    const publishedNumber = Atomics.load(this.#headerWords, HEADER_INDEX);
    if (publishedNumber !== this.#indexNumber) this.update();
    return publishedNumber === this.#indexNumber;
  }

  /** Looks up a key in one shard. The result is valid only if the shard did not change during the search. */
  #search(words: Int32Array, base: number, key: Uint8Array, hash: number): SharedRead {
    const first = base + HEAD_WORDS;
    let slot = homeSlotOf(hash);
    for (let probes = 0; probes < SLOTS; probes++, slot = (slot + 1) & (SLOTS - 1)) {
      const at = first + slot * SLOT_WORDS;
      const segment = words[at + Slot.segment]!;
      if (segment === EMPTY) break;
      if (words[at + Slot.hash] !== (hash | 0)) continue;
      // Only the writer can read a record in unshared memory, or a revision or expiry time that does not fit a slot.
      if (segment === PRIVATE || words[at + Slot.high] === NUMBERS_TOO_LARGE) return 'ask';
      if (!this.#segments.has(segment)) this.update();
      const bytes = this.#segments.get(segment);
      if (!bytes) return 'ask';
      const record = this.#record;
      record.read(bytes, words[at + Slot.offset]!);
      if (record.keyBytes !== key.length || !equalAt(bytes, record.keyAt, key)) continue;
      return this.#copyFoundValue(bytes, words, at);
    }
    // If the shard has overflowed, the key may exist without having a slot.
    return words[base + Head.omitted] === 0 ? undefined : 'ask';
  }

  /** Copies the value that `#search` has decoded into `#record`. `at` is the position of its slot in `words`. */
  #copyFoundValue(bytes: Uint8Array, words: Int32Array, at: number): SharedRead {
    const { valueAt, valueBytes, end, flags } = this.#record;
    // A concurrent write can produce a length that is out of bounds.
    if (end > bytes.length || hasTrees(flags) || hasFieldExpiry(flags)) return 'ask';
    // This word holds the upper 16 bits of both the revision and the expiry time.
    const high = words[at + Slot.high]!;
    const expiresAtMs = (high & 0xffff) * 2 ** 32 + (words[at + Slot.expiry]! >>> 0);
    if (hasExpired(expiresAtMs, this.nowMs)) return undefined;
    const found = this.#found;
    found.bytes = valueBytes <= SCRATCH_BYTES ? this.#scratch : new Uint8Array(valueBytes);
    copyBytes(bytes, valueAt, found.bytes, 0, valueBytes);
    found.length = valueBytes;
    found.flags = flags;
    found.expiresAtMs = expiresAtMs;
    found.revision = (high >>> 16) * 2 ** 32 + (words[at + Slot.revision]! >>> 0);
    return found;
  }
}

/** Returns a fixed-length view, which is faster than a view that tracks a growable buffer's length. */
function bytesIn(buffer: SharedArrayBuffer): Uint8Array {
  return new Uint8Array(buffer, 0, buffer.byteLength);
}
