// A peer's state is missing the values that the peer has evicted, although its positions count those updates as seen.
//
// Example: a has 1,000 keys, and b has room for 100. c joins and copies b's state, which is marked as partial. So c
// also merges the records of a. Such a top-up removes nothing and changes no position.
//
// A state is a copy of all records of a peer. Positions say how many updates a node has seen from each origin (one run
// of a node). `TopUp` in `context.ts` holds the progress of the search.

import type { ReplicatorContext, TopUp } from './context.ts';
import { type PositionEntry, Readiness, StateReach } from './message.ts';
import { coversPositions } from './positions.ts';

/** How long a node keeps looking for missing keys after it receives a partial state. */
export const topUpMs = 100_000;

/** After a transfer that added no keys, a peer needs at least this many more keys to trigger another transfer. */
export const minSurplus = 16;

/** Whether `keys` exceeds `otherKeys` by more than 1%, a margin that allows for concurrent writes and expirations. */
export function isClearlyMore(keys: number, otherKeys: number): boolean {
  return keys > otherKeys * 1.01;
}

/** Whether a peer's report suggests that it has keys that this node lacks and has room for. */
export function offersKeys(context: ReplicatorContext, peer: string): boolean {
  const { topUp, peerReports, positions, store } = context;
  const report = peerReports.get(peer);
  // `taken` lists the peers whose records are already merged.
  if (topUp === undefined || topUp.taken.has(peer) || report?.hasData !== true || store.isFull) return false;
  const updatesInTransit = report.entries.reduce(
    (sum, { origin, seen }) => sum + Math.max(0, seen - positions.seen(origin)),
    0,
  );
  // Each update that is still in transit to this node can add a key.
  const expectedKeys = context.countLastingKeys() + updatesInTransit;
  return isWorthTransfer(topUp, expectedKeys, report.status?.keys, report.readiness === Readiness.ready);
}

/** Whether a peer with `peerKeys` keys, or an unknown number, probably has some that this node is missing. */
export function isWorthTransfer(
  { surplus, hasGained }: Pick<TopUp, 'surplus' | 'hasGained'>,
  expectedKeys: number,
  peerKeys: number | undefined,
  isPeerReady: boolean,
): boolean {
  if (peerKeys !== undefined && isClearlyMore(peerKeys, expectedKeys + surplus)) return true;
  // A peer without more keys may still have different keys. Try it if its count is unknown, or if the last transfer
  // helped.
  return isPeerReady && (peerKeys === undefined || hasGained);
}

/**
 * Whether to merge a peer's records now. Its positions (`entries`) must not be behind the partial state, or it could
 * supply deleted values. Only live origins are compared, because a peer reports just a sample of the departed origins.
 */
export function mayTopUpFrom(context: ReplicatorContext, peer: string, entries: readonly PositionEntry[]): boolean {
  if (!offersKeys(context, peer)) return false;
  const livePositions = context.topUp!.positions.filter(({ reach }) => reach === StateReach.live);
  return coversPositions(entries, livePositions);
}

/**
 * Whether this node could miss out on keys if the peer left now. A peer that is still starting has no keys of its own.
 */
export function mayNeedKeysFrom(context: ReplicatorContext, peer: string): boolean {
  const report = context.peerReports.get(peer);
  if (report === undefined) return context.topUp !== undefined;
  const hasKeys = context.refetches.has(peer) || offersKeys(context, peer);
  return hasKeys && (report.isSource || report.status?.isClosing === true);
}

/** Whether a peer offers more keys, or has not replied yet. */
export function isAwaitingTopUp(context: ReplicatorContext): boolean {
  for (const { awaitedUntilMs } of context.refetches.values()) if (context.monotonicMs < awaitedUntilMs) return true;
  if (context.topUp === undefined || context.store.isFull) return false;
  return (
    context.isSearching || context.peers.some((peer) => !context.peerReports.has(peer) || offersKeys(context, peer))
  );
}
