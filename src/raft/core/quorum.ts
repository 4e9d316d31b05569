import type { NodeId } from './message.ts';

// Majorities of simple and joint configurations. A joint configuration has two sets of voters, and both must agree
// (thesis §4.3). An empty set agrees to everything, so simple configurations need no special case.

/** The result of the votes so far. */
export type VoteResult = 'pending' | 'lost' | 'won';

/** Provides the highest index that is known to be stored on each voter. */
export interface MatchIndexes {
  /** 0 or undefined if unknown. */
  matchIndex(id: NodeId): number | undefined;
}

/** Reused to avoid allocations, because the commit index is computed for every follower response. */
const scratch: number[] = [];

/**
 * The highest index that a majority of `voters` has stored. `Infinity` without voters. (Raft §5.3, figure 2)
 *
 * Quorums are small, so an insertion sort without allocations is fast. In ascending order, a majority has at least the
 * index at position `n - (floor(n/2) + 1)`.
 */
export function majorityIndex(voters: readonly NodeId[], matches: MatchIndexes): number {
  const count = voters.length;
  if (count === 0) return Number.POSITIVE_INFINITY;
  for (let i = 0; i < count; i++) {
    const index = matches.matchIndex(voters[i]!) ?? 0;
    let at = i;
    while (at > 0 && scratch[at - 1]! > index) {
      scratch[at] = scratch[at - 1]!;
      at--;
    }
    scratch[at] = index;
  }
  return scratch[count - (Math.floor(count / 2) + 1)]!;
}

/** The highest index that a majority of both halves has stored. */
export function committedIndex(
  incoming: readonly NodeId[],
  outgoing: readonly NodeId[],
  matches: MatchIndexes,
): number {
  const index = majorityIndex(incoming, matches);
  return outgoing.length === 0 ? index : Math.min(index, majorityIndex(outgoing, matches));
}

/** The result of a vote among `voters`. Voters that are missing from `votes` have not responded yet. */
export function majorityVote(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  if (voters.length === 0) return 'won';
  const quorum = Math.floor(voters.length / 2) + 1;
  let granted = 0;
  let undecided = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === undefined) undecided++;
    else if (vote) granted++;
  }
  if (granted >= quorum) return 'won';
  return granted + undecided >= quorum ? 'pending' : 'lost';
}

/** Returns the result of a joint vote. Winning requires a majority in both halves. */
export function voteResult(
  incoming: readonly NodeId[],
  outgoing: readonly NodeId[],
  votes: ReadonlyMap<NodeId, boolean>,
): VoteResult {
  const first = majorityVote(incoming, votes);
  const second = majorityVote(outgoing, votes);
  if (first === second) return first;
  return first === 'lost' || second === 'lost' ? 'lost' : 'pending';
}
