import type { ReplicatorContext } from './context.js';

/**
 * Decides whether this node keeps the hashed tombstones that overflow their table. It does while it takes a state. A new
 * or isolated node can also get old updates from a peer that it has not met yet. It keeps them until it has had peers
 * for `deletionDelayMs`, or until there are too many.
 */
export function tickOverflow(context: ReplicatorContext): void {
  const { hashedTombstones } = context.store.deletions;
  const isTaking = context.receiver !== undefined || context.topUp !== undefined || context.isStale;
  if (isTaking || context.peers.length === 0 || context.unsettledAtMs < 0) context.unsettledAtMs = context.monotonicMs;
  if (isTaking) return;
  if (hashedTombstones.isOverflowFull || context.monotonicMs - context.unsettledAtMs > context.deletionDelayMs)
    hashedTombstones.dropOverflow();
}
