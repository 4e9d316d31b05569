// A closing node stays until another node has its data.
//
// Example: a has no `peers`, so after a restart it is ready and empty. Now b closes. Its transport finds a, which
// fetches what it lacks as after a partition. b leaves when the positions of a have reached its own.

import { covers } from './positions.js';
import { askAllPositions } from './send.js';
import type { PeerReport, ReplicatorState } from './state.js';

export function beginHandover(state: ReplicatorState): void {
  const living = Array.from(state.positions.all(), ({ origin, seen, dot }) => ({ origin, seen, dot, reach: 0 }));
  state.handover = living;
  // A peer may have crashed since its last report.
  for (const [peer, { status }] of state.peerReports) if (status?.isClosing !== true) state.peerReports.delete(peer);
  askAllPositions(state);
}

/** Whether a peer that stays has all data, or else each peer has taken what fits it. */
export function isHandedOver(state: ReplicatorState): boolean {
  if (state.store.entries.size === 0) return true;
  // A node that was away for long gives nothing before it has taken a state.
  const hasTaken = (report: PeerReport | undefined): boolean =>
    !state.isStale && report?.isSource === true && covers(report.entries, state.handover ?? []);
  const staying = state.peers
    .map((peer) => state.peerReports.get(peer))
    .filter((report) => report?.status?.isClosing !== true);
  if (staying.some((report) => hasTaken(report) && report?.status?.isPartial === false)) return true;
  return !state.isSearching && staying.every(hasTaken);
}
