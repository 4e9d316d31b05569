// A closing node stays until another node has its data.
//
// Example: a has no `peers`, so after a restart it is ready and empty. Now b closes. Its transport finds a, which
// fetches what it lacks as after a partition. b leaves when the positions of a have reached its own.

import type { PeerReport, ReplicatorContext } from './context.js';
import { covers } from './positions.js';
import { askAllPositions } from './send.js';

export function beginHandover(context: ReplicatorContext): void {
  const living = Array.from(context.positions.all(), ({ origin, seen, dot }) => ({ origin, seen, dot, reach: 0 }));
  context.handover = living;
  // A peer may have crashed since its last report.
  for (const [peer, { status }] of context.peerReports)
    if (status?.isClosing !== true) context.peerReports.delete(peer);
  askAllPositions(context);
}

/** Whether a peer that stays has all data, or else each peer has taken what fits it. */
export function isHandedOver(context: ReplicatorContext): boolean {
  if (context.store.entries.size === 0) return true;
  // A node that was away for long gives nothing before it has taken a state.
  const hasTaken = (report: PeerReport | undefined): boolean =>
    !context.isStale && report?.isSource === true && covers(report.entries, context.handover ?? []);
  const staying = context.peers
    .map((peer) => context.peerReports.get(peer))
    .filter((report) => report?.status?.isClosing !== true);
  if (staying.some((report) => hasTaken(report) && report?.status?.isPartial === false)) return true;
  return !context.isSearching && staying.every(hasTaken);
}
