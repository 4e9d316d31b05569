import { type NodeId, Role } from '../core/message.ts';
import type { Status } from '../core/ready.ts';
import type { IndexRange } from '../log/storage.ts';

/**
 * Returns the index after which members still need entries, or undefined if there is none. For an active member, this
 * is its current position, or the index of the snapshot that it is receiving. A follower considers only the snapshots
 * that it is sending.
 *
 * An inactive member may merely be paused, so the entries after `trailingFrom` are kept for it. Nothing is kept if it
 * needs a snapshot anyway: because it has lost its log, or because it is silent and its next entry is below
 * `firstIndex`.
 */
export function compactionFloor(
  { id, role, peers }: Status,
  lowestSending: number | undefined,
  trailingFrom: number,
  firstIndex: number,
  hasLostLog: (id: NodeId) => boolean,
): number | undefined {
  if (role !== Role.leader) return lowestSending;
  let floor = lowestSending;
  for (const peer of peers) {
    if (peer.id === id || (!peer.mayBeActive && hasLostLog(peer.id))) continue;
    const needsSnapshot = peer.matchIndex + 1 < firstIndex;
    if (peer.isSilent && !peer.mayBeActive && needsSnapshot) continue;
    const receivedIndex = peer.state === 'snapshot' ? peer.pendingSnapshot : peer.matchIndex;
    const index = peer.mayBeActive ? receivedIndex : Math.max(receivedIndex, trailingFrom);
    if (floor === undefined || index < floor) floor = index;
  }
  return floor;
}

/**
 * Returns the entries whose buffers can be reused, because all members have acknowledged them. Only the leader knows
 * this (docs/design/store.md#lent-buffers).
 *
 * A message in flight may still refer to their data, but its receiver ignores entries that it already has. The range
 * starts after `changedIndex`, the last index at the latest membership change, because a removed member may be missing
 * earlier entries.
 */
export function unusedEntries({ role, peers }: Status, changedIndex: number): IndexRange | undefined {
  if (role !== Role.leader) return undefined;
  return { first: changedIndex + 1, last: Math.min(...peers.map(({ matchIndex }) => matchIndex)) };
}
