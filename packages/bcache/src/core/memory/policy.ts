// The interface of an eviction policy. Example: a reads k often and b never does. The policy of b may evict k while
// that of a keeps it. The next read of k on b is a miss, or comes from the second tier.

/** Decides which entry is evicted when the cache is full. It sees slots, not values. */
export interface Policy {
  /** A new key came into `slot`. */
  inserted(slot: number): void;
  /** The entry was read, or written again. */
  touched(slot: number): void;
  /** The entry leaves, for whatever reason. */
  removed(slot: number): void;
  /**
   * The entry to evict next, until `removed` is called. `written` was just written and stays: there is at least one
   * other.
   */
  victim(written: number): number;
}
