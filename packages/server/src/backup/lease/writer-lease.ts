import { type Archive, senderIn } from '@dcache/backup';
import { assert, type Clock } from '@dcache/base';
import type { Timing } from '../timing.js';
import { LeaseClock } from './lease-clock.js';
import { type Follower, type LeaderReport, PossibleSuccessors, unknownSuccessor } from './possible-successors.js';

/** While a lease that has just expired is `confirming`, requests wait for the object store. Then they are refused. */
export type LeaseState = 'valid' | 'confirming' | 'expired';

export interface LeaseHolder {
  /** The Raft term in which this node leads the cluster that writes the backup. Otherwise undefined. */
  term(): number | undefined;
  followers(): readonly Follower[];
  /** Undefined unless this node follows a leader. */
  leaderReport(): LeaderReport | undefined;
  /** Called at each tick. The next process needs the ids in `possible`, and the other members those in `missing`. */
  publish(possible: readonly number[], missing: readonly number[]): void;
}

/** With more senders of probes than this, only the object store renews the lease. */
const maxProbers = 16;

/**
 * The time for which a leader cannot have been replaced. A successor first probes for the whole failover timeout, so
 * the lease lasts `leaseMs` from the latest of these times:
 *
 *   proven   the object store had no probe, or has taken a heartbeat or a record of this node. On a follower, its
 *            leader reported no missing member
 *   assumed  nothing suggested a successor: the process ran steadily, it knew of no probe, and no member that could fail
 *            over was silent. So an outage of the object store alone stops nothing
 *
 * Neither an election nor a restart advances these times.
 *
 * Example: the only voter loses its network at 0 s. Its learner is silent from then on, and the object store does not
 * answer. The lease ends at 9 s, and the learner claims the backup after 15 s.
 */
export class WriterLease {
  readonly #archive: Archive;
  readonly #timing: Timing;
  readonly #clock: Clock;
  readonly #holder: LeaseHolder;
  /** All times below are those of this clock. */
  readonly #time: LeaseClock;
  #term: number | undefined;
  #provenMs = Number.NEGATIVE_INFINITY;
  #assumedMs = Number.NEGATIVE_INFINITY;
  /** Whether a pause has outlasted the lease. Any process may have claimed the backup then. */
  #wasPaused = false;
  /** When this node noticed that the lease had ended. */
  #expiredMs: number | undefined;
  readonly #successors = new PossibleSuccessors();
  /** The content of the last probe, and when it counts as abandoned. */
  #probe: { readonly mark: string | undefined; readonly untilMs: number } | undefined;
  /** The senders of the present probes, unless they follow this leader by now. Empty text stands for an unknown sender. */
  readonly #probers = new Set<string>();
  #sentMs = Number.NEGATIVE_INFINITY;

  constructor(archive: Archive, timing: Timing, clock: Clock, holder: LeaseHolder) {
    this.#archive = archive;
    this.#timing = timing;
    this.#clock = clock;
    this.#holder = holder;
    this.#time = new LeaseClock(clock, timing.tickMs);
  }

  /** Whether the lease depends on the object store now, so that its requests are urgent. */
  get isNeeded(): boolean {
    return this.#probe !== undefined || this.remainingMs < this.#timing.leaseMs / 2;
  }

  /** Infinite unless this node leads. */
  get remainingMs(): number {
    const term = this.#holder.term();
    if (term !== this.#term) this.#enter(term);
    return term === undefined ? Number.POSITIVE_INFINITY : this.#leftMs;
  }

  /** False for some time after a pause of this process. */
  get isSteady(): boolean {
    return this.#time.nowMs() - this.#time.steadyMs <= 2 * this.#timing.tickMs;
  }

  get hasExpired(): boolean {
    return this.remainingMs <= 0;
  }

  get state(): LeaseState {
    this.#expiredMs = this.hasExpired ? (this.#expiredMs ?? this.#time.steadyMs) : undefined;
    if (this.#expiredMs === undefined) return 'valid';
    // In steady time, so that a throttled process gets its chance, too. That time runs twice as fast after a pause.
    return this.#time.steadyMs - this.#expiredMs < this.#timing.confirmMs ? 'confirming' : 'expired';
  }

  /** Call it every `tickMs`. */
  tick(): void {
    const { leaseMs } = this.#timing;
    const time = this.#time;
    const leads = Number.isFinite(this.remainingMs);
    this.#wasPaused ||= leads && time.nowMs() - time.steadyMs >= leaseMs;
    time.tick();
    // A follower that is elected soon after a pause needs a record, because all members may have been paused.
    if (!leads) time.steadyMs = Math.max(time.steadyMs, time.nowMs() - 2 * leaseMs);
    this.observe();
  }

  /** A part of `tick`. Call it before the node stops, because members may have left since the last tick. */
  observe(): void {
    if (Number.isFinite(this.remainingMs)) this.#lead();
    else this.#follow();
    const unknown = this.#isDoubted ? [unknownSuccessor] : [];
    const sorted = (ids: number[]): number[] => [...new Set([...unknown, ...ids])].sort((a, b) => a - b);
    this.#holder.publish(sorted(this.#successors.ids), sorted(this.#successors.missingAt(this.#time.nowMs())));
  }

  /** Acts as if a probe had arrived. Both sides of a handover know that the other side may replace them. */
  expectProbe(): void {
    this.#probe ??= { mark: undefined, untilMs: this.#time.nowMs() + 3 * this.#timing.pollMs };
    this.#probers.add('');
  }

  /** Reads the probe, and answers it. */
  async poll(): Promise<void> {
    const { takeoverMs, signalMs } = this.#timing;
    const askedMs = this.#time.nowMs();
    const mark = await this.#archive.signal('standby');
    if (mark !== undefined && mark !== this.#probe?.mark) {
      this.#probe = { mark, untilMs: this.#time.nowMs() + takeoverMs };
      this.#probers.add((this.#probers.size < maxProbers && senderIn(mark)) || '');
      this.#assumedMs = Number.NEGATIVE_INFINITY;
    }
    // A standby also ends its probe when it is promoted, so an expired lease stays until `regain`.
    if (this.#leftMs <= 0) return this.#sendHeartbeat();
    if (mark === undefined) this.#prove(askedMs);
    if (this.#probe && (mark !== this.#probe.mark || askedMs >= this.#probe.untilMs)) {
      if (mark !== undefined) await this.#archive.storage.delete('standby');
      if (this.#leftMs > 0) this.#forgetProbe();
    }
    if (this.#probe && askedMs - this.#sentMs >= signalMs) await this.#sendHeartbeat();
  }

  /**
   * After the end of the lease, a standby may already restore the backup, and reads no more heartbeats. Only a record
   * stops it, because that takes the number which its claim needs. `append` adds one, and returns whether it has.
   */
  async regain(append: () => Promise<boolean>): Promise<boolean> {
    const sentMs = this.#time.nowMs();
    const isAdded = await this.withHeartbeats(append());
    if (isAdded) this.#prove(sentMs);
    return isAdded;
  }

  /** Sends heartbeats during long work, so that no other instance takes this one for dead. */
  withHeartbeats<Result>(work: Promise<Result>): Promise<Result> {
    let beating: Promise<unknown> | undefined;
    const stop = this.#clock.every(this.#timing.pollMs, () => {
      // The work meets the same fault, and reports it.
      beating ??= Promise.allSettled([this.#sendHeartbeat()]).then(() => (beating = undefined));
    });
    return work.finally(stop);
  }

  /** Call it when Raft starts, with the possible successors that the last process has known. */
  start(successors: readonly number[], hasReadBackup: boolean): void {
    const nowMs = this.#time.nowMs();
    this.#time.steadyMs = nowMs;
    this.#successors.suspect(successors, nowMs);
    if (hasReadBackup && successors.length === 0) this.#prove(nowMs);
  }

  /** The remaining time if this node leads. Never infinite. */
  get #leftMs(): number {
    return Math.max(0, Math.max(this.#provenMs, this.#assumedMs) + this.#timing.leaseMs - this.#time.nowMs());
  }

  get #isDoubted(): boolean {
    return this.#wasPaused || this.#probers.size > 0;
  }

  #enter(term: number | undefined): void {
    this.#term = term;
    if (term !== undefined) this.#lead();
  }

  #lead(): void {
    const followers = this.#holder.followers();
    for (const { address, isAccountedFor } of followers) if (isAccountedFor && address) this.#probers.delete(address);
    this.#successors.lead(followers, this.#time.nowMs(), this.#provenMs - this.#timing.probeDueMs);
    const assumedMs = Math.min(this.#time.steadyMs, this.#successors.contactMs);
    this.#assumedMs = this.#isDoubted ? Number.NEGATIVE_INFINITY : assumedMs;
  }

  #follow(): void {
    const report = this.#holder.leaderReport();
    if (!report) return;
    // The leader answers the probes now, and reports them.
    this.#forgetProbe();
    this.#wasPaused = false;
    // After a pause, a node still believes in its former leader for a moment.
    const { steadyMs } = this.#time;
    this.#successors.follow(report, steadyMs);
    if (report.missing.length === 0) this.#prove(steadyMs);
  }

  #prove(atMs: number): void {
    assert(atMs <= this.#time.nowMs(), 'the writer lease cannot begin in the future');
    this.#provenMs = Math.max(this.#provenMs, atMs);
    this.#time.steadyMs = Math.max(this.#time.steadyMs, atMs);
    this.#wasPaused = false;
  }

  #forgetProbe(): void {
    this.#probe = undefined;
    this.#probers.clear();
  }

  async #sendHeartbeat(): Promise<void> {
    const sentMs = this.#time.nowMs();
    await this.#archive.renew('heartbeat');
    this.#sentMs = sentMs;
    // From the sending, because a standby may have read the heartbeat long before its confirmation arrives here.
    if (this.#leftMs > 0) this.#prove(sentMs);
  }
}
