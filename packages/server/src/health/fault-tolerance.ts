import type { ConfState } from '@dcache/raft';

export interface VoterFacts {
  readonly leader: number;
  readonly confState: Pick<ConfState, 'voters' | 'votersOutgoing'>;
  /** Whether a voter runs, and stores new entries. */
  readonly canCommit: (id: number) => boolean;
  /** Whether two voters receive each other's reports. */
  readonly areLinked: (a: number, b: number) => boolean;
  /** Whether the backup would vote for this voter if it lost its only partner. */
  readonly backupVotesFor: (id: number) => boolean;
  /**
   * Whether the voter would fail over through the backup if it were cut off. After its failure, the others keep their
   * writer's lease only if one of them reaches the object store.
   */
  readonly mayFailOver: (id: number) => boolean;
  readonly reachesStore: (id: number) => boolean;
}

/** How many more voters can fail at the same time, in any combination, while the cluster keeps taking writes. */
export function toleratedFailures(facts: VoterFacts): number {
  const toleratedBy = (voters: readonly number[]): number => {
    const counted = fullyLinked(voters.filter(facts.canCommit), facts);
    if (voters.length === 2) return counted.filter(facts.backupVotesFor).length - 1;
    const spare = counted.length - Math.floor(voters.length / 2) - 1;
    return counted.some(facts.mayFailOver) ? Math.min(spare, counted.filter(facts.reachesStore).length - 1) : spare;
  };
  const { voters, votersOutgoing } = facts.confState;
  return Math.max(
    0,
    Math.min(toleratedBy(voters), votersOutgoing.length > 0 ? toleratedBy(votersOutgoing) : voters.length),
  );
}

/**
 * Drops the voter with the most broken links until all that remain hear each other and the leader. A voter that reaches
 * a majority is not enough, because it cannot be elected if its log is behind.
 */
function fullyLinked(voters: readonly number[], facts: VoterFacts): readonly number[] {
  const broken = voters.map((id) =>
    id === facts.leader ? 0 : voters.filter((other) => other !== id && !facts.areLinked(id, other)).length,
  );
  const maxBroken = Math.max(0, ...broken);
  return maxBroken === 0 ? voters : fullyLinked(voters.toSpliced(broken.indexOf(maxBroken), 1), facts);
}
