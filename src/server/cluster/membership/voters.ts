import type { MembershipChange, MembershipView } from './membership-view.ts';

/*
 * Decides which members are voters. Every write must be confirmed by a majority of the voters, so even a large cluster
 * has only a few. The other members are learners, which also hold all data and serve every kind of request.
 *
 * For example, zones a, b and c contain the nodes a1, a2, b1, b2, c1 and c2, and the three voters are a1, b1 and c1. If
 * b1 fails, b2 replaces it, because zone b has no other voter. When b1 returns, it remains a learner.
 */

/**
 * A healthy voter is replaced only after the membership has been stable for this long. This exceeds the gap between the
 * nodes of a rolling restart.
 */
export const stableAfterMs = 30_000;
/**
 * How long a `--voter=false` leader waits before transferring leadership. The only other voter may have just made it
 * leader in order to leave.
 */
const transferAfterMs = 1_000;

/**
 * Returns the target number of voters for a `--voters` value. An even number is rounded down, because it tolerates no
 * more failures than the odd number below it. Two is the exception, because it stores every acknowledged write twice.
 */
export function targetVoterCount(limit: number): number {
  return limit > 2 && limit % 2 === 0 ? limit - 1 : limit;
}

/**
 * Returns the next change that replaces a leaving voter other than this node. A leaving voter waits only a limited time
 * for its removal, and the remaining members must form a majority by then. Promotions and removals alternate to
 * preserve fault tolerance.
 *
 * A voter is removed only if a majority of the other voters have confirmed an entry since it asked to leave. If
 * unresponsive voters prevent that, they are demoted first, because a leaving in-memory node stops even without its
 * removal. A durable voter that no learner can replace remains a member instead, and the cluster resumes when it
 * returns.
 */
export function replaceLeavingVoter(view: MembershipView): MembershipChange | undefined {
  const { selfId, confState, leaving, confirmed, voterLimit } = view;
  const leavingVoters = [...leaving].filter((voter) => voter !== selfId && confState.voters.includes(voter));
  if (leavingVoters.length === 0) return undefined;
  const candidates = readyLearners(view);
  if (candidates.length > 0 && confState.voters.length < targetVoterCount(voterLimit))
    return { type: 'promote', id: chooseLearner(view, candidates) };
  const id = leavingVoters.find((candidate) => keepsQuorum(view, candidate, confirmed));
  if (id !== undefined) return { type: 'remove', id, why: 'it is leaving' };
  // An instance that uses discovery rarely returns, because its hosting platform starts a new instance instead.
  const mayReturn =
    view.isDurable && !view.gossip.some((member) => leavingVoters.includes(member.raftId) && member.usesDiscovery);
  if (mayReturn && candidates.length === 0) return undefined;
  return demoteOneOf(view, view.silent, 'it is unresponsive, and the voters that stay would have no majority');
}

/**
 * Whether a different set of voters would tolerate more failures. `runningCount` counts the responsive voters, and
 * `spareCount` counts the learners that could be promoted. For example, three running voters out of four tolerate no
 * further failure, but three out of three tolerate one.
 */
export function canSurviveMore(voters: number, runningCount: number, spareCount: number, limit: number): boolean {
  const toleratedFailures = (total: number, running: number): number => running - Math.floor(total / 2) - 1;
  const bestVoterCount = Math.min(runningCount + spareCount, targetVoterCount(limit));
  return (
    runningCount < voters && toleratedFailures(bestVoterCount, bestVoterCount) > toleratedFailures(voters, runningCount)
  );
}

/** Demotes one of these members, if the rest keep a quorum. */
function demoteOneOf(view: MembershipView, ids: ReadonlySet<number>, why: string): MembershipChange | undefined {
  const id = view.confState.voters.find((voter) => voter !== view.selfId && ids.has(voter) && keepsQuorum(view, voter));
  return id === undefined ? undefined : { type: 'demote', id, why };
}

/** Returns the next change needed to give the cluster enough healthy voters. */
export function ensureVoters(view: MembershipView): MembershipChange | undefined {
  const { selfId, confState, caughtUp } = view;
  const candidates = readyLearners(view);
  const eligibleVoters = confState.voters.filter((id) => mayVote(view, id));
  // Demote a failed voter first, because fewer voters need a smaller majority.
  const demotion = demoteFailedVoter(view, candidates.length);
  if (demotion) return demotion;
  if (candidates.length > 0 && eligibleVoters.length < targetVoterCount(view.voterLimit))
    return { type: 'promote', id: chooseLearner(view, candidates) };
  const ineligibleVoters = confState.voters.filter((id) => !mayVote(view, id));
  const successor = eligibleVoters.find((id) => id !== selfId && view.active.has(id) && caughtUp.has(id));
  if (ineligibleVoters.includes(selfId) && successor !== undefined)
    return view.unchangedMs < transferAfterMs ? undefined : { type: 'hand-over', id: successor };
  // `replaceLeavingVoter` handles departing voters.
  const stayingVoters = ineligibleVoters.filter((id) => id !== selfId && !view.leaving.has(id));
  const demotedId = stayingVoters.find((id) => eligibleVoters.length > 0 && keepsQuorum(view, id));
  return demotedId === undefined
    ? undefined
    : { type: 'demote', id: demotedId, why: 'it runs with --voter=false, or is shutting down' };
}

/** Demotes a failed voter if a learner can take its place, or if demoting it improves fault tolerance. */
function demoteFailedVoter(view: MembershipView, spareCount: number): MembershipChange | undefined {
  const { confState, silent, unfit, voterLimit } = view;
  const { voters } = confState;
  const demotion = spareCount > 0 ? demoteOneOf(view, unfit, 'it has failed, and another member can vote') : undefined;
  if (demotion) return demotion;
  // Count the spare learners only if the cluster is short of voters. With a full set, a voter that is merely restarting
  // then keeps its vote. A voter that is demoted from a smaller set is promoted again when it returns.
  const usableSpares = voters.length < targetVoterCount(voterLimit) ? spareCount : 0;
  const runningCount = voters.filter((id) => !silent.has(id)).length;
  const hasMajority = 2 * runningCount > voters.length;
  if (!hasMajority || !canSurviveMore(voters.length, runningCount, usableSpares, voterLimit)) return undefined;
  return demoteOneOf(view, silent, 'it is unresponsive, and demoting it improves fault tolerance');
}

/** Returns the next change that demotes a surplus voter or spreads the voters across zones. */
export function rebalanceVoters(view: MembershipView): MembershipChange | undefined {
  const { confState, selfId, unchangedMs, voterLimit } = view;
  const counts = votersByZone(view);
  const maxZoneVoters = Math.max(...counts.values());
  // Count only the voters that may vote, because a leader that declines its vote remains a voter until its successor
  // has taken over.
  if (confState.voters.filter((id) => mayVote(view, id)).length > targetVoterCount(voterLimit)) {
    const others = confState.voters.filter((id) => id !== selfId && keepsQuorum(view, id));
    const id = others.findLast((voter) => counts.get(zoneOf(view, voter)) === maxZoneVoters) ?? others.at(-1);
    return id === undefined ? undefined : { type: 'demote', id, why: 'there are enough voters' };
  }
  // Replace a healthy voter only to balance the zones. Promote first, so that the number of voters never drops.
  const candidates = unchangedMs < stableAfterMs ? [] : readyLearners(view);
  if (candidates.length === 0) return undefined;
  const id = chooseLearner(view, candidates);
  // Moving a vote improves the balance only if the learner's zone has at least two voters fewer than the largest zone.
  return (counts.get(zoneOf(view, id)) ?? 0) + 2 > maxZoneVoters ? undefined : { type: 'promote', id };
}

/** Whether the responding voters are a quorum of the configuration without `id`. Learners can always be removed. */
export function keepsQuorum(view: MembershipView, id: number, responding: ReadonlySet<number> = view.active): boolean {
  if (!view.confState.voters.includes(id)) return true;
  const remainingVoters = view.confState.voters.filter((voter) => voter !== id && !view.forsaken.has(voter));
  const responsiveCount = remainingVoters.filter((voter) => voter === view.selfId || responding.has(voter)).length;
  return responsiveCount > remainingVoters.length / 2;
}

/** The learners that can become voters now. */
function readyLearners(view: MembershipView): readonly number[] {
  return view.confState.learners.filter((id) => {
    const isAlive = view.gossip.some((member) => member.raftId === id && member.status === 'alive');
    return isAlive && view.caughtUp.has(id) && !view.unfit.has(id) && mayVote(view, id);
  });
}

/** The learner whose zone has the fewest voters. */
function chooseLearner(view: MembershipView, candidates: readonly number[]): number {
  const counts = votersByZone(view);
  const countOf = (id: number): number => counts.get(zoneOf(view, id)) ?? 0;
  return candidates.reduce((best, id) => (countOf(id) < countOf(best) ? id : best));
}

function votersByZone(view: MembershipView): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const id of view.confState.voters) {
    const zone = zoneOf(view, id);
    counts.set(zone, (counts.get(zone) ?? 0) + 1);
  }
  return counts;
}

/** Returns a member's zone. All nodes without `--zone` share the empty zone. */
function zoneOf({ gossip }: MembershipView, id: number): string {
  return gossip.find((member) => member.raftId === id)?.zone ?? '';
}

/** Whether a node may be a voter. It may not if it has `--voter=false`, is leaving, or expects to be killed. */
function mayVote({ gossip, leaving }: MembershipView, id: number): boolean {
  if (leaving.has(id)) return false;
  return gossip.find((member) => member.raftId === id)?.mayVote ?? true;
}
