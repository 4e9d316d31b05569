// Two nodes compare how many updates they have seen of each node. Example: a has seen 9 updates of c, and b only 7. b
// asks a for 8 and 9, although c is gone.

import { witnessOf } from './certainty.js';
import { clockErrorMs } from './cluster-time.js';
import { type Message, type MessageType, type PositionEntry, Readiness, statusOf } from './message.js';
import { nodeOf } from './positions.js';
import { advanceReadiness } from './readiness.js';
import { mayRefillFrom } from './refill.js';
import { pull, requestState, sendPositions } from './send.js';
import type { ReplicatorState } from './state.js';

export type PositionsMessage = Extract<Message, { readonly type: typeof MessageType.positions }>;

/**
 * Compares how much this node and a peer have seen of each origin. What this node is missing is fetched. An exchange is
 * a question and an answer, and a third message if the answer shows that the peer is missing something.
 */
export function receivePositions(state: ReplicatorState, from: string, message: PositionsMessage): void {
  const { entries, nowMs, echoMs, wantsAnswer } = message;
  const isNewPeer = entries.every(({ dot }) => dot === 0);
  adjustTime(state, message, isNewPeer);
  if (echoMs > 0) state.emit({ type: 'answered', peer: from });
  const own = entries[0]?.origin;
  if (own !== undefined && nodeOf(own) === from) state.peerOrigins.set(from, own);
  const witness = witnessOf(state, entries, own);
  if (witness !== undefined) state.vouchers.set(from, { origin: entries[0]!.origin, dot: entries[0]!.dot, witness });
  let needsState = state.isStale;
  for (const entry of entries) if (compare(state, from, entry)) needsState = true;
  const readiness = entries[0]?.readiness ?? Readiness.ready;
  const isSource = readiness === Readiness.ready && !isNewPeer;
  state.peerReports.set(from, { readiness, hasData: !isNewPeer, isSource, entries, status: statusOf(entries) });
  if (!state.isReady) {
    // A new node takes a full state even if the logs contain all updates of the living nodes: they have none of those
    // that are gone.
    needsState = isSource && state.peers.includes(from);
  }
  if (needsState) requestState(state, from);
  else if (mayRefillFrom(state, from, entries)) requestState(state, from, true);
  advanceReadiness(state);
  if (wantsAnswer) sendPositions(state, from, false, nowMs);
  else if (echoMs > 0 && isPeerBehind(state, entries)) sendPositions(state, from, false, 0);
}

/**
 * Requests the updates of one origin that the peer has and this node has not. True if only a full state contains them.
 */
function compare(state: ReplicatorState, from: string, entry: PositionEntry): boolean {
  const { positions } = state;
  const { origin, seen, dot, reach } = entry;
  if (origin === state.own.origin) return false;
  if (seen === 0) return reach > 1 && positions.hasMissed({ origin, seen: reach - 1, dot });
  if (seen <= positions.seen(origin)) return false;
  const position = positions.get(origin);
  position.latest = Math.max(position.latest, seen);
  if (reach > position.seen + 1) return true;
  pull(state, from, position);
  return false;
}

function isPeerBehind({ positions }: ReplicatorState, entries: readonly PositionEntry[]): boolean {
  const seen = new Map(entries.map((entry) => [entry.origin, entry.seen]));
  for (const position of positions.all()) if (position.seen > (seen.get(position.origin) ?? 0)) return true;
  return false;
}

/**
 * Adopts the time of the peer if it is later. The exception is a new peer whose time is far ahead: it must not change
 * the time of all others, and sets its own time back, as long as nothing depends on it. Both sides compare the same two
 * times, so that only one of them adjusts.
 */
function adjustTime(state: ReplicatorState, { nowMs, echoMs }: PositionsMessage, isNewPeer: boolean): void {
  const { time } = state;
  if (!isNewPeer || nowMs - time.nowMs <= clockErrorMs) time.advanceTo(nowMs);
  const aheadMs = echoMs - nowMs;
  // The peer repeats the time of this node's question. If that is later than now, this node has set its time back since,
  // and the difference is no longer true.
  const isCurrent = echoMs > 0 && echoMs <= time.nowMs;
  if (isCurrent && aheadMs > clockErrorMs && !(state.isReady && time.last > 0)) time.setBack(aheadMs);
}
