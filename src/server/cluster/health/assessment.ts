import type { SecurityHealth } from '../../config/security/security.ts';
import { stallMessage } from '../../log/replicated-log.ts';
import { toleratedFailures, type VoterFacts } from './fault-tolerance.ts';
import type { Assessment, BackupHealth, MemberProblem } from './health-report.ts';

export interface MemberFacts {
  readonly id: number;
  readonly name: string;
  /** Whether gossip reports the member as alive. */
  readonly isAlive: boolean;
  readonly isConnected: boolean;
  /** Whether the member has free disk space. */
  readonly hasRoom: boolean;
  /** Whether its log has stopped growing although the leader has more entries. */
  readonly isLogStalled: boolean;
  /** Whether the member has a leader but cannot serve reads. See `NodeHealth`. */
  readonly isStuck: boolean;
  /** Whether the member has recently received a report from the given voter. */
  readonly hasReportFrom: (id: number) => boolean;
  /** Whether its log is in memory. Reliable only for a member with a backup. */
  readonly isInMemory: boolean;
  readonly backup: BackupHealth;
  readonly security?: SecurityHealth | undefined;
}

export interface ClusterFacts
  extends Pick<VoterFacts, 'leader' | 'confState'>,
    Pick<Assessment, 'isCommitStalled' | 'isOutOfSpace'> {
  readonly members: readonly MemberFacts[];
  /** Whether the leader keeps its log on disk. The advice assumes the same for all members. */
  readonly hasDisks: boolean;
  /** Whether the leader has connections to a majority of the voters. */
  readonly hasQuorum: boolean;
  /** Whether writes are rejected because of the memory limit. See `MemoryWatch`. */
  readonly isMemoryFull: boolean;
  /** The reason, if the leader is rejecting writes because of the backup. */
  readonly rejection: string | undefined;
}

/** Caps the warnings, because in a large cluster a single fault can cause one for each member. */
const maxWarnings = 10;

const memoryFullWarning =
  'the cache is full and may not evict its keys, so it rejects new data; delete keys or raise the memory limit';

/**
 * Decides whether the cluster needs an operator. `dcache-client status`, the web UI and the metrics show the result.
 */
export function assessCluster(facts: ClusterFacts): Assessment {
  const { leader, confState, members, isCommitStalled, isOutOfSpace } = facts;
  const byId = new Map(members.map((member) => [member.id, member]));
  const memberOf = (id: number): MemberFacts => byId.get(id)!;
  const areLinked = (a: number, b: number): boolean => memberOf(a).hasReportFrom(b) && memberOf(b).hasReportFrom(a);
  const tolerated = toleratedFailures({
    leader,
    confState,
    areLinked,
    canCommit: (id) => isDependable(memberOf(id)),
    backupVotesFor: (id) => memberOf(id).backup.canVote,
    mayFailOver: (id) => memberOf(id).isInMemory && memberOf(id).backup.reachesStore,
    reachesStore: (id) => memberOf(id).backup.reachesStore,
  });
  const connectedVoters = confState.voters.map(memberOf).filter(({ isAlive, isConnected }) => isAlive && isConnected);
  const problems = new Map<number, MemberProblem>();
  // This is not an outage, because deletions and writes that add no data still succeed.
  const warnings = facts.isMemoryFull ? [memoryFullWarning] : [];
  for (const member of members) {
    const [problem, warning] = problemOf(member, facts.hasDisks) ?? [];
    if (problem) problems.set(member.id, problem);
    if (warning) warnings.push(warning);
    warnings.push(...(member.security?.warnings ?? []));
  }
  for (const [at, voter] of connectedVoters.entries())
    for (const other of connectedVoters.slice(at + 1).filter(({ id }) => !areLinked(voter.id, id))) {
      warnings.push(`${voter.name} and ${other.name} cannot reach each other; check the network between them`);
      for (const { id } of [voter, other]) if (!problems.has(id)) problems.set(id, 'broken link');
    }
  const outage = outageOf(facts);
  return {
    toleratedFailures: outage === undefined ? tolerated : 0,
    isCommitStalled,
    outage,
    isOutOfSpace,
    warnings: warnings.slice(0, maxWarnings),
    problems,
  };
}

/** Whether a member stores new entries, and would return after a restart or a broken connection. */
function isDependable({ isAlive, isConnected, hasRoom, isLogStalled, security }: MemberFacts): boolean {
  return isAlive && isConnected && hasRoom && !isLogStalled && security?.canRestart !== false;
}

/** Returns why the cluster cannot accept writes, or undefined if it can. */
function outageOf(facts: ClusterFacts): string | undefined {
  const voters = facts.members.filter(({ id }) => facts.confState.voters.includes(id));
  if (facts.isOutOfSpace) {
    const votersWithSpace = voters.filter(({ hasRoom, isConnected }) => hasRoom && isConnected);
    return `${votersWithSpace.length} of ${voters.length} voters have free disk space, so the cluster rejects writes; free up space or expand the volumes`;
  }
  if (!facts.hasQuorum)
    return 'the cluster cannot accept writes, because the leader cannot reach a majority of the voters';
  return facts.isCommitStalled ? stallMessage(!facts.hasDisks) : facts.rejection;
}

/** Returns a member's most serious problem and the warning for it, or undefined if the member is healthy. */
function problemOf(
  member: MemberFacts,
  hasDisks: boolean,
): readonly [problem: MemberProblem, warning?: string] | undefined {
  const { name, backup } = member;
  const resources = hasDisks ? 'its disk' : 'its network and CPU';
  // The list of members already shows which ones have failed.
  if (!member.isAlive) return ['failed'];
  if (!member.isConnected)
    return ['not responding', `${name} is not responding to the leader; check its process and its network`];
  if (!member.hasRoom) return ['disk full', `the disk of ${name} is full; free up space or expand the volume`];
  if (member.isLogStalled)
    return ['stalled', `${name} is not storing new entries; unless it is loading a snapshot, check ${resources}`];
  if (member.isStuck)
    return ['not serving', `${name} is too far behind to serve reads; if it does not catch up, check ${resources}`];
  if (backup.problem !== undefined) return ['backup problem', `${name} cannot rely on the backup: ${backup.problem}`];
  if (member.security?.canRestart === false) return ['cannot restart'];
  return undefined;
}
