import type { BusMember } from '../bus/bus.js';

/** The members that can coordinate updates. */
export interface Candidates {
  readonly ids: readonly string[];
  /** Cluster time at which another member becomes one. */
  readonly untilMs: number;
}

/** A new member coordinates after this time. By then gossip has told all others about it. */
const introductionMs = 10_000;

/**
 * Chooses the members that all others know. All nodes come to the same result, because they share one time. In a new
 * cluster, the oldest member coordinates alone.
 */
export function candidatesOf(node: string, members: readonly BusMember[], nowMs: number): Candidates {
  if (members.length <= 1) return { ids: [node], untilMs: Infinity };
  const all = members
    .map(({ id, startedMs = 0 }) => ({ id, fromMs: startedMs + introductionMs }))
    .sort((a, b) => a.fromMs - b.fromMs || (a.id < b.id ? -1 : 1));
  const known = all.filter(({ fromMs }) => fromMs <= nowMs);
  const ids = (known.length > 0 ? known : all.slice(0, 1)).map(({ id }) => id);
  return { ids, untilMs: all.find(({ fromMs }) => fromMs > nowMs)?.fromMs ?? Infinity };
}
