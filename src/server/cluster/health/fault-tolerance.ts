import type { ConfState } from '#raft';

export interface VoterFacts {
  readonly leader: number;
  readonly confState: Pick<ConfState, 'voters' | 'votersOutgoing'>;
  /** Whether the voter is running and storing new entries. */
  readonly canCommit: (id: number) => boolean;
  /** Whether two voters are receiving each other's health reports. */
  readonly areLinked: (a: number, b: number) => boolean;
  /** Whether the backup, as the tiebreaker between two voters, would side with this voter if the other failed. */
  readonly backupVotesFor: (id: number) => boolean;
  /**
   * Whether the voter would start a new cluster from the backup if it were cut off. If such a voter fails, the others
   * can keep the writer lease, which they need to accept writes, only if one of them can reach the object store.
   */
  readonly mayFailOver: (id: number) => boolean;
  /** Whether the voter can reach the object store that holds the backup. */
  readonly reachesStore: (id: number) => boolean;
}

/** Returns how many more voters can fail concurrently, in any combination, without stopping the cluster's writes. */
export function toleratedFailures(facts: VoterFacts): number {
  const toleratedBy = (voters: readonly number[]): number => {
    const healthyVoters = fullyLinked(voters.filter(facts.canCommit), facts);
    // Two voters tolerate one failure only if the backup would vote for either survivor.
    if (voters.length === 2) return healthyVoters.filter(facts.backupVotesFor).length - 1;
    const spareVoters = healthyVoters.length - Math.floor(voters.length / 2) - 1;
    return healthyVoters.some(facts.mayFailOver)
      ? Math.min(spareVoters, healthyVoters.filter(facts.reachesStore).length - 1)
      : spareVoters;
  };
  // During a membership change, both the old and the new voters need a majority.
  const { voters, votersOutgoing } = facts.confState;
  return Math.max(
    0,
    Math.min(toleratedBy(voters), votersOutgoing.length > 0 ? toleratedBy(votersOutgoing) : voters.length),
  );
}

/**
 * Returns voters that can all reach each other, by repeatedly dropping the follower with the most broken links. It is
 * not enough for one voter to reach a majority, because that voter cannot be elected if its log is behind.
 */
function fullyLinked(voters: readonly number[], facts: VoterFacts): readonly number[] {
  const brokenLinkCounts = voters.map((id) =>
    id === facts.leader ? 0 : voters.filter((other) => other !== id && !facts.areLinked(id, other)).length,
  );
  const maxBroken = Math.max(0, ...brokenLinkCounts);
  return maxBroken === 0 ? voters : fullyLinked(voters.toSpliced(brokenLinkCounts.indexOf(maxBroken), 1), facts);
}
