import { BackupError } from '#backup';
import { assert, pause } from '#base';
import { DcacheError } from '#protocol/commands';
import type { BackupView, ClusterAction } from '../../cluster/bootstrap/cluster-action.ts';
import { logRepeatIntervalMs } from '../../cluster/bootstrap/cluster-watch.ts';
import type { LogRank } from '../../cluster/recovery/recovery-plan.ts';
import type { BackupContext } from '../backup-context.ts';
import { hasNetwork } from '../lease/writer-hosts.ts';
import { electionMs, type FailoverFacts, obstacleOf, untilUnresponsiveMs, viewOf } from '../policy/failover-policy.ts';
import {
  becomeMember,
  beginClaim,
  changeLeader,
  expectState,
  type FailoverState,
  finishReading,
  hasUnsavedTail,
  isMemberWithLeader,
  isStandby,
  joinWriter,
  type Restart,
  type RetirementCause,
  retire,
  type Verdict,
} from '../policy/failover-state.ts';
import { startupCheckTimeoutMs } from '../start/disk-check.ts';
import { startFromBackup } from '../start/restore.ts';
import { cannotJoinWarning, missingVolumeWarning, newerDiskWarning } from '../start/start-advice.ts';
import { hasPlacementChanged } from '../upload/upload-plan.ts';
import { ForeignBackupError } from '../upload/uploader.ts';
import type { Handover } from './handover.ts';
import { LivenessProbe } from './liveness-probe.ts';
import type { LocationCheck } from './location-check.ts';
import { retireNode } from './retirement.ts';

/** Delay before trying a writer's alternative addresses, because its advertised address is usually the right one. */
const alternateAddressDelayMs = 1_500;

export interface FailoverOptions {
  /** The state passed on by the node that this one replaces. Undefined for a server's first node. */
  readonly restart: Restart | undefined;
  /** Replaces this node with an empty one. */
  readonly onRestart: (restart: Restart) => void;
}

/**
 * Drives failover: polls the object store, collects the facts, and executes the action that `decideAction` returns. The
 * writer is the cluster that currently owns the backup, and a standby is a node that is waiting to join or replace it.
 * `failover-state.ts` defines the states, and `failover-policy.ts` the thresholds.
 *
 * The backup is a chain of records, whose newest is the `head`. A standby tests the writer by storing a probe, to which
 * a live writer responds with heartbeats. A verdict is the standby's justification for claiming the backup.
 */
export class FailoverController {
  readonly #context: BackupContext;
  readonly #handover: Handover;
  readonly #options: FailoverOptions;
  readonly #locationCheck: LocationCheck;
  readonly #probe: LivenessProbe;
  #state: FailoverState;
  /** True until this process has served clients. Only such a process may request a handover. */
  #isNewProcess: boolean;
  /** Whether this process has started with the data of an earlier process. Set by `open`. */
  #hasStartedWithData = false;
  #isStopping = false;
  /** The number of pending `permitFailover` calls. */
  #waitingOperatorCount = 0;
  /** How this node's log compares with the other members' logs. Updated only while there is no leader. */
  #logRank: LogRank = 'unknown';
  /** The monotonic time at which each obstacle was last logged. */
  readonly #lastWarningAtMs = new Map<string, number>();
  /** A full poll checks for new records and probes. Other polls read only the handover request. */
  #lastFullPollAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: BackupContext, handover: Handover, location: LocationCheck, options: FailoverOptions) {
    this.#locationCheck = location;
    this.#context = context;
    this.#handover = handover;
    this.#options = options;
    this.#probe = new LivenessProbe(context);
    this.#state = options.restart?.state ?? { name: 'reading' };
    this.#isNewProcess = options.restart?.isNewProcess ?? !context.hooks.hasServed;
    context.changes.listen(() => this.#recordProgressAndDiscover());
  }

  get state(): FailoverState {
    return this.#state;
  }

  get isStandby(): boolean {
    return isStandby(this.#state);
  }

  /** Returns the backup's state as input for `decideAction`. */
  view(): BackupView {
    return viewOf(this.facts());
  }

  /** Collects the current inputs of the failover policy, without accessing the object store. */
  facts(): FailoverFacts {
    const { chain, uploader, node, replica, localNode, hosts, settings, timing, clock } = this.#context;
    const { raftId, hasHistory } = localNode.openLog;
    const voters = replica.status()?.confState.voters ?? [];
    const nonVoterRole = replica.isMember ? 'learner' : 'none';
    return {
      state: this.#state,
      nowMs: clock.monotonicMs(),
      last: chain.head,
      hasNewerFormat: chain.newerFormat !== undefined,
      isRequested: chain.isRequested,
      hasWritten: chain.checkWrittenBy(node.cluster()),
      isSeparate:
        !this.#locationCheck.isShared || (this.#waitingOperatorCount === 0 && chain.hasAlwaysBeenEmpty(node.cluster())),
      hasDiverged: uploader.hasDiverged,
      isLeader: node.leaderTerm() !== undefined,
      probe: this.#probe.result,
      takeoverMs: timing.takeoverMs,
      usesDiscovery: localNode.discovery !== undefined,
      hasPeers: settings.join.length > 0,
      seesWriter: localNode.membersOf(chain.head?.cluster).length > 0,
      isNewProcess: this.#isNewProcess,
      role: voters.includes(raftId) ? 'voter' : nonVoterRole,
      voters: voters.length,
      isVolatile: (settings.inMemory || settings.isForOneBoot === true) && settings.lostMajority === 'renew',
      isUnadmitted: this.#options.restart !== undefined && !hasHistory,
      isPermitted: this.#waitingOperatorCount > 0,
      logRank: this.#state.name === 'member' ? this.#logRank : 'unknown',
      lacksVolume: chain.head !== undefined && hosts.lacksVolumeOf(chain.head),
      isDiskOutdated:
        chain.head !== undefined && hosts.isOutdatedBy(chain.head, this.#isNewProcess && this.#hasStartedWithData),
    };
  }

  /**
   * Starts polling the backup's chain of records, as the task named `handover`. Call this after the chain has been read
   * once.
   */
  open(): void {
    const { localNode, node, chain, hosts, tasks } = this.#context;
    if (chain.head && chain.head.cluster === node.cluster()) hosts.isNetworkProven ||= hasNetwork(chain.head);
    this.#hasStartedWithData = this.#options.restart?.hasStartedWithData ?? localNode.openLog.hasHistory;
    this.#state = finishReading(this.#state, localNode.discovery !== undefined && node.cluster() === undefined);
    const intervalMs = (): number => this.#pollIntervalMs();
    void tasks.repeat('handover', intervalMs, () => this.#poll());
  }

  /**
   * Waits while this node is an empty standby. Resolves to true if it should claim the backup, or to false if it has
   * joined a cluster or stopped.
   */
  async awaitPromotion(): Promise<boolean> {
    const { node, localNode, tasks, changes } = this.#context;
    const hasJoinedOrStopped = (): boolean => tasks.signal.aborted || node.cluster() !== undefined;
    const currentVerdict = (): Verdict | undefined =>
      this.#isStopping || localNode.isJoining ? undefined : this.#verdictOf(localNode.action());
    this.#recordProgressAndDiscover();
    while (!hasJoinedOrStopped() && !currentVerdict())
      await changes.until(() => hasJoinedOrStopped() || currentVerdict() !== undefined);
    this.#enterState(hasJoinedOrStopped() ? joinWriter(this.#state) : beginClaim(this.#state, currentVerdict()));
    return this.#state.name === 'claiming';
  }

  /**
   * Claims the backup, and returns false if it was empty (see `startFromBackup`). If a standby's claim fails, its state
   * may be partly restored, so this node is replaced with an empty one. A new process fails to start instead, unless
   * another cluster claimed first.
   */
  async claimBackup(cluster: string): Promise<boolean> {
    const { replica, tasks, timing, clock } = this.#context;
    if (this.#state.name !== 'claiming') this.#state = beginClaim(this.#state, undefined);
    expectState(this.#state, 'claiming');
    const { verdict } = this.#state;
    await this.#probe.end();
    try {
      return await replica.replaceState(() => startFromBackup(this.#context, cluster, verdict));
    } catch (error) {
      if (!verdict || !(error instanceof BackupError) || tasks.signal.aborted) throw error;
      // `foreign` means that another cluster claimed the backup first. After any other error, a new process fails to
      // start, whereas a process that has served clients waits and tries again.
      if (error.code !== 'foreign') {
        if (this.#isNewProcess) throw error;
        tasks.recordResult('restore', error);
        await pause(clock, timing.takeoverMs, tasks.signal);
      }
      this.#restart({ name: 'standby', verdict: undefined }, { isSaved: true });
      throw error;
    }
  }

  /** Enters the `member` state. Call this once Raft is running. */
  start(): void {
    this.#enterState(becomeMember(this.#state));
    this.#context.replica.log.onLeaderChange(() => this.#onLeaderChange());
    this.#onLeaderChange();
  }

  /**
   * Checks whether the members prove that instances can reach each other, and whether they share the backup location.
   * Call this on every membership change, because a short-lived process can join and leave between two polls.
   */
  checkMembers(): void {
    this.#context.hosts.checkNetwork();
    this.#context.tasks.wake('location');
  }

  /**
   * Enters standby if another cluster has taken over, and returns `isStandby`. This does not access the object store,
   * so any task may call it after reading a record.
   */
  enterStandbyIfReplaced(): boolean {
    const { localNode, replica } = this.#context;
    if (this.#state.name === 'member' && localNode.action().kind === 'enter-standby')
      this.#retire(replica.hasLeader || this.#handover.isSealed ? 'replaced' : 'overtaken');
    return this.isStandby;
  }

  /**
   * Allows a failover because an operator has confirmed that the lost voters will not return. Resolves once this node
   * has retired in order to fail over, or rejects with a `DcacheError`.
   */
  async permitFailover(): Promise<void> {
    const { replica, chain, tasks, changes, timing } = this.#context;
    const preconditionError = (reason: string): Error =>
      new DcacheError('precondition-failed', `${reason}; nothing was done`);
    // Allow time for a failed election, for reading the backup, and for several failover timeouts.
    const timeoutMs = electionMs + startupCheckTimeoutMs + 3 * timing.takeoverMs;
    this.#waitingOperatorCount++;
    await changes.until(() => this.isStandby || replica.hasLeader || tasks.signal.aborted, timeoutMs);
    this.#waitingOperatorCount--;
    // This node has retired in order to fail over, which is what the operator requested.
    if (hasUnsavedTail(this.#state)) return;
    if (this.isStandby) throw preconditionError('another cluster has taken over the backup');
    if (replica.hasLeader) throw preconditionError('the cluster has a leader, so it has not lost its majority');
    throw preconditionError(
      tasks.errors.get('handover')?.message ?? `a leader is still writing to ${chain.archive.url}`,
    );
  }

  /** Stops probing, and prevents a node that is shutting down from claiming the backup. Never rejects. */
  stop(): Promise<void> {
    this.#isStopping = true;
    return this.#probe.end();
  }

  #onLeaderChange(): void {
    const { replica, localNode, tasks, changes, clock } = this.#context;
    if (this.#state.name !== 'member') return;
    this.#state = changeLeader(this.#state, replica.hasLeader, clock.monotonicMs());
    this.#logRank = 'unknown';
    this.#lastFullPollAtMs = Number.NEGATIVE_INFINITY;
    if (replica.log.isLeader || localNode.discovery) tasks.wake('handover');
    changes.notify();
  }

  /** Records whether this process has served or joined a cluster, and updates the addresses that discovery contacts. */
  #recordProgressAndDiscover(): void {
    const { replica, localNode, chain } = this.#context;
    const hasLeader = isMemberWithLeader(this.#state) && replica.hasLeader;
    if (hasLeader && replica.serving.phase === 'open') this.#isNewProcess = false;
    if (hasLeader && !replica.log.isLeader) this.#context.hosts.isNetworkProven = true;
    // The addresses of a writer that has shut down may belong to other programs by now.
    const { addresses = [], hosts } = chain.head?.isReleased === false ? chain.head : {};
    const hasTriedAdvertised = this.#probe.result.probedMs >= alternateAddressDelayMs;
    const writerAddresses = [...addresses];
    if (hasTriedAdvertised) writerAddresses.push(...(hosts?.otherAddresses ?? []));
    localNode.discover(this.#hasFoundCluster() ? [] : [...this.#probe.otherProbers, ...writerAddresses]);
  }

  /** Whether discovery can stop. Knowing a leader is not enough, because Raft can reconnect before gossip does. */
  #hasFoundCluster(): boolean {
    const { replica, localNode, node } = this.#context;
    if (!isMemberWithLeader(this.#state)) return false;
    return !localNode.discovery || replica.log.isLeader || localNode.membersOf(node.cluster()).length > 0;
  }

  /** Returns the delay until the next poll. Clients are waiting, so a poll runs right after the failover timeout. */
  #pollIntervalMs(): number {
    const { pollMs } = this.#context.timing;
    const remainingMs = untilUnresponsiveMs(this.facts());
    // The extra millisecond ensures that the timeout has passed by then.
    return remainingMs > 0 ? Math.min(pollMs, remainingMs + 1) : pollMs;
  }

  /** Reads the object store once, and executes the resulting action. */
  async #poll(): Promise<void> {
    const { localNode, chain, lease, tasks, timing, clock } = this.#context;
    const { state, hasWritten, isLeader } = this.facts();
    if (state.name === 'claiming') return;
    const isActiveLeader = state.name === 'member' && isLeader;
    const isStableWriter = hasWritten && this.#hasFoundCluster() && !this.#handover.isSealed;
    // The leader polls on behalf of its followers.
    if (isStableWriter && !isActiveLeader) return this.#probe.end();
    if (state.name === 'member' && !isMemberWithLeader(state) && localNode.discovery)
      this.#logRank = this.#context.replica.cluster.recovery.pollLogRank();
    const isFullPoll =
      !isStableWriter || lease.checkNeedsStore() || clock.monotonicMs() - this.#lastFullPollAtMs >= timing.idlePollMs;
    if (isFullPoll) this.#lastFullPollAtMs = clock.monotonicMs();
    try {
      const shouldPollLease = isActiveLeader && isFullPoll && hasWritten;
      await Promise.all([chain.poll(isFullPoll), shouldPollLease ? lease.poll() : undefined]);
      if (isActiveLeader && this.#needsRecord() && !tasks.errors.has('upload')) tasks.wake('upload');
      if (!tasks.signal.aborted) await this.#executeAction(localNode.pollAction(), isActiveLeader);
    } catch (error) {
      this.#probe.reset();
      const isNowStandby = this.enterStandbyIfReplaced();
      const isReplaced = isNowStandby && error instanceof ForeignBackupError;
      // During startup, errors are reported by the startup code.
      if (!isReplaced && (this.#state.name === 'member' || this.isStandby)) throw error;
    }
  }

  /**
   * Whether to trigger an upload even without new writes: an object is missing, the head is a record that the uploader
   * has not yet checked against this node's log, or the cluster's addresses have changed.
   */
  #needsRecord(): boolean {
    const { chain, uploader, node } = this.#context;
    const { head } = chain;
    if (chain.missingObject || head !== uploader.head) return true;
    return (
      head !== undefined && hasPlacementChanged({ addresses: node.addresses(head.cluster), hosts: node.hosts() }, head)
    );
  }

  async #executeAction(action: ClusterAction, isActiveLeader: boolean): Promise<void> {
    const { kind } = action;
    if (kind === 'enter-standby') {
      this.enterStandbyIfReplaced();
      return;
    }
    if (kind === 'hand-over') return isActiveLeader ? this.#handover.release() : undefined;
    // Upload even without a leader, because a new instance may replace a cluster that is waiting for its majority.
    if (kind === 'continue' && this.view().hasLostLeader) await this.#uploadCommitted();
    if (kind === 'continue' || kind === 'refuse') return this.#keepServing(isActiveLeader);
    if (this.#isStopping) return;
    const stateName = this.#state.name;
    if (stateName === 'retired' && (kind !== 'probe' || this.#shouldStartEmpty())) return this.#leaveRetirement(action);
    if (kind === 'probe') return this.#probeWriter();
    if (kind === 'fail-over') this.#retire('failed-over');
    if (kind === 'request-handover' && stateName === 'member') this.#retire('unreachable');
  }

  /** Stops probing. A leader also reverts an abandoned handover and renews an expired lease. */
  async #keepServing(isActiveLeader: boolean): Promise<void> {
    const { uploader, lease } = this.#context;
    if (isActiveLeader && this.#handover.isSealed) await this.#handover.reopen();
    if (isActiveLeader && lease.checkExpired()) await lease.regain(() => uploader.upload({ isForced: true }));
    await this.#probe.end();
  }

  /** Tests whether the writer is alive, by storing a probe in the object store and watching for its heartbeats. */
  async #probeWriter(): Promise<void> {
    const { chain, localNode, tasks } = this.#context;
    if (this.isStandby && !hasUnsavedTail(this.#state) && !chain.head)
      throw new BackupError(
        'not-found',
        `${chain.archive.url} is empty, so this standby cannot be promoted; ` +
          'restore its objects, or restart the node to start without data',
      );
    // Upload in case another survivor with a shorter log fails over first. Do so early, because a new record resets the
    // failover timeout.
    if (this.#probe.result.unansweredMs === 0) await this.#uploadCommitted();
    await this.#probe.poll();
    this.#reportObstacle();
    if (localNode.action().kind !== 'probe') tasks.wake('handover');
  }

  /** Periodically logs why this node can neither join nor replace the writer. */
  #reportObstacle(): void {
    const { chain, localNode, logger } = this.#context;
    const facts = this.facts();
    const obstacle = obstacleOf(facts);
    if (!obstacle) return;
    const lastWarningAtMs = this.#lastWarningAtMs.get(obstacle) ?? Number.NEGATIVE_INFINITY;
    if (facts.nowMs - lastWarningAtMs < logRepeatIntervalMs) return;
    this.#lastWarningAtMs.set(obstacle, facts.nowMs);
    const fault = facts.seesWriter ? undefined : (localNode.discovery?.fault ?? { text: 'no response' });
    if (obstacle === 'network') logger.warn({}, cannotJoinWarning(chain.head!, fault));
    else
      logger.warn(
        {},
        (obstacle === 'volume' ? missingVolumeWarning : newerDiskWarning)(chain.archive.url, chain.head!),
      );
  }

  /** Uploads the applied writes that the backup lacks, unless this node is a standby. */
  async #uploadCommitted(): Promise<void> {
    const { chain, uploader, machine } = this.#context;
    if (!this.isStandby && machine.revision > (chain.head?.position.revision ?? 0)) await uploader.upload();
  }

  /** Stops this node's replica permanently and enters standby. */
  #retire(cause: RetirementCause): void {
    const { tasks, logger } = this.#context;
    const hasServedClients = !this.#isNewProcess;
    // `isSaved` is a promise. The node enters standby immediately, and `#leaveRetirement` awaits the result.
    const isSaved = retireNode(this.#context, this.#handover, cause, hasServedClients).catch((err: unknown) => {
      logger.error({ err }, 'the log of the replaced cluster did not shut down cleanly');
      return false;
    });
    this.#enterState(retire(this.#state, cause, isSaved));
    tasks.wake('handover');
  }

  /** Whether a new process has found outdated data in its directory, and should start as if it were empty. */
  #shouldStartEmpty(): boolean {
    const { bootstrap, bootstrapExpect } = this.#context.settings;
    return this.#isNewProcess && !hasUnsavedTail(this.#state) && (bootstrap || bootstrapExpect > 1);
  }

  /** Uploads the tail of the old log if that is still allowed, and then replaces this node with an empty node. */
  async #leaveRetirement(action: ClusterAction): Promise<void> {
    const { chain, uploader, lease, hooks, node } = this.#context;
    const state = this.#state;
    expectState(state, 'retired');
    let verdict = this.#verdictOf(action);
    if (state.cause === 'unreachable') verdict ??= { kind: 'unreachable', writer: node.cluster()! };
    // If the objects were deleted meanwhile, this log may be the last copy.
    let isSaved = (await state.isSaved) && !chain.missingObject;
    if (hasUnsavedTail(state) && !isSaved) {
      const isOwnBackup = (chain.head?.cluster ?? node.cluster()) === node.cluster();
      const mayUpload = action.kind === 'promote' && isOwnBackup;
      if (!mayUpload) hooks.onWritesLost?.();
      else if (await lease.withHeartbeats(uploader.upload({ isFailover: true })))
        verdict = { kind: 'vacant', after: uploader.head!.hash };
      isSaved = mayUpload && uploader.isComplete;
    }
    await this.#probe.end();
    if (this.#isStopping) return;
    // If the writer may be alive and this node has no reason to claim the backup, the replacement starts like a node
    // with an empty directory. Otherwise, it starts as a standby.
    const startsEmpty = action.kind === 'probe' && !verdict;
    this.#restart(startsEmpty ? { name: 'reading' } : { name: 'standby', verdict }, { isSaved });
  }

  /**
   * Converts an action to the justification for claiming the backup. Returns undefined if the action makes no claim.
   */
  #verdictOf({ kind }: ClusterAction): Verdict | undefined {
    const { head } = this.#context.chain;
    if (kind === 'promote') return { kind: 'vacant', after: head?.hash };
    return kind === 'request-handover' ? { kind: 'unreachable', writer: head!.cluster } : undefined;
  }

  /** Replaces this node with an empty one. `isSaved` is true if the backup has all of its writes. */
  #restart(state: Restart['state'], { isSaved }: Pick<Restart, 'isSaved'>): void {
    expectState(this.#state, 'claiming', 'retired');
    assert(this.#context.replica.serving.phase !== 'open', 'a node must stop serving before it is replaced');
    this.#context.tasks.stop();
    const { isNetworkProven } = this.#context.hosts;
    this.#options.onRestart({
      state,
      isSaved,
      isNetworkProven,
      isNewProcess: this.#isNewProcess,
      hasStartedWithData: this.#hasStartedWithData,
    });
  }

  #enterState(state: FailoverState): void {
    const { localNode, changes } = this.#context;
    this.#state = state;
    // A standby does not announce itself until its claim has succeeded.
    if (state.name !== 'claiming') localNode.announce();
    changes.notify();
  }
}
