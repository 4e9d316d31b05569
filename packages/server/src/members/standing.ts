import type { ConfState } from '@dcache/raft';
import type { GossipMember } from './membership-view.js';
import { canSurviveMore } from './voters.js';

/** What any member, not only the leader, sees of the voters. */
export interface Standing {
  readonly selfId: number;
  readonly leader: number;
  readonly confState: Pick<ConfState, 'voters' | 'learners'>;
  readonly gossip: readonly GossipMember[];
  /** Whether this node has a connection to the member. Dials it if there is none. */
  readonly isConnected: (member: GossipMember) => boolean;
}

/** Whether the leader has yet to take the vote from a dead member, so that the cluster survives what the running ones allow. */
export function hasDeadVoter(standing: Standing): boolean {
  const { selfId, leader, confState, gossip } = standing;
  const of = (id: number): GossipMember | undefined => gossip.find(({ raftId }) => raftId === id);
  const spare = confState.learners.includes(selfId) && of(selfId)?.mayVote ? 1 : 0;
  const running = runningVoters(standing).length;
  return canSurviveMore(confState.voters.length, running, spare, of(leader)?.voterLimit ?? 1);
}

/** Whether a voter is down, and the cluster has a majority only with this node. It has none if all other voters stop, too. */
export function isVoteNeeded(standing: Standing): boolean {
  const { selfId, confState, gossip } = standing;
  const { voters } = confState;
  const running = runningVoters(standing);
  const staying = running.filter((id) => id !== selfId && !gossip.some((one) => one.raftId === id && one.isStopping));
  const hasMajority = 2 * running.length > voters.length && staying.length > 0;
  return (
    voters.includes(selfId) && hasMajority && running.length < voters.length && 2 * staying.length <= voters.length
  );
}

function runningVoters({ selfId, confState, gossip, isConnected }: Standing): readonly number[] {
  const runs = (id: number): boolean =>
    id === selfId || gossip.some((one) => one.raftId === id && one.status === 'alive' && isConnected(one));
  return confState.voters.filter(runs);
}
