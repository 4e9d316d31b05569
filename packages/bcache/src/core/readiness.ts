// A new node is ready when it has the data of a ready peer, or knows that all peers are new.
//
// Example: b and c start together, while a has the data. c answers b first, but says that it is not ready. So b waits
// for the answer of a, and takes its state.

import { Readiness } from './message.js';
import { awaitsRefill } from './refill.js';
import { askAllPositions, requestState } from './send.js';
import type { ReplicatorState } from './state.js';

/** Takes the next step of a node that is not ready. Call it when the peers, their reports or the search have changed. */
export function advanceReadiness(state: ReplicatorState): void {
  const { peers, peerReports } = state;
  if (state.isReady) announce(state);
  if (state.isReady || peers.length === 0) return;
  const hadNoSource = state.hasNoSource;
  state.hasNoSource = !state.isSearching && peers.every((peer) => peerReports.get(peer)?.isSource === false);
  if (!state.hasNoSource) return;
  if (!hadNoSource) askAllPositions(state);
  // A waiting peer may know a node that this one has not met yet.
  if (peers.some((peer) => peerReports.get(peer)!.readiness === Readiness.waiting)) return;
  // New nodes can have writes of their own, or a part of the state of a node that is gone.
  const writer = peers.find((peer) => peerReports.get(peer)!.hasData);
  if (writer === undefined) becomeReady(state);
  else requestState(state, writer);
}

/** This node has what its peers have. */
export function becomeReady(state: ReplicatorState): void {
  state.isReady = true;
  announce(state);
}

function announce(state: ReplicatorState): void {
  if (state.isAnnounced || state.receiver?.isRefill === true || awaitsRefill(state)) return;
  state.isAnnounced = true;
  state.emit({ type: 'ready' });
}
