import { scramble } from '../hashing/hash.ts';
import { Queue } from '../records/entries.ts';
import { MISS_STRIDE } from './miss-sample.ts';

/** The largest share of the memory that the small queue can have. */
const MAX_SMALL_SHARE = 0.95;
/**
 * The approximate maximum number of evictions recorded per turnover, in which `maxBytes` of data is evicted. A store
 * with more entries records a sample.
 */
const MAX_RECORDS = 65_536;
const SLOTS_PER_ENTRY = 1.5;
const MIN_BUCKETS = 64;
/** Eight slots of two words, which is the size of a cache line. */
const BUCKET_WORDS = 16;
/** Sampling may scale one miss up to this share of the memory. Otherwise one large entry could move the whole queue. */
const MAX_SAMPLED_SHARE = 0.02;
/** The approximate number of recent misses that `imbalance` and `meanMissBytes` average. */
const MISS_WINDOW = 8;

/** A queue's clock advances by this many ticks for every `maxBytes` that the queue evicts. */
const TICKS_PER_TURNOVER = 1024;
/** The bit fields of a record. `EvictionHistory` describes the layout. */
const TIME_SHIFT = 11;
const IS_WEIGHTED = 0x400;
const IS_COUNTED = 0x200;
const IS_SMALL = 0x100;
const SIZE_CLASS = 0xff;

interface HistoryHost {
  readonly maxBytes: number;
  readonly entries: { readonly count: number };
  readonly eviction: { readonly smallBytes: number };
}

/**
 * Measures which eviction queue needs more memory: the small queue, which holds new entries, or the main queue. It
 * remembers the keys that both have recently evicted, like the lists B1 and B2 of ARC (Megiddo and Modha, FAST 2003). A
 * miss counts for the queue that evicted the key, if giving that queue the other queue's memory would have kept the
 * key.
 *
 * Unlike `Ghosts`, the history is not replicated, so it may be approximate. It also keeps a key that is written again,
 * because other threads report a miss only after the application has refilled the key.
 *
 * It is a hash table of at most 768 KiB. A full bucket replaces its least useful slot.
 *
 *     slot    hash of the key:32 | record:32, or 0 if the slot is empty
 *     record  time on the clock of its queue:21 | was counted as `MISS_STRIDE` misses:1 | is counted:1
 *             | is from the small queue:1 | size class:8
 */
export class EvictionHistory {
  /** Each queue's clock, in ticks. It measures evicted bytes rather than time (see `TICKS_PER_TURNOVER`). */
  smallClock = 0;
  mainClock = 0;
  /** The bytes missed because of small queue evictions, minus the bytes missed because of main queue evictions. */
  missedBytes = 0;
  /**
   * The same balance for writes that recreated an evicted key. Every replica sees these, so only one may report them.
   */
  recreatedBytes = 0;
  /**
   * Which queue caused the recent misses: a moving average from -1 (only the main queue) to 1 (only the small queue).
   */
  imbalance = 0;
  /** The size of the entries that were recently missed: a moving average, or 0 before the first miss. */
  meanMissBytes = 0;
  /** The sign of the last adjustment that this replica suggested, or 0 before the first. */
  suggestedSign = 0;
  readonly #host: HistoryHost;
  #words = new Int32Array();
  #buckets = 0;
  /** The memory limit at the last eviction, which determined the sampling rate. It may have been raised since. */
  #sampledMaxBytes = 0;

  constructor(host: HistoryHost) {
    this.#host = host;
  }

  get allocatedBytes(): number {
    return this.#words.byteLength;
  }

  get isEmpty(): boolean {
    return this.#buckets === 0;
  }

  /**
   * Advances the queue's clock for an eviction, and records the key if it is in the sample. Call `forget` for the key
   * first.
   */
  add(hash: number, bytes: number, queue: Queue): void {
    const { maxBytes } = this.#host;
    this.#sampledMaxBytes = maxBytes;
    const isSmall = queue === Queue.small;
    // One entry advances the clock by at most one turnover.
    const ticks = (TICKS_PER_TURNOVER * bytes) / Math.max(bytes, maxBytes);
    if (isSmall) this.smallClock += ticks;
    else this.mainClock += ticks;
    // Sample with a probability proportional to size, so that all large entries are included.
    if ((scramble(hash) >>> 0) * maxBytes > 2 ** 32 * MAX_RECORDS * bytes) return;
    this.#growIfNeeded();
    const timeAndQueue = isSmall ? (this.smallClock << TIME_SHIFT) | IS_SMALL : this.mainClock << TIME_SHIFT;
    this.#put(hash, timeAndQueue | sizeClassOf(bytes));
  }

  /** Forgets any earlier eviction of a removed entry's key, because it is not the cause of later misses. */
  forget(hash: number): void {
    const at = this.#find(hash);
    if (at >= 0) this.#words[at + 1] = 0;
  }

  /**
   * Records a sampled miss that represents `weight` misses, given the clock values when it occurred. Each eviction
   * changes `missedBytes` at most once. Returns the estimated number of misses on evicted keys.
   */
  noteMiss(hash: number, weight: number, smallClock: number, mainClock: number): number {
    const at = this.#find(hash);
    if (at < 0) return 0;
    const record = this.#words[at + 1]!;
    const isSmall = (record & IS_SMALL) !== 0;
    const age = ageOf(record, isSmall ? smallClock : mainClock);
    // This eviction happened after the miss, so it cannot be the cause.
    if (age < 0) return 0;
    if ((record & IS_COUNTED) === 0 && age <= this.#maxAge(isSmall)) {
      this.#words[at + 1] = record | IS_COUNTED | (weight > 1 ? IS_WEIGHTED : 0);
      this.missedBytes += this.#signedBytes(record, weight);
      this.#updateAverages(record);
    }
    return weight * this.#evictionsPerRecord(record);
  }

  /**
   * Notes a write that creates a key. If the key was recently evicted, the write counts as its one miss in the whole
   * cluster. A replica that has already counted a read of the key therefore undoes that count.
   */
  noteCreation(hash: number): void {
    const at = this.#find(hash);
    if (at < 0) return;
    const record = this.#words[at + 1]!;
    const isSmall = (record & IS_SMALL) !== 0;
    if (ageOf(record, isSmall ? this.smallClock : this.mainClock) > this.#maxAge(isSmall)) return;
    if ((record & IS_COUNTED) === 0) this.#updateAverages(record);
    else this.missedBytes -= this.#signedBytes(record, (record & IS_WEIGHTED) === 0 ? 1 : MISS_STRIDE);
    this.#words[at + 1] = (record | IS_COUNTED) & ~IS_WEIGHTED;
    this.recreatedBytes += this.#signedBytes(record, 1);
  }

  /**
   * Notes an adjustment of the small queue from the log. If it opposes this replica's last suggestion, another replica
   * sees misses of the other queue. Without counting those, a replica that sees only one queue's misses would take the
   * largest step, and outweigh the others.
   */
  noteAdjustment(bytes: number): void {
    if (bytes * this.suggestedSign < 0) this.#updateImbalance(/* isSmall */ bytes > 0);
  }

  #updateAverages(missedRecord: number): void {
    const bytes = bytesOf(missedRecord & SIZE_CLASS);
    this.meanMissBytes += (bytes - this.meanMissBytes) / (this.meanMissBytes === 0 ? 1 : MISS_WINDOW);
    this.#updateImbalance(/* isSmall */ (missedRecord & IS_SMALL) !== 0);
  }

  #updateImbalance(isSmall: boolean): void {
    this.imbalance += ((isSmall ? 1 : -1) - this.imbalance) / MISS_WINDOW;
  }

  /** How many evictions a sampled record represents. */
  #evictionsPerRecord(record: number): number {
    return Math.max(1, this.#sampledMaxBytes / MAX_RECORDS / bytesOf(record & SIZE_CLASS));
  }

  /**
   * The bytes that `weight` misses of a record represent: positive for the small queue, negative for the main queue.
   */
  #signedBytes(record: number, weight: number): number {
    const bytes = bytesOf(record & SIZE_CLASS);
    const scaled = Math.min(
      weight * this.#evictionsPerRecord(record) * bytes,
      MAX_SAMPLED_SHARE * this.#sampledMaxBytes,
    );
    return ((record & IS_SMALL) === 0 ? -1 : 1) * Math.round(Math.max(bytes, scaled));
  }

  /** Returns how many ticks longer a queue would keep its entries if it also had the other queue's memory. */
  #maxAge(isSmall: boolean): number {
    const smallShare = this.#host.eviction.smallBytes / Math.max(1, this.#host.maxBytes);
    return TICKS_PER_TURNOVER * (isSmall ? MAX_SMALL_SHARE - smallShare : smallShare);
  }

  /** Scales the upper 17 bits of a hash to a bucket, and returns that bucket's position in `#words`. */
  #bucketOf(hash: number): number {
    return (((hash >>> 15) * this.#buckets) >>> 17) * BUCKET_WORDS;
  }

  /** Returns the position of the slot, or -1. */
  #find(hash: number): number {
    if (this.isEmpty) return -1;
    const words = this.#words;
    const first = this.#bucketOf(hash);
    for (let at = first; at < first + BUCKET_WORDS; at += 2)
      if (words[at] === (hash | 0) && words[at + 1] !== 0) return at;
    return -1;
  }

  /**
   * Stores a record in an empty slot of its bucket, or else replaces the record that is furthest past its maximum age.
   * A record whose miss has been counted ranks as if it had just reached that age.
   */
  #put(hash: number, record: number): void {
    const words = this.#words;
    const first = this.#bucketOf(hash);
    const oldestSmall = (this.smallClock - this.#maxAge(/* isSmall */ true)) | 0;
    const oldestMain = (this.mainClock - this.#maxAge(/* isSmall */ false)) | 0;
    let victimSlot = first;
    // Lower than any age, because ages have 21 bits.
    let mostOverdue = -(2 ** 30);
    for (let at = first; at < first + BUCKET_WORDS; at += 2) {
      const occupant = words[at + 1]!;
      if (occupant === 0) {
        victimSlot = at;
        break;
      }
      const overdue =
        (occupant & IS_COUNTED) !== 0 ? 0 : ageOf(occupant, (occupant & IS_SMALL) !== 0 ? oldestSmall : oldestMain);
      if (overdue <= mostOverdue) continue;
      mostOverdue = overdue;
      victimSlot = at;
    }
    words[victimSlot] = hash;
    words[victimSlot + 1] = record;
  }

  /** Enlarges the table if the number of entries has grown by a quarter. */
  #growIfNeeded(): void {
    const slots = SLOTS_PER_ENTRY * Math.min(this.#host.entries.count, MAX_RECORDS);
    const buckets = Math.max(MIN_BUCKETS, Math.floor((2 * slots) / BUCKET_WORDS));
    if (buckets < 1.25 * this.#buckets) return;
    const oldWords = this.#words;
    this.#words = new Int32Array(buckets * BUCKET_WORDS);
    this.#buckets = buckets;
    for (let at = 0; at < oldWords.length; at += 2)
      if (oldWords[at + 1] !== 0) this.#put(oldWords[at]!, oldWords[at + 1]!);
  }
}

/** Returns a record's age in ticks at `clock`. Timestamps wrap around, so the shifts sign-extend the difference. */
function ageOf(record: number, clock: number): number {
  return (((clock | 0) - (record >> TIME_SHIFT)) << TIME_SHIFT) >> TIME_SHIFT;
}

/** Encodes a size in one byte, like a float: a 5-bit exponent, and the three bits after the highest set bit. */
function sizeClassOf(bytes: number): number {
  if (bytes >= 2 ** 32) return SIZE_CLASS;
  const shift = 28 - Math.clz32(bytes);
  return (shift << 3) | ((bytes >>> shift) & 7);
}

/** Decodes the result of `sizeClassOf`. */
function bytesOf(sizeClass: number): number {
  return (8 | (sizeClass & 7)) * 2 ** (sizeClass >>> 3);
}
