import type { ConfState } from '@dcache/raft';

export interface VoterFacts {
  readonly confState: Pick<ConfState, 'voters' | 'votersOutgoing'>;
  /** Whether a voter runs, and has room for more log. */
  readonly canCommit: (id: number) => boolean;
  /** Whether the backup can vote in place of one of two voters. */
  readonly backupVotes: boolean;
}

/** How many more voters can fail at the same time while the cluster keeps taking writes. */
export function toleratedFailures({ confState, canCommit, backupVotes }: VoterFacts): number {
  const ofHalf = (voters: readonly number[]): number => {
    const running = voters.filter(canCommit).length;
    return backupVotes && voters.length === 2 ? running - 1 : running - Math.floor(voters.length / 2) - 1;
  };
  const { voters, votersOutgoing } = confState;
  return Math.max(0, Math.min(ofHalf(voters), votersOutgoing.length > 0 ? ofHalf(votersOutgoing) : voters.length));
}
