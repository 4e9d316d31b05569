// The messages that a node initiates: its updates, its positions, and requests for missing data. Example: once a
// second, a tells b how many updates it has seen from each node, and b replies with its own counts.
//
// These counts are the positions, one for each origin (one run of a node). A stamp is a cluster time, and a dot is the
// stamp at which a record was issued. A full state is a copy of all records of a peer.

import { type Change, unwrapForwarded, wrapForwarded } from '../record/change.ts';
import type { ReplicatorContext } from './context.ts';
import { departedEntry, MessageType, type PositionEntry, Readiness, statusEntry } from './message.ts';
import type { Position } from './positions.ts';
import { type Refetch, StateReceiver } from './state-transfer.ts';
import { isClearlyMore, mayNeedKeysFrom } from './top-up.ts';

/** The recipient that stands for a broadcast. */
const allPeers = undefined;

/** Publishes a record that this node has written and already merged. Its dot (issue time) must be the latest stamp. */
export function publish(context: ReplicatorContext, change: Change): void {
  context.positions.mark(context.own, context.own.seen + 1, change.dot);
  context.outbox.add(change);
  if (context.outbox.isFull) flush(context);
}

/** Sends another node's record, unchanged, among this node's own updates. */
export function forward(context: ReplicatorContext, change: Change): void {
  publish(context, wrapForwarded(unwrapForwarded(change), context.time.stamp()));
}

/** Sends all published updates as one message. */
export function flush(context: ReplicatorContext): void {
  const { outbox, own } = context;
  const { count } = outbox;
  if (count === 0) return;
  const batch = outbox.take(own.origin, own.seen);
  context.stats.sent += count;
  context.log.add(batch);
  // Peers fetch the updates of a stale (long-disconnected) node after it has received a full state.
  if (!context.isStale && context.peers.length > 0) context.sendBytes(allPeers, batch.bytes);
}

/** Sends this node's positions to a peer, and requests the peer's positions. */
export function requestPositions(context: ReplicatorContext, peer: string): void {
  sendPositions(context, peer, { wantsReply: true });
}

export function requestAllPositions(context: ReplicatorContext): void {
  for (const peer of context.peers) requestPositions(context, peer);
}

/** With fewer than one update per this many tombstone table rows, at most one row in 100 million overflows. */
const rowsPerSafeUpdate = 16;

/**
 * Assures peers that the result of a filler (a `getOrSet` callback) is current, by sending the positions that this node
 * has checked it against (`voucher.ts`). Call it before publishing the result. `updatesBefore` is the value of the
 * counter `context.updates` when the filler started.
 *
 * Peers need this only if so many updates happened during the fill that their tombstone tables may have overflowed.
 * Otherwise, nothing is sent.
 */
export function vouch(context: ReplicatorContext, updatesBefore: number): void {
  const threshold = context.store.deletions.hashedTombstones.rows / rowsPerSafeUpdate;
  if (context.updates - Math.max(updatesBefore, context.vouchedAt) < threshold) return;
  context.vouchedAt = context.updates;
  for (const peer of context.peers) sendPositions(context, peer, { includesVoucher: true });
}

interface PositionsOptions {
  /** Whether the peer should reply with its own positions. */
  readonly wantsReply?: boolean;
  /** In a reply, the request's `nowMs`. */
  readonly echoMs?: number;
  /** Whether to guarantee that no update covered by these positions supersedes this node's next records. */
  readonly includesVoucher?: boolean;
}

/** Sends this node's positions: how many updates it has seen from each origin (one run of a node). */
export function sendPositions(
  context: ReplicatorContext,
  to: string,
  { wantsReply = false, echoMs = 0, includesVoucher = false }: PositionsOptions = {},
): void {
  // Adds the published updates to the log, because the positions already count them.
  flush(context);
  const { positions, log, time } = context;
  const entries: PositionEntry[] = [];
  // The first entry is this node's, because `Positions` keeps the order of insertion.
  for (const { origin, seen, dot } of positions.all())
    entries.push({ origin, seen, dot, reach: log.reach(origin, seen) });
  // Before its first update, this node reports its latest stamp instead, so that peers do not treat it as empty if it
  // has already issued or seen stamps.
  const dot = context.own.seen === 0 ? time.last : context.own.dot;
  // Report `waiting` to a peer whose keys may be needed, so that it does not close before the top-up.
  const readiness = mayNeedKeysFrom(context, to) ? Readiness.waiting : context.readiness;
  entries[0] = { ...entries[0]!, dot, readiness };
  const status = includesVoucher ? { ...context.status, vouchesSince: context.receivedSince } : context.status;
  entries.push(...sampleDepartedPositions(context), statusEntry(status));
  context.send(to, { type: MessageType.positions, wantsReply, nowMs: time.nowMs, echoMs, entries });
}

/** Maximum number of departed origins per message. */
export const maxDepartedOrigins = 64;

/**
 * Returns the positions of departed origins, or a random subset if there are too many. Their updates are no longer in
 * any log, so a node that missed some needs a full state.
 */
function sampleDepartedPositions({ positions, random }: ReplicatorContext): PositionEntry[] {
  const finalPositions = [...positions.last()].filter(([, { seen }]) => seen > 0);
  const start = finalPositions.length > maxDepartedOrigins ? random.below(finalPositions.length) : 0;
  return [...finalPositions.slice(start), ...finalPositions.slice(0, start)]
    .slice(0, maxDepartedOrigins)
    .map(([origin, { seen, dot }]) => departedEntry(origin, seen, dot));
}

/** Timeout for a pull request. */
const pullTimeoutMs = 2_000;

/** Requests an origin's first missing updates from a peer, unless a request is already pending. */
export function pull(context: ReplicatorContext, peer: string, position: Position): void {
  // A node that is not ready needs a full state first.
  if (!context.isReady || context.monotonicMs < position.pullUntilMs) return;
  position.pullUntilMs = context.monotonicMs + pullTimeoutMs;
  const from = position.seen + 1;
  // The gap ends before the first update that arrived early.
  const gapEnd = position.early.size > 0 ? approximateMinimum(position.early.keys()) - 1 : position.latest;
  position.pulledTo = Math.max(from, gapEnd);
  position.pulledBytes = 0;
  context.stats.pulls++;
  context.send(peer, { type: MessageType.pull, origin: position.origin, from, to: position.pulledTo });
}

const sampleSize = 64;

/**
 * Returns the lowest of the first `sampleSize` numbers. If there is a lower one, `pull` merely requests some updates
 * that this node already has.
 */
function approximateMinimum(numbers: Iterable<number>): number {
  let lowest = Infinity;
  let count = 0;
  for (const number of numbers) {
    lowest = Math.min(lowest, number);
    if (++count === sampleSize) break;
  }
  return lowest;
}

/**
 * Asks a peer for its full state, unless this node is already receiving one or postpones the request. A top-up only
 * adds the keys that an earlier state omitted (`top-up.ts`), or that fit this node's new limits (`refetch.ts`).
 */
export function requestState(
  context: ReplicatorContext,
  peer: string,
  { isTopUp = false, refetch }: { readonly isTopUp?: boolean; readonly refetch?: Refetch } = {},
): void {
  if (context.receiver !== undefined) return;
  if (!isTopUp && tryPostpone(context, peer)) return;
  const id = context.nextRequest++;
  context.receiver = new StateReceiver(id, peer, context.monotonicMs, isTopUp, refetch);
  // A state contains old records, which this node could not accept if it forgot tombstones during the transfer.
  context.store.deletions.hashedTombstones.keepOverflow();
  context.stats.states++;
  context.emit({ type: 'sync-start', peer });
  const spaces = refetch?.spaces;
  if (spaces !== undefined) context.send(peer, { type: MessageType.spacesRequest, id, spaces });
  else context.send(peer, { type: MessageType.stateRequest, id, isStale: context.isStale });
}

/** How long a node looks for missing updates elsewhere before it requests a smaller peer's state. */
const postponeMs = 5_000;
/** The minimum time between the starts of two postponements. */
const postponeCooldownMs = 60_000;

/**
 * Postpones a state request to a peer that has evicted keys and holds fewer than this node, and returns whether it did.
 * Such a state is a last resort, because adopting it removes the values that the peer has evicted. A new postponement
 * asks all peers for their positions.
 */
function tryPostpone(context: ReplicatorContext, peer: string): boolean {
  const status = context.peerReports.get(peer)?.status;
  const isSmaller = status?.isPartial === true && isClearlyMore(context.countLastingKeys(), status.keys);
  if (!isSmaller || !context.isReady || context.peers.length < 2) return false;
  if (context.monotonicMs - context.postponedAtMs > postponeCooldownMs) {
    context.postponedAtMs = context.monotonicMs;
    requestAllPositions(context);
  }
  return context.monotonicMs - context.postponedAtMs < postponeMs;
}
