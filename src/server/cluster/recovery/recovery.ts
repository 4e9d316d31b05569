import { ByteReader, ByteWriter, type Clock, type Logger, settingName } from '#base';
import { type Command, CommandType, encodeLogEntry, idempotentSalvageLevel, librariesKey } from '#protocol/commands';
import type { Directory } from '#state';
import type { EvictionPolicy } from '#store';
import type { LogTime } from '../../log/log-time.ts';
import type { RaftReplicatedLog } from '../../log/replicated-log.ts';
import type { GossipMember } from '../membership/membership-view.ts';
import { ForwardFrame, type FrameSender } from '../peers/forwarder.ts';
import {
  type DataReport,
  type LeaveNotice,
  type LogEnd,
  type LogRank,
  planRecovery,
  type RecoveryPlan,
  rankLog,
} from './recovery-plan.ts';
import { epochOf, hasMissedTakeover, takeoverTermOf } from './takeover.ts';

/** The connections to the other members. */
export interface MemberLinks extends FrameSender {
  /** Returns whether an authenticated connection to the node is open, and dials the node if not. */
  ensureConnected(id: number, name: string): boolean;
}

export interface RecoveryOptions {
  readonly log: Pick<RaftReplicatedLog, 'id' | 'leader' | 'status' | 'forsakeVoters' | 'pendingMembers'>;
  /** The members of this cluster in gossip. */
  readonly members: () => readonly GossipMember[];
  readonly leaveNotices: ReadonlyMap<number, LeaveNotice>;
  readonly links: MemberLinks;
  readonly directory: () => Pick<Directory, 'get'>;
  readonly time: Pick<LogTime, 'stamp'>;
  /** Returns the value of `librariesKey`: the functions and stored settings, which survive a reset of the data. */
  readonly libraries: () => Uint8Array | undefined;
  readonly eviction: () => EvictionPolicy;
  /** Returns the feature level that a connected node has reported. */
  readonly featureOf: (id: number) => number | undefined;
  readonly isInMemory: boolean;
  /** Whether a backup can break a tie between two voters. */
  readonly hasWitness?: boolean;
  /** Returns why the cluster must not accept a loss, or undefined if it may. Lossless recoveries are always allowed. */
  readonly resetObstacle: () => string | undefined;
  /** Called once if an operator has forced a quorum (a takeover) and the cluster has continued without this node. */
  readonly onAbandoned: () => void;
  /** Called when this node has become the leader through a takeover, which may have lost acknowledged writes. */
  readonly onTakeover: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Returns why a cluster that has lost its majority must not continue with a loss, or undefined if it may. */
export function describeResetObstacle(
  settings: { readonly lostMajority: string; readonly backup?: string },
  isBackupShared: boolean,
): string | undefined {
  if (settings.lostMajority !== 'renew') return '--lost-majority=wait keeps the old data until an operator decides';
  if (settings.backup && !isBackupShared) return 'its members do not share one backup location, so it cannot fail over';
  // The backup may have writes that the survivors lack. See `cluster-action.ts`.
  return settings.backup && `it will fail over through its backup after ${settingName('backup-takeover')}`;
}

const ReportFlag = { isInMemory: 1, hasLeader: 2 } as const;
/** The size of an encoded report: one byte of flags and four 64-bit numbers. */
const reportBytes = 33;

/** A member's response to a survey. */
interface Report extends DataReport {
  /** The sender's current Raft term. */
  readonly term: number;
}

/** How long another node's report remains valid, in milliseconds. */
const reportTtlMs = 3_000;

/**
 * Handles the loss of a majority of the voters. Every decision is based on a survey, in which the members exchange
 * reports on the state of their logs. This class sends, answers and encodes those surveys.
 *
 * If at least half of an in-memory cluster's voters have lost their log, `attempt` excludes them (see
 * `recovery-plan.ts`). Each remaining voter runs it independently, and an election then decides which of them leads.
 *
 * `force` does the same after an operator has declared the other nodes lost, which is called a takeover. A takeover
 * abandons the nodes that did not take part: `checkTerm` detects that this node is one of them, and `pollAdmission`
 * keeps them from rejoining.
 *
 * `pollLogRank` tells a failover through the backup whether this node has the most complete log.
 */
export class Recovery {
  readonly #options: RecoveryOptions;
  readonly #reports = new Map<number, { readonly report: Report; readonly atMs: number }>();
  #hasRecovered = false;
  /** Where this node's log ended when it was counted as a survivor of a takeover. */
  #survivingLog: LogEnd | undefined;
  /** The lowest term of the takeover in which this node is a candidate. Undefined once any leader is elected. */
  #takeoverTerm: number | undefined;
  #isAbandoned = false;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  /** Whether this node has ever excluded voters. */
  get hasRecovered(): boolean {
    return this.#hasRecovered;
  }

  /**
   * Asks all members for the state of their logs, and excludes the lost voters once the reports show that this is safe.
   * Call this repeatedly while there is no leader. Returns what is preventing the recovery, or undefined once the lost
   * voters have been excluded.
   */
  attempt(): string | undefined {
    const { log, resetObstacle, isInMemory, time, logger, directory, members, leaveNotices } = this.#options;
    if (!isInMemory) return 'this node keeps its log on disk';
    const plan = this.#surveyAndPlan(members(), { isForced: false });
    if ('obstacle' in plan) return plan.obstacle;
    const lost = plan.lost.map((id) => directory().get(id)?.name ?? String(id)).sort();
    const obstacle = plan.keepsData ? undefined : resetObstacle();
    if (obstacle !== undefined) return obstacle;
    this.#hasRecovered = true;
    const cause = plan.lost.some((id) => leaveNotices.has(id)) ? 'stopped permanently' : 'restarted without data';
    if (plan.keepsData) {
      logger.warn(
        { lost },
        `${lost.join(' and ')} ${cause}; the remaining members have every acknowledged write, and are electing a leader among themselves`,
      );
      log.forsakeVoters(plan.lost);
      return undefined;
    }
    const { commands, outcome } = this.#planRenewal();
    logger.warn(
      { lost },
      `a majority of the voters (${lost.join(', ')}) ${cause}; acknowledged writes may be lost, ${outcome}`,
    );
    log.forsakeVoters(plan.lost, encodeLogEntry({ stampMs: time.stamp(), commands }));
    return undefined;
  }

  /**
   * Returns the new leader's first entry after acknowledged writes may have been lost, and its description for the log.
   * An empty cache is still correct, but a stale cache is not. A cluster that never evicts is not a cache: its keys
   * cannot be loaded again, so it keeps them.
   */
  #planRenewal(): { readonly commands: Command[]; readonly outcome: string } {
    const { eviction, featureOf, libraries } = this.#options;
    if (eviction() === 'none') {
      // Version 0.14.0 cannot read the higher level. Every running member has just sent a report.
      const level = idempotentSalvageLevel;
      const areAllUpgraded = this.#reports.keys().every((id) => (featureOf(id) ?? 0) >= level);
      return {
        commands: [...(areAllUpgraded ? [{ type: CommandType.raise, level }] : []), { type: CommandType.salvage }],
        outcome: "and deleted keys may return; the cluster continues with this node's keys",
      };
    }
    // Clear the data, and then restore the functions and stored settings.
    const commands: Command[] = [{ type: CommandType.renew }];
    const value = libraries();
    if (value) commands.push({ type: CommandType.set, key: librariesKey, value, ttlMs: 0, flags: 0 });
    return { commands, outcome: 'so the cluster resets to an empty state' };
  }

  /**
   * Like `attempt`, after an operator has declared that only the nodes in `survivorIds` are left (`forced-quorum.ts`).
   * Returns what prevents this node from leading them.
   */
  force(survivorIds: ReadonlySet<number>): string | undefined {
    const { log, members, directory, logger } = this.#options;
    if (log.leader() !== 0) return undefined;
    this.#survivingLog = log.status();
    const survivors = members().filter(({ raftId }) => survivorIds.has(raftId));
    const plan = this.#surveyAndPlan(survivors, { isForced: true });
    if ('obstacle' in plan) return plan.obstacle;
    if (plan.lost.every((id) => log.status().forsaken.has(id))) return undefined;
    this.#hasRecovered = true;
    const lost = plan.lost.map((id) => directory().get(id)?.name ?? String(id)).sort();
    logger.warn(
      { lost },
      `an operator forced a quorum without ${lost.join(', ')}; the remaining members are continuing with their ` +
        'data, which may be missing the last acknowledged writes',
    );
    // The others must know that they are survivors before they see the new term.
    this.survey(survivors, survivorIds);
    this.#takeoverTerm = takeoverTermOf(log.status());
    log.forsakeVoters(plan.lost, undefined, this.#takeoverTerm);
    return undefined;
  }

  /** Reports a takeover that has elected this node. Only the winner does, so that each takeover counts once. */
  onLeaderElected(leader: number, term: number): void {
    if (this.#takeoverTerm === undefined) return;
    if (leader === this.#options.log.id && term >= this.#takeoverTerm) this.#options.onTakeover();
    this.#takeoverTerm = undefined;
  }

  /**
   * Checks another node's term. Returns false if it shows that a forced takeover has left this node behind. The first
   * such term triggers `onAbandoned`.
   */
  checkTerm(term: number): boolean {
    const ownStatus = this.#options.log.status();
    // If the log has changed since this node was counted as a survivor, that takeover no longer covers it.
    const isSurvivor =
      this.#survivingLog?.lastTerm === ownStatus.lastTerm && this.#survivingLog.lastIndex === ownStatus.lastIndex;
    if (!this.#isAbandoned && !isSurvivor && hasMissedTakeover(ownStatus, term)) {
      this.#isAbandoned = true;
      this.#options.onAbandoned();
    }
    return !this.#isAbandoned;
  }

  /**
   * Returns whether the leader may add a node. After a takeover, this requests the node's report and returns false
   * until it arrives, so call this repeatedly. If the report shows that the node was abandoned, this tells it to stop.
   */
  pollAdmission(node: GossipMember): boolean {
    const { log, links } = this.#options;
    const { term } = log.status();
    // Epoch 0 means that this cluster has never had a takeover.
    if (epochOf(term) === 0) return true;
    const report = this.survey([node]).get(node.raftId);
    if (!report) return false;
    if (!hasMissedTakeover(report, term)) return true;
    // Send this node's report, whose term tells the other node that it was abandoned and must stop.
    links.sendFrame(node.raftId, ForwardFrame.dataResponse, this.#encodeOwnReport());
    return false;
  }

  /**
   * Requests a report from each of these members, and returns the recent reports. Members listed in `survivorIds` also
   * call `force`. The request frame is that list of IDs, which is empty unless a quorum is being forced:
   *
   *     request  { survivorId:u64 }*
   */
  survey(members: readonly GossipMember[], survivorIds: Iterable<number> = []): ReadonlyMap<number, Report> {
    const { log, links, leaveNotices, clock } = this.#options;
    const reports = new Map<number, Report>();
    const nowMs = clock.monotonicMs();
    for (const [id, { report, atMs }] of this.#reports) {
      if (nowMs - atMs >= reportTtlMs) this.#reports.delete(id);
      else reports.set(id, report);
    }
    const request = new ByteWriter();
    for (const id of survivorIds) request.u64(id);
    for (const { raftId, name, status } of members) {
      if (raftId === log.id || status !== 'alive' || leaveNotices.has(raftId)) continue;
      // Use reports only from nodes that are connected and authenticated.
      if (links.ensureConnected(raftId, name)) links.sendFrame(raftId, ForwardFrame.dataRequest, request.copy());
      else reports.delete(raftId);
    }
    return reports;
  }

  /**
   * Compares this node's log with the other members' logs. Call this repeatedly while there is no leader, because it
   * uses the responses to earlier calls.
   */
  pollLogRank(): LogRank {
    const { log, members } = this.#options;
    const reports = this.survey(members());
    const ownStatus = log.status();
    if (ownStatus.appliedIndex < ownStatus.commitIndex) return 'unknown';
    return rankLog({
      selfId: log.id,
      own: ownStatus,
      confState: ownStatus.confState,
      pending: log.pendingMembers(),
      reports,
    });
  }

  /**
   * Returns the response to another node's `survey`. First calls `force` if the request lists this node as a survivor.
   * Throws a `BytesError` if the request is malformed.
   */
  handleSurvey(request: Uint8Array): Uint8Array {
    const survivorIds = new Set<number>();
    const reader = new ByteReader(request);
    while (reader.remaining > 0) survivorIds.add(reader.u64());
    if (survivorIds.has(this.#options.log.id)) this.force(survivorIds);
    return this.#encodeOwnReport();
  }

  /** Encodes this node's report: `flags:u8 | lastTerm:u64 | lastIndex:u64 | commitIndex:u64 | term:u64`. */
  #encodeOwnReport(): Uint8Array {
    const { log, isInMemory } = this.#options;
    const { lastTerm, lastIndex, commitIndex, term } = log.status();
    return new ByteWriter(reportBytes)
      .u8((isInMemory ? ReportFlag.isInMemory : 0) | (log.leader() !== 0 ? ReportFlag.hasLeader : 0))
      .u64(lastTerm)
      .u64(lastIndex)
      .u64(commitIndex)
      .u64(term)
      .copy();
  }

  /** Records another node's response to `survey`, and stops this node if it shows that this node was abandoned. */
  receive(from: number, payload: Uint8Array): void {
    const reader = new ByteReader(payload);
    const flags = reader.u8();
    const report = {
      isInMemory: (flags & ReportFlag.isInMemory) !== 0,
      hasLeader: (flags & ReportFlag.hasLeader) !== 0,
      lastTerm: reader.u64(),
      lastIndex: reader.u64(),
      commitIndex: reader.u64(),
      term: reader.u64(),
    };
    this.#reports.set(from, { report, atMs: this.#options.clock.monotonicMs() });
    // If the sender has no leader, an operator may be retrying the takeover, which could still include this node.
    if (report.hasLeader) this.checkTerm(report.term);
  }

  /** Surveys `members`, and plans a recovery from the reports that have arrived so far. */
  #surveyAndPlan(members: readonly GossipMember[], { isForced }: { isForced: boolean }): RecoveryPlan {
    const { log, directory, leaveNotices } = this.#options;
    const reports = this.survey(members);
    const status = log.status();
    if (status.appliedIndex < status.commitIndex) return { obstacle: 'this node is still applying its log' };
    return planRecovery({
      selfId: log.id,
      own: status,
      confState: status.confState,
      pending: log.pendingMembers(),
      identityOf: (id) => directory().get(id),
      gossip: members,
      reports,
      leaveNotices,
      isForced,
      hasWitness: this.#options.hasWitness,
    });
  }
}
