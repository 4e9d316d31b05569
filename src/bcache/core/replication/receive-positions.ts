// Peers compare how many updates they have seen from each node.
//
// Example: node a has seen 9 updates from c, but b has seen only 7. b can fetch 8 and 9 from a even if c has left.
//
// Each such count is a position (`positions.ts`), and belongs to an origin: one run of a node. Updates that are no
// longer in any log can only be recovered from a full state, a copy of all records of a peer.

import { clockErrorMs } from '../record/cluster-time.ts';
import type { ReplicatorContext } from './context.ts';
import {
  departedUpdateCount,
  type Message,
  type MessageType,
  type PositionEntry,
  Readiness,
  statusOf,
} from './message.ts';
import { nodeOf } from './positions.ts';
import { advanceReadiness } from './readiness.ts';
import { refetchFrom } from './refetch.ts';
import { pull, requestState, sendPositions } from './send.ts';
import { mayTopUpFrom } from './top-up.ts';
import { createVoucher } from './voucher.ts';

export type PositionsMessage = Extract<Message, { readonly type: typeof MessageType.positions }>;

/**
 * Compares this node's positions with a peer's, and fetches missing updates. An exchange consists of a request and a
 * reply, plus a third message if the reply shows that the peer is behind.
 */
export function receivePositions(context: ReplicatorContext, from: string, message: PositionsMessage): void {
  const { entries, nowMs, echoMs, wantsReply } = message;
  // Only a reply echoes the time of a request.
  const isReply = echoMs > 0;
  // A dot is an update's issue time, so a peer without any has neither written nor received anything.
  const isEmptyPeer = entries.every(({ dot }) => dot === 0);
  adjustTime(context, message, isEmptyPeer);
  if (isReply) context.emit({ type: 'answered', peer: from });
  // The first entry describes the sender's own updates.
  const senderOrigin = entries[0]?.origin;
  if (senderOrigin !== undefined && nodeOf(senderOrigin) === from) context.peerOrigins.set(from, senderOrigin);
  // The peer may guarantee that its next records are current. Keep that guarantee until they arrive (`voucher.ts`).
  const voucher = createVoucher(context, entries, { excludedOrigin: senderOrigin });
  if (voucher !== undefined) context.vouchers.set(from, { origin: entries[0]!.origin, dot: entries[0]!.dot, voucher });
  let needsState = context.isStale;
  for (const entry of entries) if (pullMissing(context, from, entry)) needsState = true;
  const readiness = entries[0]?.readiness ?? Readiness.ready;
  // A source is a peer whose state a new node can copy.
  const isSource = readiness === Readiness.ready && !isEmptyPeer;
  context.peerReports.set(from, { readiness, hasData: !isEmptyPeer, isSource, entries, status: statusOf(entries) });
  if (!context.isReady) {
    // A new node always needs a full state. Even logs with every update from the live nodes do not cover departed
    // nodes.
    needsState = isSource && context.peers.includes(from);
  }
  if (needsState) requestState(context, from);
  // A top-up fetches the keys that were missing from an earlier state.
  else if (mayTopUpFrom(context, from, entries)) requestState(context, from, { isTopUp: true });
  refetchFrom(context, from, entries);
  advanceReadiness(context);
  if (wantsReply) sendPositions(context, from, { echoMs: nowMs });
  else if (isReply && isPeerBehind(context, entries)) sendPositions(context, from);
}

/**
 * Requests the updates from one origin that this node is missing. Returns true if only a full state can provide them.
 */
function pullMissing(context: ReplicatorContext, from: string, entry: PositionEntry): boolean {
  const { positions } = context;
  const { origin, seen, dot, reach } = entry;
  if (origin === context.own.origin) return false;
  if (seen === 0) {
    // The origin has either written nothing, or departed. A departed origin's updates are no longer in the log.
    const updateCount = departedUpdateCount(entry);
    return updateCount > 0 && positions.hasMissed({ origin, seen: updateCount, dot });
  }
  if (seen <= positions.seen(origin)) return false;
  const position = positions.get(origin);
  position.latest = Math.max(position.latest, seen);
  // The peer's log starts at `reach`, so it no longer has the first missing update.
  if (reach > position.seen + 1) return true;
  pull(context, from, position);
  return false;
}

function isPeerBehind({ positions }: ReplicatorContext, entries: readonly PositionEntry[]): boolean {
  const seen = new Map(entries.map((entry) => [entry.origin, entry.seen]));
  for (const position of positions.all()) if (position.seen > (seen.get(position.origin) ?? 0)) return true;
  return false;
}

/**
 * Adopts the peer's time if it is later, unless the peer is empty and far ahead. Such a peer must not shift the whole
 * cluster's time, so it sets its own time back while nothing depends on it. Both sides compare the same two times, so
 * only one of them adjusts.
 */
function adjustTime(context: ReplicatorContext, { nowMs, echoMs }: PositionsMessage, isEmptyPeer: boolean): void {
  const { time } = context;
  if (!isEmptyPeer || nowMs - time.nowMs <= clockErrorMs) time.advanceTo(nowMs);
  const aheadMs = echoMs - nowMs;
  // `echoMs` is the time of this node's request. If it is in the future, this node has set its time back since, and
  // `aheadMs` is outdated.
  const isCurrent = echoMs > 0 && echoMs <= time.nowMs;
  // A ready node that has issued or seen a stamp must not go back in time.
  const isTimeInUse = context.isReady && time.last > 0;
  if (isCurrent && aheadMs > clockErrorMs && !isTimeInUse) time.setBack(aheadMs);
}
