// The log of updates is needed only for peers that have missed some, so a node frees what all its peers have confirmed.
//
// Example: a has issued 1,000 updates. b reports that it has seen all of them, and c that it has seen 900. a keeps the
// last 100. If c fails, a keeps all further updates that fit the log, so that c can fetch them when it returns.

import type { ReplicatorContext } from './context.ts';

/** The interval between two trims. An update is freed at the second trim after its arrival, at the earliest. */
const trimIntervalMs = 5_000;
/** The newest updates fill this share of the log even if they are confirmed, because vouchers read them (`voucher.ts`). */
const keptShare = 1 / 32;

/** Call this when a peer has gone. A peer that returns after `deletionDelayMs` needs a full state in any case. */
export function holdHistory(context: ReplicatorContext): void {
  context.trimAtMs = context.monotonicMs + context.deletionDelayMs;
}

/** Frees the updates that every peer has reported as seen. A node without peers keeps them for those that it finds. */
export function trimHistory(context: ReplicatorContext): void {
  const { peers, peerReports, log, monotonicMs: nowMs } = context;
  const keptBytes = log.maxBytes * keptShare;
  if (nowMs < context.trimAtMs || peers.length === 0 || log.bytes <= keptBytes) return;
  context.trimAtMs = nowMs + trimIntervalMs;
  const seenByPeers = peers.map(
    (peer) => new Map(peerReports.get(peer)?.entries.map(({ origin, seen }) => [origin, seen])),
  );
  const confirmed = new Map<string, number>();
  for (const { origin } of context.positions.all())
    confirmed.set(origin, Math.min(...seenByPeers.map((seen) => seen.get(origin) ?? 0)));
  log.trim(confirmed, keptBytes);
}
