import { type Archive, senderIn } from '#backup';
import { assert, type Clock } from '#base';
import type { Timing } from '../timing.ts';
import { LeaseClock } from './lease-clock.ts';
import { type Follower, type LeaderReport, PossibleSuccessors, unknownSuccessor } from './possible-successors.ts';

type Signals = Pick<Archive, 'readSignal' | 'renewSignal'> & { readonly storage: Pick<Archive['storage'], 'delete'> };

/**
 * A lease that has just expired is `confirming`, and requests wait for its renewal. Once `expired`, they are rejected.
 */
export type LeaseState = 'valid' | 'confirming' | 'expired';

/** The lease's view of its node. */
export interface LeaseHolder {
  /** Returns the Raft term if this node is leading the cluster that writes the backup, and undefined otherwise. */
  term(): number | undefined;
  followers(): readonly Follower[];
  /** Returns undefined unless this node is following a leader. */
  leaderReport(): LeaderReport | undefined;
  /** Called on each tick to persist `possible` for the next process, and to announce `missing` to the other members. */
  publish(possible: readonly number[], missing: readonly number[]): void;
}

/** The number of probing nodes that are tracked. If there are more, only the object store can renew the lease. */
const maxProbers = 16;
/** A probe that is expected, but has not been seen, counts as abandoned after this many poll intervals. */
const expectedProbePolls = 3;
/** Stands in for the address of a probing node that is unknown or not tracked. */
const unknownProber = '';

/**
 * Tracks how long a leader can be sure that it has not been replaced. A successor must first store a probe in the
 * object store, and see no heartbeat for the whole failover timeout. The lease therefore lasts `leaseMs` from the later
 * of two times:
 *
 * - Proven: the object store had no probe, or accepted a heartbeat or record from this node. On a follower, the leader
 *   reported no missing member.
 * - Assumed: nothing suggested a successor. The process was not paused, it knew of no probe, and no member that could
 *   fail over was silent. An object store outage alone therefore does not stop the cluster.
 *
 * Neither an election nor a restart advances these times.
 *
 * For example, the only voter loses its network at 0 s. From then on, neither its learner nor the object store
 * responds. The lease expires at 9 s, and the learner claims the backup after 15 s.
 */
export class WriterLease {
  readonly #archive: Signals;
  readonly #timing: Timing;
  readonly #clock: Clock;
  readonly #holder: LeaseHolder;
  /** The clock for all times below. Its steady time (`steadyMs`) falls behind while the process is paused. */
  readonly #leaseClock: LeaseClock;
  /** The leader term at the last call of `#syncTerm`. Undefined on a follower. */
  #term: number | undefined;
  #provenAtMs = Number.NEGATIVE_INFINITY;
  #assumedAtMs = Number.NEGATIVE_INFINITY;
  /** Whether a pause has outlasted the lease, in which case any other process may have claimed the backup. */
  #wasPaused = false;
  /** When this node noticed that the lease had ended. */
  #expiredAtMs: number | undefined;
  readonly #successors = new PossibleSuccessors();
  /** The content of the last probe, and when it counts as abandoned. */
  #probe: { readonly content: string | undefined; readonly untilMs: number } | undefined;
  /** The addresses of probing nodes that are not yet following this leader. */
  readonly #probers = new Set<string>();
  #lastHeartbeatAtMs = Number.NEGATIVE_INFINITY;

  constructor(archive: Signals, timing: Timing, clock: Clock, holder: LeaseHolder) {
    this.#archive = archive;
    this.#timing = timing;
    this.#clock = clock;
    this.#holder = holder;
    this.#leaseClock = new LeaseClock(clock, timing.tickMs);
  }

  /**
   * Whether the lease currently depends on the object store, which makes object store requests urgent. May catch up
   * with the current term, like `checkRemainingMs`.
   */
  checkNeedsStore(): boolean {
    return this.#probe !== undefined || this.checkRemainingMs() < this.#timing.leaseMs / 2;
  }

  /** Catches up with the current term, and returns the remaining time, which is infinite on a follower. */
  checkRemainingMs(): number {
    this.#syncTerm();
    return this.#term === undefined ? Number.POSITIVE_INFINITY : this.#remainingAsLeaderMs;
  }

  /** Whether the process has been running without pauses recently. */
  get isSteady(): boolean {
    return this.#leaseClock.nowMs() - this.#leaseClock.steadyMs <= 2 * this.#timing.tickMs;
  }

  /** Catches up with the current term, and returns whether the lease has ended. Always false on a follower. */
  checkExpired(): boolean {
    return this.checkRemainingMs() <= 0;
  }

  /** Returns the state of the lease. The first call after its expiry starts the `confirming` period. */
  checkState(): LeaseState {
    this.#expiredAtMs = this.checkExpired() ? (this.#expiredAtMs ?? this.#leaseClock.steadyMs) : undefined;
    if (this.#expiredAtMs === undefined) return 'valid';
    // Measure in steady time, which excludes pauses, so that a throttled process also has time to renew. Steady time
    // runs at double speed after a pause.
    return this.#leaseClock.steadyMs - this.#expiredAtMs < this.#timing.confirmMs ? 'confirming' : 'expired';
  }

  /** Detects process pauses and updates the possible successors. Call this every `tickMs`. */
  tick(): void {
    const { leaseMs } = this.#timing;
    const leaseClock = this.#leaseClock;
    this.#syncTerm();
    const isLeader = this.#term !== undefined;
    this.#wasPaused ||= isLeader && leaseClock.nowMs() - leaseClock.steadyMs >= leaseMs;
    leaseClock.tick();
    // On a follower, cap the lag of steady time at two lease periods, but do not clear it: all members may have been
    // paused. If this node is elected soon afterwards, the lag leaves its lease expired until it writes a record.
    if (!isLeader) leaseClock.steadyMs = Math.max(leaseClock.steadyMs, leaseClock.nowMs() - 2 * leaseMs);
    this.updateSuccessors();
  }

  /** Updates and publishes the possible successors. Also call this before stopping, as members may have just left. */
  updateSuccessors(): void {
    this.#syncTerm();
    const isLeader = this.#term !== undefined;
    if (isLeader) this.#observeAsLeader();
    else this.#observeAsFollower();
    const placeholderIds = this.#mayHaveUnknownSuccessor ? [unknownSuccessor] : [];
    const toPublishedIds = (ids: number[]): number[] => [...new Set([...placeholderIds, ...ids])].sort((a, b) => a - b);
    this.#holder.publish(
      toPublishedIds(this.#successors.ids),
      toPublishedIds(this.#successors.missingAt(this.#leaseClock.nowMs())),
    );
  }

  /**
   * Acts as if a probe had arrived, so that only the object store can renew the lease. Both sides of a handover call
   * this, because each knows that the other side may replace it.
   */
  expectProbe(): void {
    this.#probe ??= {
      content: undefined,
      untilMs: this.#leaseClock.nowMs() + expectedProbePolls * this.#timing.pollMs,
    };
    this.#probers.add(unknownProber);
  }

  /** Checks the object store for a probe. Renews the lease if there is none, and otherwise sends heartbeats. */
  async poll(): Promise<void> {
    const { takeoverMs, signalMs } = this.#timing;
    const startMs = this.#leaseClock.nowMs();
    const content = await this.#archive.readSignal('standby');
    if (content !== undefined && content !== this.#probe?.content) {
      this.#probe = { content, untilMs: this.#leaseClock.nowMs() + takeoverMs };
      const sender = this.#probers.size < maxProbers ? senderIn(content) : undefined;
      this.#probers.add(sender || unknownProber);
      this.#assumedAtMs = Number.NEGATIVE_INFINITY;
    }
    // A promoted standby also deletes its probe, so only `regain` can renew an expired lease.
    if (this.#remainingAsLeaderMs <= 0) return this.#sendHeartbeat();
    if (content === undefined) this.#renewFrom(startMs);
    // The probe has ended if its sender has deleted it or has stopped renewing it.
    if (this.#probe && (content !== this.#probe.content || startMs >= this.#probe.untilMs)) {
      if (content !== undefined) await this.#archive.storage.delete('standby');
      if (this.#remainingAsLeaderMs > 0) this.#forgetProbe();
    }
    if (this.#probe && startMs - this.#lastHeartbeatAtMs >= signalMs) await this.#sendHeartbeat();
  }

  /**
   * Renews an expired lease by adding a record. Heartbeats no longer help, because a standby may already be restoring
   * the backup. A record stops the standby by taking the sequence number that its claim needs. `append` returns whether
   * it added the record.
   */
  async regain(append: () => Promise<boolean>): Promise<boolean> {
    const sentAtMs = this.#leaseClock.nowMs();
    const isAdded = await this.withHeartbeats(append());
    if (isAdded) this.#renewFrom(sentAtMs);
    return isAdded;
  }

  /** Sends heartbeats during long-running work, so that other instances do not consider this node dead. */
  withHeartbeats<Result>(work: Promise<Result>): Promise<Result> {
    let pendingHeartbeat: Promise<unknown> | undefined;
    const stop = this.#clock.every(this.#timing.pollMs, () => {
      // Ignore errors, because the work itself will hit and report the same failure.
      pendingHeartbeat ??= Promise.allSettled([this.#sendHeartbeat()]).then(() => (pendingHeartbeat = undefined));
    });
    return work.finally(stop);
  }

  /** Call this when Raft starts, with the possible successors that the previous process saved. */
  start(successors: readonly number[], hasReadBackup: boolean): void {
    const nowMs = this.#leaseClock.nowMs();
    this.#leaseClock.steadyMs = nowMs;
    this.#successors.markSilent(successors, nowMs);
    if (hasReadBackup && successors.length === 0) this.#renewFrom(nowMs);
  }

  /** The time that remains on the lease, assuming that this node is the leader. Never infinite. */
  get #remainingAsLeaderMs(): number {
    return Math.max(0, Math.max(this.#provenAtMs, this.#assumedAtMs) + this.#timing.leaseMs - this.#leaseClock.nowMs());
  }

  get #mayHaveUnknownSuccessor(): boolean {
    return this.#wasPaused || this.#probers.size > 0;
  }

  /** Adopts the holder's term. A new leader observes its followers at once, because its lease depends on them. */
  #syncTerm(): void {
    const term = this.#holder.term();
    if (term === this.#term) return;
    this.#term = term;
    if (term !== undefined) this.#observeAsLeader();
  }

  #observeAsLeader(): void {
    const followers = this.#holder.followers();
    for (const { address, isAccountedFor } of followers) if (isAccountedFor && address) this.#probers.delete(address);
    // A member that went silent before this time would have probed by `#provenAtMs`, if it were still running.
    const crashCutoffMs = this.#provenAtMs - this.#timing.probeDueMs;
    this.#successors.updateAsLeader(followers, this.#leaseClock.nowMs(), crashCutoffMs);
    const assumedAtMs = Math.min(this.#leaseClock.steadyMs, this.#successors.oldestContactAtMs);
    this.#assumedAtMs = this.#mayHaveUnknownSuccessor ? Number.NEGATIVE_INFINITY : assumedAtMs;
  }

  #observeAsFollower(): void {
    const report = this.#holder.leaderReport();
    if (!report) return;
    // The leader is now responsible for responding to probes and reporting them.
    this.#forgetProbe();
    this.#wasPaused = false;
    // Use steady time, because a node that resumes from a pause briefly assumes that its old leader is still there.
    const { steadyMs } = this.#leaseClock;
    this.#successors.updateAsFollower(report, steadyMs);
    if (report.missing.length === 0) this.#renewFrom(steadyMs);
  }

  /** Renews the lease from `atMs`, a time at which there was provably no successor. */
  #renewFrom(atMs: number): void {
    assert(atMs <= this.#leaseClock.nowMs(), 'the writer lease cannot begin in the future');
    this.#provenAtMs = Math.max(this.#provenAtMs, atMs);
    this.#leaseClock.steadyMs = Math.max(this.#leaseClock.steadyMs, atMs);
    this.#wasPaused = false;
  }

  #forgetProbe(): void {
    this.#probe = undefined;
    this.#probers.clear();
  }

  /** Writes a heartbeat, which also renews the lease unless it has expired. */
  async #sendHeartbeat(): Promise<void> {
    const sentAtMs = this.#leaseClock.nowMs();
    await this.#archive.renewSignal('heartbeat');
    this.#lastHeartbeatAtMs = sentAtMs;
    // Count from the send time, because a standby may have read the heartbeat long before the response arrived here.
    if (this.#remainingAsLeaderMs > 0) this.#renewFrom(sentAtMs);
  }
}
