// Records for the same key can arrive in any order. Their versions determine the winner, so that all nodes converge.
//
// Example: a and b write k in the same millisecond, and each receives the other's value. The stamps are equal, so both
// compare the hashes of the node names, and both keep the same value.

/** The fields that order two records for the same key. */
export interface Version {
  /**
   * The cluster time of the write. For a value that `getOrSet` has loaded (filled), the time at which loading started.
   */
  readonly stamp: number;
  /** The node that wrote it, and which run of that node: `node/incarnation`. */
  readonly origin: string;
  /**
   * The cluster time at which the record was issued. It equals `stamp` for a `set` or `delete`. It is later for a
   * filled value, and for a renewal, which is the same write with a new TTL.
   */
  readonly dot: number;
}

/** The version of something that was deleted. It is kept for `deletionDelayMs`, so that older writes are rejected. */
export interface Tombstone extends Version {
  /** Monotonic time when this node learned of the deletion. */
  readonly atMs: number;
  /** Numbers the deletions in the order in which this node learned of them. Several can have the same `atMs`. */
  readonly sequence: number;
  /** Whether the deletion only withdraws a fill (`withdraw.ts`), and does not mean that the source data has changed. */
  readonly isWithdrawal: boolean;
}

/**
 * Decides which of two records wins: a positive result means a, a negative one b. The result is 0 only for the same
 * record.
 *
 * 1. The higher stamp wins. A node that has seen a record issues higher stamps from then on (`cluster-time.ts`), so
 *    only concurrent writes can have equal stamps.
 * 2. Then the origin decides, by its hash and then by its name. The choice is arbitrary, and the same on every node.
 * 3. Two records of one origin can have equal stamps, for example a filled value and its renewal. The later one wins.
 */
export function compareVersions(a: Version, b: Version): number {
  if (a.stamp !== b.stamp) return a.stamp - b.stamp;
  if (a.origin !== b.origin) return rankOf(a.origin) - rankOf(b.origin) || (a.origin < b.origin ? -1 : 1);
  return a.dot - b.dot;
}

/** Consecutive records usually have the same origin. */
let lastRanked = { origin: '', rank: 0x811c9dc5 };

/** A 32-bit hash of an origin, used where its name takes too much space (FNV-1a). */
export function rankOf(origin: string): number {
  if (origin === lastRanked.origin) return lastRanked.rank;
  let hash = 0x811c9dc5;
  for (let i = 0; i < origin.length; i++) hash = Math.imul(hash ^ origin.charCodeAt(i), 0x01000193);
  lastRanked = { origin, rank: hash >>> 0 };
  return lastRanked.rank;
}
