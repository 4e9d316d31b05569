// A node must not forget any hashed tombstone while it is receiving old records.
//
// Example: b joins and receives sessions from yesterday, while other keys expire on b and overflow its tombstone table.
// If b dropped those tombstones, it could no longer tell whether one belonged to a session, and would have to reject
// the session.
//
// A hashed tombstone is the hash of a key that is gone, with the stamp (cluster time) of its last write; see
// `hashed-tombstones.ts`.

/** 20 MiB, for 786,432 tombstones. */
const maxBuckets = 2 ** 20;
const initialBuckets = 16;
const maxLoad = 0.75;

/**
 * Holds the hashed tombstones that do not fit in the main table, keeping the highest version per hash. Uses open
 * addressing with linear probing, 20 bytes per bucket, and a maximum load factor of 0.75.
 */
export class Overflow {
  /** Bucket p has its hash at 2p and its stamp at 2p + 1. Stamp 0 marks a free bucket. */
  #buckets = new Float64Array(2 * initialBuckets);
  /** The rank of bucket p, which orders equal stamps. */
  #ranks = new Uint32Array(initialBuckets);
  #size = 0;

  get isFull(): boolean {
    return this.#size >= maxBuckets * maxLoad;
  }

  /** Records a tombstone. Returns false if the table is full. */
  add(hash: number, stamp: number, rank: number): boolean {
    if (this.isFull) return false;
    if (this.#size >= (this.#buckets.length / 2) * maxLoad) this.#grow();
    const at = this.#find(hash);
    const storedStamp = this.#buckets[at + 1]!;
    if (storedStamp === 0) this.#size++;
    if (this.#isLaterAt(at, stamp, rank)) return true;
    this.#buckets[at] = hash;
    this.#buckets[at + 1] = stamp;
    this.#ranks[at / 2] = rank;
    return true;
  }

  /** Whether a later version is recorded for a hash. */
  hasLater(hash: number, stamp: number, rank: number): boolean {
    return this.#isLaterAt(this.#find(hash), stamp, rank);
  }

  #isLaterAt(at: number, stamp: number, rank: number): boolean {
    const storedStamp = this.#buckets[at + 1]!;
    return storedStamp > stamp || (storedStamp === stamp && this.#ranks[at / 2]! > rank);
  }

  forEach(visit: (hash: number, stamp: number) => void): void {
    visitAll(this.#buckets, visit);
  }

  /** Returns the offset in `#buckets` of the bucket that contains the hash, or of the free bucket where it belongs. */
  #find(hash: number): number {
    const buckets = this.#buckets;
    const mask = buckets.length - 1;
    let at = ((hash >>> 0) << 1) & mask;
    while (buckets[at + 1] !== 0 && buckets[at] !== hash) at = (at + 2) & mask;
    return at;
  }

  #grow(): void {
    const old = this.#buckets;
    const oldRanks = this.#ranks;
    this.#buckets = new Float64Array(old.length * 2);
    this.#ranks = new Uint32Array(old.length);
    this.#size = 0;
    visitAll(old, (hash, stamp, bucket) => this.add(hash, stamp, oldRanks[bucket]!));
  }
}

function visitAll(buckets: Float64Array, visit: (hash: number, stamp: number, bucket: number) => void): void {
  for (let at = 0; at < buckets.length; at += 2)
    if (buckets[at + 1] !== 0) visit(buckets[at]!, buckets[at + 1]!, at / 2);
}
