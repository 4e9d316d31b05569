// The interface of an eviction policy. Example: a reads k often and b never does. The policy of b may evict k while a's
// policy keeps it. The next read of k on b is a miss, or comes from the second tier.

/** Decides which entry is evicted when the cache is full. It sees slots, not values. */
export interface Policy {
  /** Set if the policy ranks keys by their number of uses, and `inserted` counts as one. */
  readonly countsUses?: boolean;
  /** Called when a new key is stored in `slot`. */
  inserted(slot: number): void;
  /** Called when the entry is read or overwritten. */
  touched(slot: number): void;
  /** Called when the entry is removed for any reason. */
  removed(slot: number): void;
  /**
   * Returns the entry to evict next, which stays tracked until `removed` is called. Must not return `writtenSlot`, the
   * entry that was just written. At least one other entry exists.
   */
  victim(writtenSlot: number): number;
}
