// A node holds only what fits its present limits. If a namespace gets new limits, it fetches the dropped values again.
//
// Example: b has room for 100 keys, and keeps 100 of a's 300 products. The application then opens `products` with a limit
// of 1,000, and b requests that namespace from a. Like a top-up (`top-up.ts`), the transfer adds only values that fit,
// removes nothing and changes no position.
//
// Each peer is asked in turn, until one has dropped nothing or adds nothing. The requests are tracked for each peer, so
// that an unresponsive peer does not hold up the others.

import type { Limits } from '../memory/budget.ts';
import type { Space } from '../memory/space.ts';
import type { ReplicatorContext } from './context.ts';
import { departedUpdateCount, type PositionEntry, StateReach } from './message.ts';
import { coversPositions } from './positions.ts';
import { maxDepartedOrigins, requestAllPositions, requestState } from './send.ts';
import { idleTimeoutMs, type Refetch, type StateReceiver } from './state-transfer.ts';
import { isClearlyMore, topUpMs } from './top-up.ts';

/** Beyond this many namespaces, a node requests the whole state instead. */
const maxSpaces = 1_024;

/** Gives a namespace its own limits, and requests the values for which this makes room. */
export function limitSpace(context: ReplicatorContext, space: Space, limits: Limits): void {
  const { store, peers, refetches, monotonicMs: nowMs } = context;
  const { budgets } = store.entries;
  const previousBudget = budgets.of(space);
  const mayLackValues = store.hasDropped || context.hasPartialState;
  const hadEntries = space.index.size > 0;
  if (!budgets.limit(space, limits) || !mayLackValues || peers.length === 0) return;
  // The namespace may have displaced the values of others, which fit now that it has left their budget. Only a new node
  // fetches those, because a running one would copy the whole state for each tenant that a peer has opened first.
  const hasDisplaced =
    hadEntries && previousBudget.hasDropped && previousBudget.hasSpareRoom && previousBudget === budgets.shared;
  const needsAll = hasDisplaced && nowMs <= context.readyAtMs + topUpMs;
  if (needsAll) previousBudget.hasDropped = false;
  else if (space.mode !== 'replicate' || budgets.of(space).isFull) return;
  const wasWaiting = refetches.size > 0;
  const positions = Array.from(context.positions.all(), ({ origin, seen, dot }) => ({
    origin,
    seen,
    dot,
    reach: StateReach.live,
  }));
  const spaces = needsAll ? undefined : [space.name];
  for (const peer of peers)
    addRefetch(context, peer, { spaces, positions, sinceMs: nowMs, awaitedUntilMs: nowMs + idleTimeoutMs });
  // The node emits `ready` again when it has the values.
  context.isAnnounced = false;
  if (!wasWaiting) requestAllPositions(context);
}

/** Notes what to request from a peer, in addition to what is already due. A failed transfer is added again. */
export function addRefetch({ refetches, peers }: ReplicatorContext, peer: string, refetch: Refetch): void {
  if (!peers.includes(peer)) return;
  const other = refetches.get(peer) ?? refetch;
  const spaces = other.spaces && refetch.spaces && [...new Set([...other.spaces, ...refetch.spaces])];
  const later = other.sinceMs > refetch.sinceMs ? other : refetch;
  refetches.set(peer, { ...later, spaces: spaces !== undefined && spaces.length <= maxSpaces ? spaces : undefined });
}

/** Call this when a peer has reported its positions. Starts a transfer if one is due, and the peer is not behind. */
export function refetchFrom(context: ReplicatorContext, peer: string, entries: readonly PositionEntry[]): void {
  const refetch = context.refetches.get(peer);
  if (refetch === undefined) return;
  refetch.awaitedUntilMs = context.monotonicMs + idleTimeoutMs;
  const canReceive = context.isReady && !context.isStale && context.receiver === undefined;
  if (!canReceive || isBehind(entries, refetch)) return;
  context.refetches.delete(peer);
  requestState(context, peer, { isTopUp: true, refetch });
}

/** A report may list only a sample of the departed origins. The start of a transfer lists all, and is checked again. */
function isBehind(entries: readonly PositionEntry[], { positions }: Refetch): boolean {
  const departed = entries.filter((entry) => entry.seen === 0 && departedUpdateCount(entry) > 0);
  const origins = new Set(entries.map(({ origin }) => origin));
  const isSample = departed.length >= maxDepartedOrigins;
  return !coversPositions(entries, isSample ? positions.filter(({ origin }) => origins.has(origin)) : positions);
}

/**
 * Call this when a peer has served a refetch. No other peer need repeat it if that peer has dropped nothing. If under 1%
 * of its records were new, the peers hold much the same values, so only those with more keys are still asked. A namespace
 * with under 1% of the keys does not show in those counts, and is cheap to request from every peer.
 */
export function completeRefetch(context: ReplicatorContext, receiver: StateReceiver, isPartial: boolean): void {
  const { refetches, peerReports } = context;
  const { spaces, positions } = receiver.refetch!;
  const keysOf = (peer: string): number | undefined => peerReports.get(peer)?.status?.keys;
  const senderKeys = keysOf(receiver.from) ?? 0;
  if (isPartial && (receiver.keysGained >= receiver.records / 100 || receiver.records < senderKeys / 100)) return;
  for (const [peer, other] of refetches) {
    if (isPartial && isClearlyMore(keysOf(peer) ?? Infinity, senderKeys)) continue;
    const isCovered = spaces === undefined || other.spaces?.every((name) => spaces.includes(name)) === true;
    // The requests that one change of limits has caused share their positions.
    if (isCovered && other.positions === positions) refetches.delete(peer);
  }
}

/** Returns the peer to ask after `previous`. If it does not reply, the next exchange of positions asks them all. */
export function nextRefetchPeer({ peers, refetches }: ReplicatorContext, previous: string): string | undefined {
  const start = peers.indexOf(previous) + 1;
  return [...peers.slice(start), ...peers.slice(0, start)].find((peer) => refetches.has(peer));
}

/** Gives up on the peers that have not supplied their values in time. */
export function expireRefetches({ refetches, monotonicMs: nowMs }: ReplicatorContext): void {
  for (const [peer, { sinceMs }] of refetches) if (nowMs - sinceMs > topUpMs) refetches.delete(peer);
}
