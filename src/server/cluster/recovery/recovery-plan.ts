import type { ConfState, NodeId } from '#raft';
import type { Identity } from '#state';
import type { GossipMember } from '../membership/membership-view.ts';

/*
 * Plans the recovery from a lost majority. A restarted in-memory voter has lost its log and vote, and returns under a
 * new Raft ID. A voter that has sent a leave notice never returns. If this happens to at least half of the voters at
 * the same time, no leader can ever be elected, so the others continue without them. That must never happen while a
 * leader may exist, or while an unresponsive node may have a newer log. Every node that could know more must therefore
 * respond.
 *
 * A learner may have the newest log. It then leads with the votes of the remaining voters, or alone if there are none,
 * and becomes a voter.
 *
 * For example, the voters are A1, B1 and C1, and B and C restart as B2 and C2. A1 sees their new IDs, and both confirm
 * that they are empty and have no leader. A1 therefore excludes B1 and C1 from majorities, is elected, and adds B2 and
 * C2 as new members. Acknowledged writes were on two of the three voters, but possibly not on A1, so the new term
 * starts empty. If B1 and C1 send leave notices instead, A1 knows where their logs end, and keeps all data if its own
 * log is at least as new.
 */

/** Term and index of the last entry of a log. Both are 0 if it is empty. */
export interface LogEnd {
  readonly lastTerm: number;
  readonly lastIndex: number;
}

/** A node's report on the state of its log. */
export interface DataReport extends LogEnd {
  readonly isInMemory: boolean;
  readonly hasLeader: boolean;
  readonly commitIndex: number;
}

/** The final state that a node reports when it stops permanently. */
export interface LeaveNotice extends LogEnd {
  /** Whether the node has ever excluded voters. If so, it may have acknowledged writes that no majority stored. */
  readonly hasRecovered: boolean;
}

type Voters = Pick<ConfState, 'voters' | 'votersOutgoing'>;

export interface RecoveryView {
  readonly selfId: NodeId;
  readonly own: LogEnd & Pick<DataReport, 'commitIndex'>;
  /** The Raft configuration as of `own.commitIndex`. */
  readonly confState: Voters & Pick<ConfState, 'learners'>;
  /** The voters after each later change in this node's log. A leader may have committed and used any of them. */
  readonly pending: readonly Voters[];
  readonly identityOf: (id: NodeId) => Identity | undefined;
  /** The members of this cluster. */
  readonly gossip: readonly Pick<GossipMember, 'name' | 'status' | 'raftId'>[];
  /** The recent reports from authenticated nodes. */
  readonly reports: ReadonlyMap<NodeId, DataReport>;
  readonly leaveNotices: ReadonlyMap<NodeId, LeaveNotice>;
  /**
   * Whether an operator has declared all nodes outside `gossip` permanently lost. The data is then kept even if stale.
   */
  readonly isForced?: boolean;
  /** Whether a backup can break a tie between two voters. */
  readonly hasWitness?: boolean | undefined;
}

export type RecoveryPlan =
  | {
      /** The voters to exclude: they restarted without their log, stopped permanently, or were declared lost. */
      readonly lost: readonly NodeId[];
      /** Whether this node has every acknowledged write. */
      readonly keepsData: boolean;
    }
  /** What is preventing a recovery, or an empty string if none is needed. */
  | { readonly obstacle: string };

/** Decides whether to elect a leader without the voters that have lost their log. */
export function planRecovery(view: RecoveryView): RecoveryPlan {
  const { selfId, confState, pending, identityOf, gossip, leaveNotices } = view;
  const { voters } = confState;
  const configurations = [confState, ...pending];
  if (configurations.some(({ votersOutgoing }) => votersOutgoing.length > 0))
    return { obstacle: 'a membership change is incomplete' };
  const isRunning = (id: NodeId): boolean =>
    id === selfId ||
    (!leaveNotices.has(id) && gossip.some((member) => member.raftId === id && member.status === 'alive'));
  const lost = voters.filter((id) => !isRunning(id));
  const unaccountedId = lost.find((id) => !leaveNotices.has(id) && !isRestarted(view, id));
  if (unaccountedId !== undefined && !view.isForced)
    return { obstacle: unresponsiveObstacle(identityOf(unaccountedId)?.name ?? unaccountedId) };
  // A majority is still running, so no recovery is needed.
  if (2 * lost.length < voters.length) return { obstacle: '' };

  // Every acknowledged write is stored on a majority, so the newest log among any half of the voters has them all.
  const isHalfRunning = holdsForHalf(view, isRunning);
  // A learner may lead only if fewer than half of the voters are running.
  const isCandidate = (id: NodeId): boolean =>
    !isHalfRunning || configurations.some((config) => config.voters.includes(id));
  if (!isCandidate(selfId)) return { obstacle: 'the remaining voters can elect a leader' };
  const obstacle = findObstacle(view, isCandidate);
  if (obstacle !== undefined) return { obstacle };
  if (view.isForced) return { lost, keepsData: true };

  return { lost, keepsData: hasAllAcknowledgedWrites(view, isRunning) };
}

/** Whether `predicate` holds for at least half of the voters, in the current and in every pending configuration. */
function holdsForHalf({ confState, pending }: RecoveryView, predicate: (id: NodeId) => boolean): boolean {
  return [confState, ...pending].every(({ voters }) => 2 * voters.filter(predicate).length >= voters.length);
}

/** Whether this node is sure to have every acknowledged write, given that no running candidate has a newer log. */
function hasAllAcknowledgedWrites(view: RecoveryView, isRunning: (id: NodeId) => boolean): boolean {
  const { confState, pending, leaveNotices } = view;
  const { voters, learners } = confState;
  const configurations = [confState, ...pending];
  // A member is covered if it is running, or if its leave notice shows that its log was no newer than this node's. Such
  // a notice counts as a vote, unless a lost member may have led without a majority (`mayHaveLed`).
  const isCovered = (id: NodeId): boolean =>
    isRunning(id) || compareLogs(leaveNotices.get(id) ?? unknownLogEnd, view.own) <= 0;
  // With two voters, the backup breaks ties. The lost voter may have won that tiebreak and continued alone, and only
  // the backup would show that.
  if (view.hasWitness && configurations.some((config) => config.voters.length === 2 && !config.voters.every(isCovered)))
    return false;
  if (holdsForHalf(view, isRunning)) return true;
  const mayHaveLed = (id: NodeId): boolean => !isCovered(id) && (leaveNotices.get(id)?.hasRecovered ?? true);
  return holdsForHalf(view, isCovered) && ![...voters, ...learners].some(mayHaveLed);
}

/**
 * How this node's log compares with the logs of the responding members.
 *
 *   complete  it has every acknowledged write, and no majority is left to elect a leader
 *   behind    another voter has a newer log
 */
export type LogRank = 'complete' | 'behind' | 'unknown';

/**
 * Compares this node's log with the reported logs. Half of the voters overlap every majority, so the newest log among
 * them has every acknowledged write.
 */
export function rankLog(view: Pick<RecoveryView, 'selfId' | 'own' | 'confState' | 'pending' | 'reports'>): LogRank {
  const { selfId, own, confState, pending, reports } = view;
  const voterSets = [confState, ...pending]
    .flatMap(({ voters, votersOutgoing }) => [voters, votersOutgoing])
    .filter(({ length }) => length > 0);
  const isVoter = (id: NodeId): boolean => voterSets.some((voters) => voters.includes(id));
  if ([...reports].some(([id, report]) => isVoter(id) && compareLogs(report, own) > 0)) return 'behind';
  if (!isVoter(selfId) || [...reports.values()].some(({ hasLeader }) => hasLeader)) return 'unknown';
  // The surplus is 0 if exactly half of a set has responded: enough to have every write, but too few to elect a leader.
  const surplus = voterSets.map(
    (voters) => 2 * voters.filter((id) => id === selfId || reports.has(id)).length - voters.length,
  );
  return Math.min(...surplus) === 0 ? 'complete' : 'unknown';
}

/** Whether a new process is running under this member's name. */
function isRestarted({ identityOf, gossip }: RecoveryView, id: NodeId): boolean {
  const name = identityOf(id)?.name;
  const isReplaced = gossip.some((member) => member.name === name && member.status === 'alive');
  return isReplaced && !gossip.some((member) => member.raftId === id);
}

/** Returns why this node must not recover: another node may have newer information, or takes precedence. */
function findObstacle(view: RecoveryView, isCandidate: (id: NodeId) => boolean): string | undefined {
  const { selfId, own, confState, gossip, reports, leaveNotices } = view;
  const { voters, learners } = confState;
  for (const { name, status, raftId } of gossip) {
    if (raftId === selfId || status === 'left' || leaveNotices.has(raftId)) continue;
    const report = reports.get(raftId);
    if (!report) return unresponsiveObstacle(name);
    if (report.hasLeader) return `${name} still has a leader`;
    if (!report.isInMemory && !view.isForced) return `${name} keeps its log on disk`;
    if (!isCandidate(raftId)) continue;
    // If the logs are equal, prefer the higher commit index, because that node may have a newer configuration.
    const order = compareLogs(report, own) || report.commitIndex - own.commitIndex;
    if (order > 0) return `${name} has a newer log, and is responsible for the recovery`;
    // Break ties so that only one learner tries to lead, because it may not need any votes.
    const takesPrecedence = voters.includes(raftId) || (learners.includes(raftId) && raftId < selfId);
    if (order === 0 && takesPrecedence && !voters.includes(selfId))
      return `${name} has the same log, and is responsible for the recovery`;
  }
  return undefined;
}

const unresponsiveObstacle = (name: string | NodeId): string => `${name} is not responding, and may have newer data`;

/** The assumed log end of a node that has not reported one. It is newer than any real log. */
const unknownLogEnd: LogEnd = { lastTerm: Number.POSITIVE_INFINITY, lastIndex: 0 };

/** Positive if `log` is newer, as in an election. (Raft §5.4.1) */
function compareLogs(log: LogEnd, other: LogEnd): number {
  return log.lastTerm - other.lastTerm || log.lastIndex - other.lastIndex;
}
