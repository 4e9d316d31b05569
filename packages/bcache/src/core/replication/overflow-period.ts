import type { ReplicatorContext } from './context.js';

/**
 * Drops the overflow table of hashed tombstones once it is no longer needed. It is always kept during a state transfer.
 * A new or isolated node may also receive old updates from a peer that it has not met yet, so it keeps the table until
 * it has had peers for `deletionDelayMs`, or until the table is full.
 */
export function tickOverflow(context: ReplicatorContext): void {
  const { hashedTombstones } = context.store.deletions;
  const isReceiving = context.receiver !== undefined || context.topUp !== undefined || context.isStale;
  if (isReceiving || context.peers.length === 0 || context.unsettledAtMs < 0)
    context.unsettledAtMs = context.monotonicMs;
  if (isReceiving) return;
  if (hashedTombstones.isOverflowFull || context.monotonicMs - context.unsettledAtMs > context.deletionDelayMs)
    hashedTombstones.dropOverflow();
}
