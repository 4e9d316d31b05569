import type { EventEmitter } from 'node:events';
import { noBytes, noNode, Role, type SoftState } from './core/message.ts';
import type { RawNode } from './core/raw-node.ts';
import { RaftError } from './errors.ts';
import { FullDiskPolicy } from './full-disk-policy.ts';
import { Histogram } from './histogram.ts';
import { HungDiskPolicy } from './hung-disk-policy.ts';
import { Applier } from './loop/applier.ts';
import { CoreLoop } from './loop/core-loop.ts';
import { ticksUntilWakeUp } from './loop/pace.ts';
import { LeadershipTransfer } from './members/leadership-transfer.ts';
import { LearnerFeed } from './members/learner-feed.ts';
import type { ResolvedOptions } from './options.ts';
import { Lease } from './read/lease.ts';
import { ReadLease } from './read/read-lease.ts';
import { ReadBarriers } from './read/reads.ts';
import { Snapshots } from './snapshots.ts';
import { bootstrapWithState, restoreState } from './startup.ts';
import { describeStatus, type RaftEvents, type RaftStats, type RaftStatus } from './status.ts';
import { Proposals } from './write/proposals.ts';

/** Interval, in ticks, at which an idle node checks whether it can free memory or disk space. */
const ticksPerIdlePoll = 20;

/**
 * Creates the parts of a node and connects them: `core-loop.ts` runs the core, `applier.ts` applies entries, `reads.ts`
 * and `read-lease.ts` handle reads, and `snapshots.ts` transfers snapshots and compacts the
 * log. `members/leadership-transfer.ts` transfers the leadership, on request or when a disk policy says so. The driver
 * itself passes ticks to these parts, emits the node's events and collects its statistics.
 *
 * This class is internal; `node.ts` contains the public API.
 */
export class Driver<Reply> {
  readonly electionTimeoutMs: number;
  readonly proposals: Proposals<Reply>;
  readonly applier: Applier<Reply>;
  readonly snapshots: Snapshots<Reply>;
  readonly reads: ReadBarriers;
  readonly learnerFeed: LearnerFeed;
  /** The period in which no other leader can be elected. `lendLease` lets others rely on it (a lent lease). */
  readonly lease: Lease;
  /** Lets a voter serve reads without contacting a quorum. */
  readonly readLease: ReadLease;
  readonly transfer: LeadershipTransfer;
  readonly fullDisk: FullDiskPolicy;
  /**
   * Called when the leader may have failed or the membership has changed, so that an idle node resumes normal ticking.
   */
  onActivity: () => void = () => {};
  /** Receives errors after which the node cannot continue. */
  readonly onFailure: (cause: unknown) => void;
  isRunning = false;
  readonly #options: ResolvedOptions<Reply>;
  readonly #events: EventEmitter<RaftEvents>;
  /** Set by `start`. */
  #loop: CoreLoop | undefined;
  #ticks = 0;
  readonly #hungDisk: HungDiskPolicy;
  /** The sum of counters that `#pollActivity` computed last. */
  #lastActivityTotal = 0;
  #softState: SoftState = { leader: noNode, role: Role.follower };
  /** Whether the current campaign began with a pre-vote, which means that it is not a leadership transfer. */
  #hasPreVoted = false;
  readonly #counts = { leaderChanges: 0, timeoutElections: 0 };

  constructor(options: ResolvedOptions<Reply>, events: EventEmitter<RaftEvents>, onFailure: (cause: unknown) => void) {
    this.#hungDisk = new HungDiskPolicy(options);
    this.#options = options;
    this.#events = events;
    this.onFailure = onFailure;
    this.electionTimeoutMs = options.electionTicks * options.tickMs;
    this.lease = new Lease(options.clock, options.leaseMs);
    this.readLease = new ReadLease({
      ...options,
      core: () => this.core,
      members: () => this.applier.snapshotMetadata.confState,
      startRound: () => this.reads.startRound(),
    });
    this.transfer = new LeadershipTransfer({
      ...options,
      electionTimeoutMs: this.electionTimeoutMs,
      core: () => this.core,
      voters: () => this.applier.snapshotMetadata.confState.voters,
      renounceLeases: () => this.renounceLeases(),
      lentRemainingMs: () => this.loop.votePromise.lentRemainingMs,
      schedule: () => this.schedule(),
    });
    this.fullDisk = new FullDiskPolicy({
      ...options,
      electionTimeoutMs: this.electionTimeoutMs,
      core: () => this.core,
      transfer: (to) => this.transfer.begin('full disk', to),
      successor: () => this.transfer.pendingSuccessor,
    });
    this.proposals = new Proposals(options);
    this.applier = this.#makeApplier();
    this.reads = this.#makeReads();
    this.learnerFeed = new LearnerFeed(options, () => this.core);
    this.snapshots = new Snapshots(this, options, events);
  }

  /** The running core loop. Accessing it before `start` throws `stopped`. */
  get loop(): CoreLoop {
    if (this.#loop === undefined) throw new RaftError('stopped', 'the node was not started');
    return this.#loop;
  }

  get core(): RawNode {
    return this.loop.core;
  }

  /** Whether `start` was called. */
  get hasStarted(): boolean {
    return this.#loop !== undefined;
  }

  /**
   * Returns how many ticks an idle node can wait before its next `tick`. `quietCalls` is the number of consecutive
   * wake-ups without activity. Call this immediately before `tick`, which resets the count of received messages.
   */
  quietTicks(quietCalls: number): number {
    const { voters, learners, votersOutgoing } = this.applier.snapshotMetadata.confState;
    const otherMemberCount = voters.length + learners.length + votersOutgoing.length - 1;
    const isLeader = this.#softState.role === Role.leader;
    const { electionTicks } = this.#options;
    const isMissingResponse = isLeader && this.loop.receivedSinceTick < otherMemberCount;
    return ticksUntilWakeUp({
      electionTicks,
      quietCalls,
      isAlone: isLeader && otherMemberCount === 0,
      isMissingResponse,
    });
  }

  /** Schedules an iteration (a "turn") of the core loop. */
  schedule(): void {
    this.#loop?.schedule();
  }

  /** Restores the state machine from the storage, or bootstraps a cluster from its contents if `keepsState` is set. */
  async restore(): Promise<void> {
    const { storage, stateMachine, id, bootstrap } = this.#options;
    const bootstrapMetadata = bootstrap?.keepsState
      ? await bootstrapWithState(storage, stateMachine, id, bootstrap.context)
      : undefined;
    const metadata = bootstrapMetadata ?? (await restoreState(storage, stateMachine));
    if (metadata === undefined) return;
    this.applier.onRestored(metadata);
    this.snapshots.compactor.onSnapshot(metadata.index);
  }

  /** Creates the core from the storage. */
  createLoop(): CoreLoop {
    const { storage } = this.#options;
    const log = {
      initialState: () => storage.initialState(),
      firstIndex: () => storage.firstIndex(),
      lastIndex: () => storage.lastIndex(),
      term: (index: number) => storage.term(index),
      entries: (lo: number, hi: number, maxBytes: number) => storage.entries(lo, hi, maxBytes),
      // The state is not copied here. A follower receives the state as of the beginning of its transfer.
      snapshot: () => {
        if (this.snapshots.exchange.canSend) return { metadata: this.applier.snapshotMetadata, data: noBytes };
        this.snapshots.compactor.onTransferPostponed();
        return undefined;
      },
    };
    return new CoreLoop(this.#options as ResolvedOptions<unknown>, log, this.applier.index, {
      onTurn: () => {
        this.fullDisk.pollIfChanged();
        this.readLease.closeIfTermChanged();
        this.reads.flush();
      },
      onSoftState: (softState) => this.#onSoftState(softState),
      onReadState: (read) => {
        this.readLease.onReadState(read);
        this.reads.onReadState(read.index, read.context);
      },
      onEntries: (entries) => this.readLease.onEntries(entries),
      shouldReportReceipt: () => this.readLease.hasCountedEntries,
      onApply: (message) => this.applier.push(message),
      onSnapshotNeeded: (to) => this.snapshots.exchange.send(to),
      isBacklogged: () => this.#isBacklogged(),
      onLeaderLost: () => this.onActivity(),
      onTurnDone: () => {
        this.#apply();
        return this.applier.index;
      },
      onFailure: (error) => this.onFailure(error),
    });
  }

  /** Joins the protocol: connects the transport to `loop`. */
  start(loop: CoreLoop): void {
    this.#loop = loop;
    this.isRunning = true;
    this.#options.transport.start({
      onMessages: (from, messages) => loop.run(() => loop.receive(from, messages)),
      onSnapshotPiece: (from, piece) => loop.run(() => this.snapshots.exchange.onPiece(from, piece)),
      onSnapshotAck: (from, ack) => loop.run(() => this.snapshots.exchange.onAck(from, ack)),
      onConnect: (id) => loop.run(() => this.snapshots.exchange.onConnect(id)),
      onProgress: (id) => loop.run(() => loop.excuseSilenceOf(id)),
      onUnreachable: (id) => loop.run(() => loop.reportUnreachable(id)),
    });
  }

  /** Runs the first turn. A single voter campaigns immediately. */
  runFirstTurn(): void {
    this.loop.run(() => this.#campaignIfOnlyVoter());
  }

  /** Advances time by `ticks`. Returns whether there was any activity since the last call. */
  tick(ticks: number): boolean {
    this.loop.run(() => {
      if (this.#options.storage.failure) throw this.#options.storage.failure;
      this.loop.tick(ticks);
      this.reads.tick();
      this.learnerFeed.tick();
      this.snapshots.tick();
      this.proposals.tick();
      this.fullDisk.poll();
      const { isFull } = this.#options.storage;
      const progress = { writingForMs: this.loop.writingForMs, isFull, appliedIndex: this.applier.index };
      if (this.#hungDisk.tick(ticks, this.core, progress)) this.transfer.begin('hung disk');
      this.transfer.tick();
      this.#ticks += ticks;
      // True whenever the tick count has reached or passed another multiple of the interval.
      if (this.#ticks % ticksPerIdlePoll < ticks) this.snapshots.compactor.compactIfIdle();
    });
    return this.#pollActivity();
  }

  /** Returns whether anything has happened since the last call, or the node is still waiting for something. */
  #pollActivity(): boolean {
    const { commit, lastIndex, term } = this.core.basicStatus();
    // These counters increase only with activity, so an unchanged sum means that nothing has happened.
    const activityTotal = commit + lastIndex + term + this.reads.roundCount + this.snapshots.counts.snapshotsSent;
    const hasChanged = activityTotal !== this.#lastActivityTotal;
    this.#lastActivityTotal = activityTotal;
    const isWaiting = this.reads.pendingCount > 0 || this.proposals.size > 0 || !this.snapshots.exchange.isStateIntact;
    return hasChanged || isWaiting || !this.loop.hasLeader;
  }

  /** Stops this leader from using or granting leases for the rest of its term. */
  renounceLeases(): void {
    const { term } = this.core;
    this.lease.renounce(term);
    this.readLease.renounce(term);
    this.loop.leaseGrants.renounce(term);
  }

  /** Lends the leader's lease. Returns how long others can rely on this node being the only leader, in milliseconds. */
  lendLease(): number {
    const { role, term } = this.core;
    if (role !== Role.leader) return 0;
    if (this.lease.needsRenewal(term)) this.reads.startRoundIfIdle();
    const remainingMs = this.lease.remainingMs(term);
    this.loop.votePromise.lend(remainingMs);
    return remainingMs;
  }

  /** Rejects all pending operations. `cause` is the fatal error, or undefined for an orderly stop. */
  stop(cause: RaftError | undefined): void {
    this.isRunning = false;
    if (this.hasStarted) this.readLease.close();
    const reason = cause === undefined ? 'the node was stopped' : `the node failed: ${cause.message}`;
    // The cause lets callers distinguish a stopped node from a timeout.
    this.proposals.failAll(reason, cause ?? new RaftError('stopped', reason));
    this.reads.failAll(new RaftError('stopped', reason, { cause }));
    this.transfer.fail(new RaftError('stopped', reason, { cause }));
    this.learnerFeed.stop();
    this.#loop?.stop();
    this.snapshots.exchange.stop();
  }

  status(): RaftStatus {
    const { id, storage } = this.#options;
    return describeStatus(
      id,
      this.#loop?.core.status(),
      storage,
      this.applier.snapshotMetadata,
      this.snapshots.exchange.isStateIntact,
      this.#loop?.writingForMs ?? 0,
    );
  }

  stats(): Omit<RaftStats, 'proposals' | 'proposalsRefused'> {
    const { storage } = this.#options;
    const noCounts = { messagesSent: 0, messagesReceived: 0, messagesRefused: 0, maxTickDelaySeconds: 0 };
    return {
      ...this.#counts,
      ...this.snapshots.counts,
      ...(this.#loop?.counts ?? noCounts),
      pendingProposals: this.proposals.size,
      pendingReads: this.reads.pendingCount,
      readRounds: this.reads.roundCount,
      appliedEntries: this.applier.appliedEntries,
      snapshotsWritten: this.snapshots.compactor.snapshotCount,
      logBytes: storage.sizeBytes,
      isDiskFull: storage.isFull,
      commitLatency: this.proposals.latency.snapshot(),
      appendWait: this.#loop?.appendWait,
      appendLatency: (this.#loop?.appendLatency ?? new Histogram()).snapshot(),
    };
  }

  // ------------------------------------------------------------------------------------------------------ the parts

  #makeApplier(): Applier<Reply> {
    const options = this.#options;
    return new Applier({
      stateMachine: options.stateMachine,
      clock: options.clock,
      sliceMs: options.applySliceMs,
      beforeLongEntry: () => this.loop.announceBusy(),
      afterLongEntry: (durationMs) => this.loop.onLongEntry(durationMs),
      applyConfEntry: (entry) => this.core.applyConfEntry(entry),
      onApplied: (index, term, reply) => this.proposals.onApplied(index, term, reply),
      onMembership: (change, confState, index) => {
        this.snapshots.onMembershipChange();
        this.readLease.close();
        this.onActivity();
        this.#events.emit('membership-change', { change, confState, index });
      },
    });
  }

  #makeReads(): ReadBarriers {
    const { clock, random, maxPendingReads, readTimeoutMs } = this.#options;
    return new ReadBarriers({
      clock,
      random,
      maxPending: maxPendingReads,
      timeoutMs: readTimeoutMs,
      retryMs: this.electionTimeoutMs,
      requestReadIndex: (context) => this.core.readIndex(context, this.readLease.beginRequest(context)),
      now: () => ({ sent: this.lease.now(), term: this.core.term }),
      onConfirmed: (term, sent) => {
        const { core } = this;
        if (core.role === Role.leader && core.term === term) this.lease.extend(term, sent);
      },
      schedule: () => this.schedule(),
    });
  }

  // --------------------------------------------------------------------------------------------------------- events

  /** Applies pending entries for one time slice. Schedules another turn if some remain. */
  #apply(): void {
    // A snapshot has partly overwritten the state, so it can be neither changed nor read.
    if (!this.snapshots.exchange.isStateIntact) return this.readLease.close();
    if (!this.applier.isIdle) {
      const previousIndex = this.applier.index;
      const { done, bytes } = this.applier.run();
      for (const message of done) this.loop.deliver(message.responses);
      this.snapshots.onApplied(this.applier.index - previousIndex, bytes);
      this.learnerFeed.onApplied();
      this.#campaignIfOnlyVoter();
      if (!this.applier.isIdle) this.schedule();
    }
    if (this.isRunning) this.readLease.onApplied(this.applier.index);
    this.reads.onApplied(this.applier.index);
  }

  /** Whether the unapplied entries exceed `maxUnappliedBytes`, so that this node should stop accepting appends. */
  #isBacklogged(): boolean {
    const { storage, maxUnappliedBytes } = this.#options;
    // The whole log is nearly always smaller than the limit. Only compute the unapplied part if it is not.
    if (storage.sizeBytes <= maxUnappliedBytes) return false;
    // Waiting does not shorten a backlog of uncommitted entries: a new leader must append an entry to commit them.
    if (this.applier.index >= this.loop.commitIndex) return false;
    return storage.firstIndexWithin(maxUnappliedBytes) > this.applier.index + 1;
  }

  /** A single voter campaigns without an election timeout, because it cannot disturb another node. */
  #campaignIfOnlyVoter(): void {
    const { core } = this;
    if (core.role !== Role.follower || core.leader !== noNode) return;
    const { voters, votersOutgoing } = this.applier.snapshotMetadata.confState;
    if (voters.length !== 1 || voters[0] !== core.id || votersOutgoing.length > 0) return;
    const { applied, commit } = core.basicStatus();
    if (applied === commit) core.campaign();
  }

  /** Handles a change of leader or of this node's role. */
  #onSoftState(softState: SoftState): void {
    const before = this.#softState;
    this.#softState = softState;
    if (softState.role === Role.leader && this.#hasPreVoted) this.#counts.timeoutElections++;
    if (softState.role !== Role.candidate) this.#hasPreVoted = softState.role === Role.preCandidate;
    this.readLease.close();
    const { term } = this.core;
    if (before.role === Role.leader && softState.role !== Role.leader) {
      this.proposals.onLeadershipEnded(this.transfer.term);
      this.transfer.onLeadershipEnded();
    }
    // Check the disk before the first write: a node with a full disk can become leader if no other can.
    if (softState.role === Role.leader) this.fullDisk.poll();
    if (softState.leader === before.leader) return;
    this.snapshots.onLeaderChange();
    this.#counts.leaderChanges++;
    const leader = softState.leader === noNode ? undefined : softState.leader;
    if (leader !== undefined) this.reads.onNewLeader(term);
    this.#options.logger.debug({ leader, term }, 'the leader changed');
    this.#events.emit('leader-change', { leader, term });
  }
}
