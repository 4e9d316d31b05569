import { type Clock, equalBytes, timeoutScale } from '#base';
import type { MemberProgress, RaftStatus } from '#raft';
import type { SecurityHealth } from '../../config/security/security.ts';
import type { RaftReplicatedLog } from '../../log/replicated-log.ts';
import type { VolumeGate } from '../../log/volume-gate.ts';
import { announcementOf, type PoolMember } from '../gossip/announcement.ts';
import type { LostNodes } from '../membership/lost-nodes.ts';
import { ForwardFrame } from '../peers/forwarder.ts';
import type { Peers } from '../peers/peers.ts';
import type { WriteLosses } from '../recovery/write-losses.ts';
import { assessCluster, type MemberFacts } from './assessment.ts';
import { type Assessment, type BackupHealth, decodeReport, encodeReport, type HealthReport } from './health-report.ts';
import { LagWatch } from './lag-watch.ts';
import { type MemoryUsage, MemoryWatch } from './memory-watch.ts';
import { NodeHealth } from './node-health.ts';
import { StallWatch } from './stall-watch.ts';

/** The interval between reports, in milliseconds. A report that has changed is sent immediately. */
const intervalMs = 1_000;
/** After this many intervals, a report is outdated, and a log without progress is stalled. */
const maxMissedIntervals = 3 * timeoutScale;
const mib = 1_048_576;

const noBackup: BackupHealth = { canVote: false, reachesStore: false, problem: undefined };
const unknownAssessment: Assessment = {
  toleratedFailures: 0,
  isCommitStalled: false,
  outage: undefined,
  isOutOfSpace: false,
  warnings: [],
  problems: new Map(),
};

export interface ClusterHealthOptions {
  readonly log: Pick<RaftReplicatedLog, 'id' | 'isLeader' | 'leader' | 'status'> & {
    readonly node: { readonly rejectsForSpace: boolean };
  };
  readonly links: Pick<Peers, 'sendFrame' | 'ensureConnected'>;
  readonly gossip: () => readonly PoolMember[];
  readonly nameOf: (id: number) => string | undefined;
  /** Returns undefined if there is no backup. `rejection` is set while the backup is blocking writes. */
  readonly backup: () => { readonly health: BackupHealth; readonly rejection: string | undefined } | undefined;
  readonly security?: { readonly health: SecurityHealth } | undefined;
  readonly volume: () => Pick<VolumeGate, 'isFull' | 'maxBytes'>;
  readonly memory: () => MemoryUsage;
  readonly lostNodes: Pick<LostNodes, 'down' | 'poll'>;
  readonly writeLosses: Pick<WriteLosses, 'last' | 'merge'>;
  readonly hasDisks: boolean;
  readonly clock: Clock;
}

interface ReceivedReport {
  readonly report: HealthReport;
  readonly bytes: Uint8Array;
  /** The report's age, in intervals. */
  age: number;
}

/**
 * Exchanges health reports among the voters, and between the leader and each learner. Reports use Raft's connections,
 * so their arrival shows that an election would work. The leader assesses the cluster and includes the result in its
 * reports (docs/design/membership.md#fault-tolerance).
 */
export class ClusterHealth {
  /** Detects whether this node itself is stuck. */
  readonly node: NodeHealth;
  readonly #options: ClusterHealthOptions;
  readonly #receivedReports = new Map<number, ReceivedReport>();
  /** The last report sent to each member during this interval. */
  readonly #sentReports = new Map<number, Uint8Array>();
  /** Detects members whose log has stopped growing. */
  readonly #stalls = new StallWatch(maxMissedIntervals);
  /** Detects a leader whose commit index is not keeping up with its log. */
  readonly #commits = new LagWatch(maxMissedIntervals);
  readonly #memory: MemoryWatch;
  /** The members with a large message transfer, in either direction, that has advanced during this interval. */
  readonly #transferringIds = new Set<number>();
  /** The applied index, sampled once per interval so that the report does not change with every write. */
  #appliedIndex = 0;
  #stopTimer: (() => void) | undefined;

  constructor(options: ClusterHealthOptions) {
    this.#options = options;
    this.#memory = new MemoryWatch(options.clock);
    this.node = new NodeHealth(() => options.log.status(), maxMissedIntervals, intervalMs);
  }

  start(): void {
    this.#stopTimer = this.#options.clock.every(intervalMs, () => this.#tick());
  }

  stop(): void {
    this.#stopTimer?.();
    this.#stopTimer = undefined;
  }

  /**
   * The cluster's health. The leader computes it, and a follower takes it from the leader's last report. Computing it
   * may dial members that are not connected.
   */
  get assessment(): Assessment {
    const { log } = this.#options;
    if (log.isLeader) return this.#assess(log.status());
    return this.#reportOf(log.leader())?.assessment ?? unknownAssessment;
  }

  /** Records a peer's health report. Throws a `BytesError` if it is malformed. */
  receive(from: number, payload: Uint8Array): void {
    const lastReceived = this.#receivedReports.get(from);
    if (lastReceived && equalBytes(lastReceived.bytes, payload)) lastReceived.age = 0;
    else {
      const report = decodeReport(payload);
      this.#receivedReports.set(from, { report, bytes: new Uint8Array(payload), age: 0 });
      if (report.loss) this.#options.writeLosses.merge(report.loss);
      if (report.down)
        this.#options.lostNodes.down.merge(report.down, /* isFromLeader */ report.assessment !== undefined);
      this.update();
    }
  }

  /**
   * Records progress on a large message to or from a member. Reports and log entries are queued behind that message, so
   * their absence is not a fault.
   */
  onTransfer(id: number): void {
    this.#transferringIds.add(id);
    const lastReceived = this.#receivedReports.get(id);
    if (lastReceived) lastReceived.age = 0;
  }

  onConnect(id: number): void {
    this.#sentReports.delete(id);
    this.#sendReport((to) => to === id);
  }

  onDisconnect(id: number): void {
    if (this.#receivedReports.delete(id)) this.update();
  }

  /** Sends the report to any new recipients, and connects to them. Call this when the leader or the members change. */
  onMembersChange(): void {
    this.#sendReport((to) => this.#receivedReports.has(to) || !this.#sentReports.has(to));
  }

  /** If this node's report has changed, sends it to the members from which this node has a current report. */
  update(): void {
    if (this.#receivedReports.size > 0) this.#sendReport((to) => this.#receivedReports.has(to));
  }

  /** Runs once per interval. Samples the members' progress, drops outdated reports, and sends this node's report. */
  #tick(): void {
    const { log, lostNodes, memory } = this.#options;
    lostNodes.poll();
    // A follower samples the memory too, so that it knows about earlier rejections when it becomes the leader.
    this.#memory.checkFull(memory());
    const { progress, commitIndex, appliedIndex, lastIndex } = log.status();
    this.#appliedIndex = appliedIndex;
    this.node.observe(this.#reportOf(log.leader()));
    for (const [id, received] of this.#receivedReports)
      if (++received.age > maxMissedIntervals) this.#receivedReports.delete(id);
    const isReceiving = ({ id, matchIndex }: MemberProgress): boolean =>
      matchIndex < lastIndex && this.#transferringIds.has(id);
    const matchIndexes = progress
      .filter((member) => !isReceiving(member))
      .map(({ id, matchIndex }) => [id, matchIndex] as const);
    this.#stalls.observe(matchIndexes, lastIndex);
    const awaitsTransfer = progress.some((member) => !member.isLearner && isReceiving(member));
    if (!log.isLeader || awaitsTransfer) this.#commits.reset();
    else this.#commits.observe(commitIndex, lastIndex);
    this.#transferringIds.clear();
    this.#sentReports.clear();
    this.#sendReport(() => true);
  }

  /**
   * Sends this node's report to the members that `shouldSendTo` selects, unless they already received the same report
   * in this interval.
   */
  #sendReport(shouldSendTo: (id: number) => boolean): void {
    const isRunning = this.#stopTimer !== undefined;
    if (!isRunning) return;
    const { log, links, backup, lostNodes } = this.#options;
    const status = log.status();
    const voters = votersOf(status);
    // The leader reports to all members, another voter to all voters, and a learner only to the leader.
    const followerPartners = voters.includes(log.id) ? voters : [log.leader()];
    const partners = log.isLeader ? membersOf(status) : followerPartners;
    const receivers = partners.filter((id) => id !== log.id && shouldSendTo(id));
    if (receivers.length === 0) return;
    const bytes = encodeReport({
      heard: partners.filter((id) => this.#receivedReports.has(id)),
      backup: backup()?.health ?? noBackup,
      isStuck: this.node.checkStuck() !== undefined,
      appliedIndex: this.#appliedIndex,
      assessment: log.isLeader ? this.#assess(status) : undefined,
      down: lostNodes.down.record,
      security: this.#options.security?.health,
      loss: this.#options.writeLosses.last,
    });
    const liveMembers = this.#liveMembers();
    for (const id of receivers) {
      const lastSent = this.#sentReports.get(id);
      if (lastSent && equalBytes(lastSent, bytes)) continue;
      this.#sentReports.set(id, bytes);
      const member = liveMembers.get(id);
      if (this.#receivedReports.has(id) || (member && links.ensureConnected(id, member.name)))
        links.sendFrame(id, ForwardFrame.health, bytes);
    }
  }

  /** Assesses the cluster on the leader. This may dial members that are not connected, and clears a commit lag that has ended. */
  #assess(status: RaftStatus): Assessment {
    const { log, nameOf } = this.#options;
    const { health = noBackup, rejection } = this.#options.backup() ?? {};
    const liveMembers = this.#liveMembers();
    const volume = this.#options.volume();
    const isVolumeFull = volume.isFull;
    const { voters } = status.confState;
    const factsOf = (id: number): MemberFacts => {
      const isSelf = id === log.id;
      const member = liveMembers.get(id);
      const report = this.#reportOf(id);
      const progress = status.progress.find((entry) => entry.id === id);
      const heard = isSelf ? [...this.#receivedReports.keys()] : report?.heard;
      const { disk, diskMib = Number.POSITIVE_INFINITY } = member ? announcementOf(member) : {};
      // When the cluster's volume limit is reached, blame the members whose capacity does not exceed that limit.
      const isVolumeBottleneck = isVolumeFull && (voters.length === 1 ? isSelf : diskMib * mib <= volume.maxBytes);
      return {
        id,
        name: nameOf(id) ?? String(id),
        isAlive: isSelf || member !== undefined,
        isConnected: isSelf || report !== undefined,
        hasRoom: !isVolumeBottleneck && (isSelf ? !status.isDiskFull : progress?.hasRoom !== false),
        isStuck: report?.isStuck ?? false,
        isLogStalled: this.#stalls.isStalled(id, progress?.matchIndex),
        hasReportFrom: (other) => heard?.includes(other) ?? false,
        isInMemory: member !== undefined && disk === undefined,
        backup: isSelf ? health : (report?.backup ?? noBackup),
        security: isSelf ? this.#options.security?.health : report?.security,
      };
    };
    this.#commits.clearIfCaughtUp(status.commitIndex);
    const isLogFull = log.node.rejectsForSpace;
    return assessCluster({
      leader: log.leader(),
      confState: status.confState,
      members: membersOf(status).map(factsOf),
      isCommitStalled: this.#commits.isLagging && !isLogFull,
      isOutOfSpace: isLogFull || isVolumeFull,
      hasDisks: this.#options.hasDisks,
      hasQuorum: this.#checkQuorum(status),
      isMemoryFull: this.#memory.checkFull(this.#options.memory()),
      rejection,
    });
  }

  /**
   * Whether the leader is connected to a majority. Raft itself notices the loss only after an election timeout. If too
   * few voters have sent reports, this dials the silent voters.
   */
  #checkQuorum({ id: self, confState, forsaken }: RaftStatus): boolean {
    const { links, nameOf } = this.#options;
    // "Forsaken" voters have been declared lost, and no longer count toward the quorum.
    const voters = confState.voters.filter((id) => !forsaken.has(id));
    const silent = voters.filter((id) => id !== self && !this.#receivedReports.has(id));
    const areMinority = (ids: readonly number[]): boolean => ids.length === 0 || 2 * ids.length < voters.length;
    return areMinority(silent) || areMinority(silent.filter((id) => !links.ensureConnected(id, nameOf(id) ?? '')));
  }

  #reportOf(id: number): HealthReport | undefined {
    return this.#receivedReports.get(id)?.report;
  }

  /** The live members of the gossip pool, by Raft ID. */
  #liveMembers(): Map<number | undefined, PoolMember> {
    const liveMembers = this.#options.gossip().filter(({ status }) => status === 'alive');
    return new Map(liveMembers.map((member) => [announcementOf(member).raftId, member]));
  }
}

function votersOf({ confState }: RaftStatus): number[] {
  return [...new Set([...confState.voters, ...confState.votersOutgoing])];
}

function membersOf(status: RaftStatus): number[] {
  return [...votersOf(status), ...status.confState.learners];
}
