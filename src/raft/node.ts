import { EventEmitter } from 'node:events';
import { alignedClock, Pulse, systemClock } from '#base';
import { type ConfState, type Message, type NodeId, Role } from './core/message.ts';
import type { LogPosition } from './core/source.ts';
import { Driver } from './driver.ts';
import { RaftError } from './errors.ts';
import type { CoreLoop } from './loop/core-loop.ts';
import { quietAfterTicks } from './loop/pace.ts';
import type { TransferReason } from './members/leadership-transfer.ts';
import type { FeedMessage } from './members/learner-feed.ts';
import {
  isNoOp,
  type MembershipChange,
  resultsInTwoVoters,
  toConfChange,
  validateChange,
} from './members/membership.ts';
import { type RaftNodeOptions, type ResolvedOptions, resolveOptions } from './options.ts';
import { bootstrapCluster } from './startup.ts';
import type { RaftEvents, RaftStats, RaftStatus } from './status.ts';
import { notLeaderError, requireAppended, validateConfChange } from './write/refusals.ts';

/** Space kept free in the last log file when the disk is full, because the node appends an entry at every startup. */
const startupReserveBytes = 16_384;

/** Rounding tolerance, as a fraction of a tick. The interval after a late timer can be slightly too short. */
const tickTolerance = 0.1;

/** The interval of the timer that only keeps the process alive. Any long interval will do. */
const keepAliveIntervalMs = 2 ** 30;

/**
 * One member of a cluster: the Raft core with a clock, a log, a network and a state machine.
 *
 * This file contains the public API. `driver.ts` connects the parts that do the work.
 *
 * An error after which the node cannot continue (a failed disk, a state machine that throws, a broken invariant) stops
 * it and emits `fatal`.
 */
export class RaftNode<Reply> extends EventEmitter<RaftEvents> {
  readonly id: NodeId;
  readonly #options: ResolvedOptions<Reply>;
  readonly #driver: Driver<Reply>;
  #state: 'new' | 'starting' | 'running' | 'stopping' | 'stopped' = 'new';
  #fatalError: RaftError | undefined;
  #stopPromise: Promise<void> | undefined;
  #stopTicks: () => void = () => {};
  #isChangingMembership = false;
  readonly #counts = { proposals: 0, proposalsRefused: 0 };

  /** Throws a `TypeError` that names an invalid option. The node does nothing before `start`. */
  constructor(options: RaftNodeOptions<Reply>) {
    super();
    this.#options = resolveOptions(options);
    this.id = this.#options.id;
    this.#driver = new Driver(this.#options, this, (cause) => this.#fail(cause));
  }

  /**
   * Restores the stored state, starts the transport and begins participating in Raft. Keeps the process alive until
   * `stop` is called. If the storage cannot be read, stops the node and rejects with a `RaftError`.
   */
  async start(): Promise<void> {
    if (this.#state !== 'new') throw new RaftError('stopped', 'a node can be started only once');
    this.#state = 'starting';
    let loop: CoreLoop;
    try {
      await this.#driver.restore();
      const { storage, bootstrap } = this.#options;
      if (bootstrap !== undefined) await bootstrapCluster(storage, this.id, bootstrap.context);
      loop = this.#driver.createLoop();
    } catch (error) {
      await this.stop();
      throw error;
    }
    if (this.#stopPromise !== undefined) throw new RaftError('stopped', 'the node was stopped during startup');
    this.#state = 'running';
    this.#driver.start(loop);
    const { clock, tickMs } = this.#options;
    const ticker = new Pulse({
      clock,
      intervalMs: tickMs,
      quietMs: (quietCalls) => this.#driver.quietTicks(quietCalls) * tickMs,
      quietAfter: quietAfterTicks,
      // Round down to whole ticks, so that no election starts too early.
      run: (passedMs) => this.#driver.tick(Math.floor(passedMs / tickMs + tickTolerance)),
    });
    this.#driver.onActivity = () => ticker.hurry();
    ticker.start();
    // The clock's timers do not keep the process alive, but a cluster member must run until it is stopped.
    const isRealClock = clock === systemClock || clock === alignedClock;
    const keepAliveTimer = isRealClock ? setInterval(() => {}, keepAliveIntervalMs) : undefined;
    this.#stopTicks = () => {
      ticker.stop();
      clearInterval(keepAliveTimer);
    };
    this.#driver.runFirstTurn();
  }

  /**
   * Stops the node. Pending operations are rejected, and writes in progress are completed. Call `transferLeadership`
   * first for an orderly shutdown. Resolves when the storage and the transport are closed. Can be called more than
   * once.
   */
  stop(): Promise<void> {
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /**
   * Appends `data` to the log and resolves with the state machine's result. The caller must not modify `data`
   * afterwards. Rejects with a `RaftError`, whose code indicates whether `data` may have been applied. Always settles
   * within `proposalTimeoutMs`.
   *
   * If `freesSpace` is set and this node is the only voter, `data` is accepted even on a full disk, as long as the
   * current log file has room.
   */
  propose(
    data: Uint8Array,
    options: { readonly signal?: AbortSignal; readonly freesSpace?: boolean } = {},
  ): Promise<Reply> {
    const { signal } = options;
    try {
      this.#assertProposable(data, signal, options.freesSpace);
      const { index, term } = requireAppended(this.#driver.core, this.#driver.core.propose(data));
      this.#driver.schedule();
      this.#counts.proposals++;
      // The index and term uniquely identify this entry, so the result is the state machine's reply to it.
      return this.#driver.proposals.waitForResult(index, term, signal) as Promise<Reply>;
    } catch (error) {
      this.#counts.proposalsRefused++;
      return Promise.reject(error);
    }
  }

  /**
   * Calls `run` once, before the node processes the current event loop turn. Entries that `run` proposes are sent with
   * the rest of that turn's messages. `run` is called even if the node is stopped.
   */
  beforeTurn(run: () => void): void {
    if (this.#driver.hasStarted) this.#driver.loop.beforeTurn(run);
    else this.#options.defer(run);
  }

  /**
   * Whether this leader is rejecting proposals because of full disks. If its own disk is full, this check may start a
   * leadership transfer.
   */
  get isOutOfSpace(): boolean {
    return this.#state === 'running' && this.#driver.fullDisk.checkWritable() !== undefined;
  }

  /**
   * Like `isOutOfSpace`, but false while writes are merely waiting for a node with free space to take over. This check
   * may also start a leadership transfer.
   */
  get rejectsForSpace(): boolean {
    return this.#state === 'running' && this.#driver.fullDisk.checkWritable()?.code === 'disk-full';
  }

  /** How long the oldest pending log write has been running, in milliseconds, or 0 if there is none. */
  get writingForMs(): number {
    return this.#state === 'running' ? this.#driver.loop.writingForMs : 0;
  }

  /**
   * Whether the caller should delay proposals, because the log is growing faster than a snapshot can be written or
   * transferred.
   */
  get isThrottled(): boolean {
    return this.#driver.snapshots.isThrottled;
  }

  /**
   * Limits disk usage by taking snapshots earlier. The log plus the deleted data in the last snapshot stay within about
   * `maxBytes`.
   */
  limitLog(maxBytes: number): void {
    if (this.#state === 'running') this.#driver.snapshots.compactor.limitDiskUsage(maxBytes);
  }

  /**
   * Sends entries and the commit index immediately to a member that is waiting for them. Otherwise, batching can delay
   * them by 10 ms.
   */
  hurry(to: NodeId): void {
    if (this.#driver.hasStarted) this.#driver.loop.flushTo(to);
  }

  /**
   * Prevents an election during work that blocks the event loop for a long time. Call it before and during that work.
   *
   * Followers wait for a busy leader as long as their connection to it is open, and the leader does not step down. The
   * announcement ends once the event loop has resumed and the entries proposed until then are applied, or after ten
   * election timeouts. On a follower, this tells the leader that the node is alive.
   */
  announceBusy(): void {
    if (this.#state === 'running') this.#driver.loop.announceBusy();
  }

  /**
   * Like `announceBusy`, for work that spans many event loop turns. The announcement lasts at least until the returned
   * function is called.
   */
  holdBusy(): () => void {
    return this.#state === 'running' ? this.#driver.loop.holdBusy() : () => {};
  }

  /**
   * Resolves with a log index once the local state machine contains every write that any node acknowledged before the
   * call. Read the state synchronously as soon as the promise resolves. (Thesis §6.4)
   *
   * - `linearizable` works on any node. A quorum confirms the leader, once for all reads in an event loop turn.
   * - `lease` needs no messages while this voter holds a lease. Otherwise, it falls back to `linearizable` and requests
   *   a lease.
   */
  readBarrier(level: 'linearizable' | 'lease'): Promise<number> {
    // All reads in the same event loop turn share one promise.
    return level === 'linearizable' && this.#state === 'running' ? this.#driver.reads.request() : this.#leaseBarrier();
  }

  /**
   * Requests a read lease, unless more than half of the current lease remains. Learners never get a lease. See
   * `LeaseReader`.
   */
  renewLease(): void {
    if (this.#state === 'running') this.#driver.readLease.renew();
  }

  /**
   * Waits until the local state machine has applied the current last log index, and resolves with that index. After
   * that, no earlier proposal can still take effect. Rejects with `no-leader` after `readTimeoutMs`.
   */
  async applyBarrier(): Promise<number> {
    this.#assertRunning();
    this.#driver.schedule();
    return this.#driver.reads.waitForApplied(this.#driver.core.basicStatus().lastIndex);
  }

  /** Whether this node has a lease, so that no leader of a later term can exist. */
  isLeaseValid(): boolean {
    if (this.#state !== 'running') return false;
    const { core, lease, readLease } = this.#driver;
    return readLease.isOpen || (core.role === Role.leader && lease.isValid(core.term));
  }

  /**
   * Returns how much longer this node is guaranteed to be the only leader, in milliseconds, or 0. Other nodes can rely
   * on this guarantee: until it expires, the node does not transfer leadership, and neither votes nor campaigns if it
   * steps down.
   */
  lendLease(): number {
    return this.#state === 'running' ? this.#driver.lendLease() : 0;
  }

  /** The maximum result of `lendLease`, in milliseconds. */
  get leaseMs(): number {
    return this.#options.leaseMs;
  }

  /**
   * Changes one member, and resolves with the new configuration when the change is applied on this node. Resolves
   * immediately if there is nothing to change. Works only on the leader, one change at a time. Rejects with `refused`,
   * `not-caught-up`, `busy`, or the errors of `propose`.
   */
  async changeMembership(change: MembershipChange): Promise<ConfState> {
    this.#assertRunning();
    if (this.#driver.core.role !== Role.leader) throw notLeaderError(this.#driver.core);
    if (this.#isChangingMembership) throw new RaftError('busy', 'another membership change is in progress');
    const { core } = this.#driver;
    const status = core.status();
    if (isNoOp(change, status.confState)) return status.confState;
    const isJoint = this.#options.hasWitness && resultsInTwoVoters(change, status.confState);
    const confChange = toConfChange(change, isJoint);
    const refusal =
      validateChange(change, status, this.#options.maxPromotionLag) ?? validateConfChange(core, confChange);
    if (refusal !== undefined) throw refusal;
    const position = requireAppended(core, core.proposeConfChange(confChange));
    this.#driver.schedule();
    this.#isChangingMembership = true;
    try {
      return (await this.#driver.proposals.waitForResult(position.index, position.term)) as ConfState;
    } finally {
      this.#isChangingMembership = false;
    }
  }

  /**
   * Transfers leadership to `to`, or to the voter with the most complete log, preferring voters with free disk space.
   * Resolves when this node is no longer the leader. Rejects with `busy` if no voter takes over within two election
   * timeouts, and with `disk-full` if every possible successor has a full disk, except for a `shutdown`.
   */
  async transferLeadership(to?: NodeId, reason: TransferReason = 'request'): Promise<void> {
    this.#assertRunning();
    await this.#driver.transfer.request(reason, to);
  }

  /**
   * Excludes voters that have permanently lost their log from all quorums, so that the survivors can elect a leader.
   * You must have proof of the loss: if one of these voters still has its log, acknowledged writes can be lost, and
   * there can be two leaders.
   *
   * If the survivors may be missing an acknowledged write, pass `opening`: an entry that removes the old state. The
   * next leader appends it before it serves any read. Has no effect while there is a leader.
   *
   * The election uses a term above `minTerm`, so that voters that unexpectedly return cannot depose the winner.
   */
  forsakeVoters(ids: readonly NodeId[], opening?: Uint8Array, minTerm = 0): void {
    this.#assertRunning();
    this.#driver.core.forsake(new Set(ids), opening, minTerm);
  }

  /** Whether the witness, an external tiebreaker between two voters, may vote for this node now (`core/witness.ts`). */
  get mayAskWitness(): boolean {
    const { core, loop, electionTimeoutMs } = this.#driver;
    return loop.votePromise.silentMs >= electionTimeoutMs && core.partner !== undefined;
  }

  /**
   * Prepares to request the witness's vote. Call it repeatedly until it returns the term that the witness must vote in.
   * The node becomes a candidate only after all lent leases have expired.
   */
  standBeforeWitness(): number | undefined {
    this.#assertRunning();
    this.#driver.schedule();
    if (!this.mayAskWitness) return undefined;
    const { core, loop } = this.#driver;
    // If the other voter's disk has failed, it still responds to heartbeats, which would renew the leases forever.
    if (core.role === Role.leader) this.#driver.renounceLeases();
    return loop.votePromise.lentRemainingMs === 0 ? core.standBeforeWitness() : undefined;
  }

  /** Reports that the witness voted for this node in `term`. Returns whether this node is now the leader. */
  leadWithWitness(term: number): boolean {
    this.#assertRunning();
    this.#driver.schedule();
    return this.#driver.core.leadWithWitness(term);
  }

  /** Returns the configuration that results from each unapplied membership change in the log. */
  pendingMembers(): readonly ConfState[] {
    this.#assertRunning();
    return this.#driver.core.pendingMembers();
  }

  /**
   * Permanently stops sending and receiving Raft messages. This guarantees that the node never acknowledges anything
   * beyond its current last index. The transport stays open until `stop`.
   */
  retire(): void {
    if (this.#driver.hasStarted) this.#driver.loop.stop();
  }

  /**
   * Returns the committed entries after `position`, the end of learner `to`'s log. If there are none, waits a while for
   * new entries. Pass the result to `learn` on the learner. See `core/source.ts`.
   */
  async supply(to: NodeId, position: LogPosition): Promise<FeedMessage> {
    this.#assertRunning();
    return this.#driver.learnerFeed.waitForEntries(to, position);
  }

  /** Appends the entries that another node's `supply` returned. Returns false if this node cannot use them. */
  learn(message: Message): boolean {
    let wasAccepted = false;
    if (this.#state === 'running')
      this.#driver.loop.run(() => {
        wasAccepted = this.#driver.loop.receiveFromSource(message);
      });
    return wasAccepted;
  }

  status(): RaftStatus {
    return this.#driver.status();
  }

  stats(): RaftStats {
    return { ...this.#counts, ...this.#driver.stats() };
  }

  /** The `lease` level of `readBarrier`. Also produces the rejection for either level if the node is not running. */
  async #leaseBarrier(): Promise<number> {
    this.#assertRunning();
    const { core, loop, readLease, reads, applier } = this.#driver;
    readLease.renew();
    if (!readLease.isOpen) return reads.request();
    // A follower does not know which of its entries are committed.
    const index = core.role === Role.leader ? loop.commitIndex : core.lastIndex;
    return applier.index >= index ? index : reads.waitForApplied(index);
  }

  async #stop(): Promise<void> {
    this.#state = 'stopping';
    this.#driver.stop(this.#fatalError);
    this.#stopTicks();
    // Stop sending first, in case the disk blocks.
    if (this.#driver.hasStarted) await this.#options.transport.stop();
    await this.#driver.snapshots.compactor.cancel();
    await this.#options.storage.close();
    this.#state = 'stopped';
  }

  /** Whether this node is the only voter and the data fits into the log's preallocated space. */
  #fitsInReserve({ length }: Uint8Array): boolean {
    const { reservedBytes = 0 } = this.#options.storage;
    return this.status().confState.voters.length === 1 && length + startupReserveBytes <= reservedBytes;
  }

  #assertProposable(data: Uint8Array, signal: AbortSignal | undefined, freesSpace = false): void {
    this.#assertRunning();
    const refusal = this.#driver.proposals.validate(data);
    if (this.#driver.core.role !== Role.leader) throw notLeaderError(this.#driver.core);
    const diskError = this.#driver.fullDisk.checkWritable();
    if (diskError !== undefined && !(freesSpace && this.#fitsInReserve(data))) throw diskError;
    // The leadership and disk errors take precedence.
    if (refusal !== undefined) throw refusal;
    if (signal?.aborted === true)
      throw new RaftError('aborted', 'the proposal was aborted before it was appended', { cause: signal.reason });
  }

  #assertRunning(): void {
    if (this.#state !== 'running')
      throw new RaftError('stopped', `the node is ${this.#state}`, { cause: this.#fatalError });
  }

  /** Stops the node after an error from which it cannot recover: settles all promises, and emits `fatal`. */
  #fail(cause: unknown): void {
    if (this.#fatalError !== undefined || this.#stopPromise !== undefined) return;
    const error =
      cause instanceof RaftError
        ? cause
        : new RaftError('internal', `the node cannot continue: ${String(cause)}`, { cause });
    this.#fatalError = error;
    this.#options.logger.error({ err: error }, 'the node stopped after a fatal error');
    const emitFatal = (): void => {
      if (this.emit('fatal', error)) return;
      // If there is no listener, throw the error, as `EventEmitter` does for an unhandled `error` event.
      setImmediate(() => {
        throw error;
      });
    };
    this.stop().then(emitFatal, emitFatal);
  }
}
