// A closing node waits until another node has its data.
//
// Example: a has no `peers` option, so it is ready but empty after a restart. When b closes, its transport finds a,
// which fetches the missing data as it would after a partition. b leaves once a's positions have caught up.

import type { PeerReport, ReplicatorContext } from './context.ts';
import { StateReach } from './message.ts';
import { coversPositions } from './positions.ts';
import { requestAllPositions } from './send.ts';

/** Records the positions (updates seen from each node) that a peer must reach, and asks all peers for theirs. */
export function beginFinalSync(context: ReplicatorContext): void {
  const livePositions = Array.from(context.positions.all(), ({ origin, seen, dot }) => ({
    origin,
    seen,
    dot,
    reach: StateReach.live,
  }));
  context.finalSync = livePositions;
  // Require new reports, because a peer may have crashed since its last one.
  for (const [peer, { status }] of context.peerReports)
    if (status?.isClosing !== true) context.peerReports.delete(peer);
  requestAllPositions(context);
}

/**
 * Whether this node can leave: one remaining peer has all of its data, or every remaining peer has as much as it can
 * hold.
 */
export function isFinalSyncDone(context: ReplicatorContext): boolean {
  if (context.store.entries.size === 0) return true;
  // A stale (long-disconnected) node sends no updates until it has received a full state, so no peer can catch up with
  // it. A source is a peer that is ready and has data.
  const hasCaughtUp = (report: PeerReport | undefined): boolean =>
    !context.isStale && report?.isSource === true && coversPositions(report.entries, context.finalSync ?? []);
  const remainingPeerReports = context.peers
    .map((peer) => context.peerReports.get(peer))
    .filter((report) => report?.status?.isClosing !== true);
  // A peer is partial if it has evicted values, in which case it does not have all the data.
  if (remainingPeerReports.some((report) => hasCaughtUp(report) && report?.status?.isPartial === false)) return true;
  return !context.isSearching && remainingPeerReports.every(hasCaughtUp);
}
