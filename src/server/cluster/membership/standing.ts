import type { ConfState } from '#raft';
import type { GossipMember } from './membership-view.ts';
import { canSurviveMore } from './voters.ts';

/** The view of the voters that is available on every member, including followers. */
export interface VoterView {
  readonly selfId: number;
  readonly leader: number;
  readonly confState: Pick<ConfState, 'voters' | 'learners'>;
  readonly gossip: readonly GossipMember[];
  /** Whether this node has a connection to the member. Dials it if there is none. */
  readonly ensureConnected: (member: GossipMember) => boolean;
}

/**
 * Whether the leader still needs to demote a dead voter to reach the fault tolerance that the running nodes allow.
 * Dials any live voter that is not connected.
 */
export function hasDeadVoter(view: VoterView): boolean {
  const { selfId, leader, confState, gossip } = view;
  const memberOf = (id: number): GossipMember | undefined => gossip.find(({ raftId }) => raftId === id);
  // This node counts as a spare if it is a learner that could be promoted to voter.
  const spareCount = confState.learners.includes(selfId) && memberOf(selfId)?.mayVote ? 1 : 0;
  const running = runningVoters(view).length;
  return canSurviveMore(confState.voters.length, running, spareCount, memberOf(leader)?.voterLimit ?? 1);
}

/**
 * Whether this node must delay its shutdown, because another voter is down or stopping and the rest would not be a
 * majority. If several voters are stopping, lower IDs go first. If all are stopping, none waits. Dials any live voter
 * that is not connected.
 */
export function isVoteNeeded(view: VoterView): boolean {
  const { selfId, confState, gossip } = view;
  const { voters } = confState;
  const isStopping = (id: number): boolean =>
    id === selfId || gossip.some((member) => member.raftId === id && member.isStopping);
  const running = runningVoters(view);
  if (!voters.includes(selfId) || 2 * running.length <= voters.length || running.every(isStopping)) return false;
  // Count the other voters that would still run after this node stops. Stopping voters with higher IDs stop later.
  const remainingCount = running.filter((id) => id > selfId || !isStopping(id)).length;
  // Wait only if another voter is down or stops first, and the voters that remain would not be a majority.
  return remainingCount + 1 < voters.length && 2 * remainingCount <= voters.length;
}

/** Returns the voters that are alive and connected, including this node. Dials any live voter that is not connected. */
function runningVoters({ selfId, confState, gossip, ensureConnected }: VoterView): readonly number[] {
  const isRunning = (id: number): boolean =>
    id === selfId ||
    gossip.some((member) => member.raftId === id && member.status === 'alive' && ensureConnected(member));
  return confState.voters.filter(isRunning);
}
