// A new node is ready when it has the data of a ready peer, or knows that all peers are new.
//
// Example: b and c start together, while a has the data. c replies to b first, but reports that it is not ready. b
// therefore waits for a's reply, and copies a's state.

import type { ReplicatorContext } from './context.ts';
import { Readiness } from './message.ts';
import { requestAllPositions, requestState } from './send.ts';
import { isAwaitingTopUp } from './top-up.ts';

/** Moves a starting node towards readiness. Call it whenever the peers, their reports or the search status change. */
export function advanceReadiness(context: ReplicatorContext): void {
  const { peers, peerReports } = context;
  if (context.isReady) emitReadyIfComplete(context);
  if (context.isReady || peers.length === 0) return;
  const hadNoSource = context.hasNoSource;
  // A source is a peer that is both ready and has data.
  context.hasNoSource = !context.isSearching && peers.every((peer) => peerReports.get(peer)?.isSource === false);
  if (!context.hasNoSource) return;
  // The request also tells all peers that this node's readiness is now `withoutSource`.
  if (!hadNoSource) requestAllPositions(context);
  // A waiting peer may know a node that this one has not met yet.
  if (peers.some((peer) => peerReports.get(peer)!.readiness === Readiness.waiting)) return;
  // Even a new node may have its own writes, or part of a departed node's state.
  const peerWithData = peers.find((peer) => peerReports.get(peer)!.hasData);
  if (peerWithData === undefined) becomeReady(context);
  else requestState(context, peerWithData);
}

/** Marks this node as having caught up with its peers. */
export function becomeReady(context: ReplicatorContext): void {
  context.isReady = true;
  context.readyAtMs = Math.min(context.readyAtMs, context.monotonicMs);
  emitReadyIfComplete(context);
}

/** Emits `ready` once, as soon as this node no longer expects missing keys from another peer (`top-up.ts`). */
function emitReadyIfComplete(context: ReplicatorContext): void {
  if (context.isAnnounced || context.receiver?.isTopUp === true || isAwaitingTopUp(context)) return;
  context.isAnnounced = true;
  context.emit({ type: 'ready' });
}
