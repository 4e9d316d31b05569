import type { BusMember } from '../bus/bus.ts';

/** The members that can coordinate updates. */
export interface Candidates {
  readonly ids: readonly string[];
  /** Cluster time at which the next member becomes a candidate. */
  readonly untilMs: number;
}

/** A new member becomes a candidate after this time, when gossip has announced it to all other members. */
const candidacyDelayMs = 10_000;

/**
 * Selects the members that have been running long enough for all nodes to know them. Nodes agree on the result because
 * they share the cluster time. In a new cluster, only the oldest member is a candidate.
 */
export function candidatesOf(node: string, members: readonly BusMember[], nowMs: number): Candidates {
  if (members.length <= 1) return { ids: [node], untilMs: Infinity };
  const membersByAge = members
    .map(({ id, startedMs = 0 }) => ({ id, fromMs: startedMs + candidacyDelayMs }))
    .sort((a, b) => a.fromMs - b.fromMs || (a.id < b.id ? -1 : 1));
  const establishedMembers = membersByAge.filter(({ fromMs }) => fromMs <= nowMs);
  const ids = (establishedMembers.length > 0 ? establishedMembers : membersByAge.slice(0, 1)).map(({ id }) => id);
  return { ids, untilMs: membersByAge.find(({ fromMs }) => fromMs > nowMs)?.fromMs ?? Infinity };
}
