import { type Clock, pause } from '#base';
import { DcacheError } from '#protocol/commands';
import type { ReplicatedLog } from '../../log/replicated-log.ts';
import type { GossipMember } from '../membership/membership-view.ts';
import type { Recovery } from './recovery.ts';

export interface ForcedQuorumOptions {
  readonly log: Pick<ReplicatedLog, 'id' | 'leader' | 'status'>;
  readonly recovery: Pick<Recovery, 'survey' | 'force'>;
  /** The members of this cluster in gossip. */
  readonly members: () => readonly GossipMember[];
  readonly clock: Clock;
}

/** How long the members have to respond before they count as lost. */
const surveyDurationMs = 3_000;
/** How long the survivors then have to elect a leader. */
const electionTimeoutMs = 15_000;
/** The interval between survey requests in both phases. */
const pollIntervalMs = 250;

/**
 * Lets the reachable nodes continue with their data, after an operator has declared the others permanently lost. The
 * node with the newest log becomes leader. Resolves when it has removed the lost voters, or rejects with a
 * `DcacheError` (docs/design/membership.md#a-lost-majority).
 */
export async function forceQuorum(options: ForcedQuorumOptions): Promise<void> {
  await electAmong(await findSurvivors(options), options);
}

/** Returns the IDs of this node and of the members that respond. Rejects if any of them has a leader. */
async function findSurvivors({ log, recovery, members, clock }: ForcedQuorumOptions): Promise<Set<number>> {
  const preconditionError = (reason: string): Error =>
    new DcacheError('precondition-failed', `${reason}; nothing was done`);
  const survivorIds = new Set([log.id]);
  const surveyEndMs = clock.monotonicMs() + surveyDurationMs;
  while (clock.monotonicMs() < surveyEndMs) {
    if (log.leader() !== 0) throw preconditionError('the cluster has a leader, so it has not lost its majority');
    const gossip = members();
    const reports = recovery.survey(gossip);
    const memberWithLeader = gossip.find(({ raftId }) => reports.get(raftId)?.hasLeader);
    if (memberWithLeader)
      throw preconditionError(`${memberWithLeader.name} has a leader, so the cluster has not lost its majority`);
    for (const id of reports.keys()) survivorIds.add(id);
    await pause(clock, pollIntervalMs);
  }
  return survivorIds;
}

/** Keeps forcing an election until there is a leader and, if the majority was lost, it has removed the lost voters. */
async function electAmong(
  survivorIds: ReadonlySet<number>,
  { log, recovery, members, clock }: ForcedQuorumOptions,
): Promise<void> {
  const { voters } = log.status().confState;
  const lostVoterIds = voters.filter((id) => !survivorIds.has(id));
  const isMajorityLost = 2 * lostVoterIds.length >= voters.length;
  let obstacle: string | undefined;
  const electionEndMs = clock.monotonicMs() + electionTimeoutMs;
  while (clock.monotonicMs() < electionEndMs) {
    const hasLostVoters = isMajorityLost && log.status().confState.voters.some((id) => lostVoterIds.includes(id));
    if (log.leader() !== 0 && !hasLostVoters) return;
    recovery.survey(members(), survivorIds);
    obstacle = recovery.force(survivorIds);
    await pause(clock, pollIntervalMs);
  }
  const reason =
    voters.length === 0 ? 'this node has no data; run the command on a node that has data' : obstacle || 'try again';
  const survivors = survivorIds.size === 1 ? 'the only remaining node' : `the ${survivorIds.size} remaining nodes`;
  throw new DcacheError('no-leader', `${survivors} failed to elect a leader: ${reason}`);
}
