import { ConfChangeType, encodeConfChange } from './conf-change.ts';
import { isJoint } from './configuration.ts';
import { becomeCandidate, becomeLeader, hasUnappliedConfChange } from './election.ts';
import { pendingConfigurations } from './membership.ts';
import { EntryType, type NodeId } from './message.ts';
import type { RaftState } from './state.ts';

/*
 * A witness is an external tiebreaker that lets a two-voter cluster survive the loss of one voter. It stands in for
 * that voter for a single vote and a single entry, which demotes the lost voter to a learner.
 *
 * The witness stores only a term, and votes only for a log that contains an entry of that term. Such a log also
 * contains the demotion.
 */

/**
 * Returns the other voter, if there is exactly one and every quorum includes this node. In that case, this node's log
 * contains every committed entry.
 */
export function otherVoterOf(state: RaftState): NodeId | undefined {
  if (!state.isPromotable || hasUnappliedConfChange(state)) return undefined;
  const configurations = [state.tracker.configuration, ...pendingConfigurations(state)];
  const voterSets = configurations.flatMap((config) =>
    isJoint(config) ? [config.voters, config.votersOutgoing] : [config.voters],
  );
  if (isJoint(configurations.at(-1)!) || !voterSets.every((voters) => voters.includes(state.id))) return undefined;
  const others = new Set(voterSets.flat().filter((id) => id !== state.id));
  return others.size === 1 ? [...others][0] : undefined;
}

/** Whether this node has voted for itself in the current term, and has no entry from that term yet. */
const hasOpenCandidacy = ({ id, vote, term, log }: RaftState): boolean => vote === id && log.lastTerm < term;

/** Becomes a candidate. Once this node's vote for itself is durable, returns the term that the witness must vote in. */
export function campaignWithWitness(state: RaftState): number | undefined {
  if (!hasOpenCandidacy(state)) becomeCandidate(state, 'timeout');
  return state.storedVoteTerm === state.term ? state.term : undefined;
}

/** Handles the witness's vote for this node in `term`. Returns whether this node became the leader. */
export function leadWithWitness(state: RaftState, term: number): boolean {
  const otherVoter = otherVoterOf(state);
  if (otherVoter === undefined || term !== state.term || !hasOpenCandidacy(state)) return false;
  const { voters } = pendingConfigurations(state).at(-1) ?? state.tracker.configuration;
  const data = encodeConfChange({ changes: [{ type: ConfChangeType.addLearner, nodeId: otherVoter }] });
  // The first entry demotes the other voter, unless a pending change already takes away its vote.
  becomeLeader(state, voters.includes(otherVoter) ? { type: EntryType.confChangeV2, data } : undefined);
  // Allow no other membership change until that entry is applied, and let it commit without the other voter.
  state.pendingConfIndex = state.log.lastIndex;
  state.witnessedIndex = state.log.lastIndex;
  return true;
}
