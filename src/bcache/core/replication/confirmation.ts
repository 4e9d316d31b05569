// Tells whether a peer has applied the changes that this node has made so far.
//
// Example: a deletes k with its update 7. Once b reports that it has seen 7 updates from a, no read on b returns the
// deleted value.

import type { ReplicatorContext } from './context.ts';

/** For each origin (one run of a node), the dot (issue time) of an update. */
export type KnownUpdates = ReadonlyMap<string, number>;

/**
 * Returns the latest updates that this node knows from itself and its peers. Those of the peers count too, because the
 * result of an `update` call is issued by the key's coordinator.
 */
export function knownUpdates({ own, positions, peerOrigins }: ReplicatorContext): KnownUpdates {
  const updates = new Map([[own.origin, own.dot]]);
  const aheadDots = positions.ahead();
  for (const origin of peerOrigins.values())
    updates.set(origin, Math.max(positions.dot(origin), aheadDots.get(origin) ?? 0));
  return updates;
}

/**
 * Adds the updates that the peers have reported. A peer that has applied a deletion may have withdrawn a fill in
 * response, or lost it to a write that other nodes have not received yet.
 */
export function reportedUpdates(context: ReplicatorContext): KnownUpdates {
  const updates = new Map(knownUpdates(context));
  for (const { entries } of context.peerReports.values())
    for (const { origin, seen, dot } of entries)
      if (seen > 0 && dot > (updates.get(origin) ?? Number.POSITIVE_INFINITY)) updates.set(origin, dot);
  return updates;
}

/** Whether this node has received these updates. */
export function hasReceived({ positions }: ReplicatorContext, updates: KnownUpdates): boolean {
  return [...updates].every(([origin, dot]) => positions.hasSeen(origin, dot));
}

/** Whether a peer's latest report covers these updates. */
export function hasApplied({ peerReports }: ReplicatorContext, peer: string, updates: KnownUpdates): boolean {
  const entries = peerReports.get(peer)?.entries ?? [];
  for (const [origin, dot] of updates)
    if ((entries.findLast((entry) => entry.origin === origin)?.dot ?? 0) < dot) return false;
  return true;
}
