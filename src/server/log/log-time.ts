import type { TimeSource } from './waking-clock.ts';

/** To approach the wall clock, log time may gain or lose at most these fractions of the elapsed time. */
const maxGainRate = 1;
const maxLossRate = 0.5;
/** A timestamp counts as current if it is at most this old according to both this node's and the voters' clocks. */
const maxFreshAgeMs = 1_000;
/** Maximum assumed transit time for a peer's timestamp. A wall clock at most this far ahead of it counts as correct. */
const maxTransitMs = 5_000;

/**
 * The clock that timestamps log entries.
 *
 * Log time is the last timestamp plus the elapsed monotonic time. It slews toward the leader's wall clock by running at
 * between half and twice the real speed. It therefore never decreases or jumps when a clock is set, and it slows down
 * to compensate for a clock that was wrongly ahead.
 *
 * Every node tracks the applied timestamps, so that a new leader continues where its predecessor stopped. A timestamp
 * may arrive late, so it can only move log time forward. Otherwise, the node would fall behind and, as leader, catch up
 * at double speed, which expires keys early. Only a round trip to the leader can set it back (`TimeProbe`).
 *
 * A new process does not know the age of the last timestamp, so it gets log time from a running peer. Without such a
 * peer, log time jumps to the time on which a majority of the voters' clocks agree (`VoterClocks`).
 */
export class LogTime {
  readonly #clock: TimeSource;
  readonly #agreedMs: () => number | undefined;
  /**
   * The anchor from which log time is extrapolated: the log time at `#anchorMonotonicMs`, or 0 before the cluster's
   * first timestamp.
   */
  #anchorLogMs = 0;
  #anchorMonotonicMs = 0;
  /** The latest timestamp that this node has applied or issued. Invariant: at most `#anchorLogMs`. */
  #latestStampMs = 0;
  /** Whether this process knows the current log time, rather than just the last entry's timestamp. */
  #isKnown = false;

  /** `agreedMs` returns the wall time that a majority of the voters has reached. Undefined if too few are known. */
  constructor(clock: TimeSource, agreedMs: () => number | undefined = () => undefined) {
    this.#clock = clock;
    this.#agreedMs = agreedMs;
  }

  /** Returns the log time to send to a peer that has just started, or 0 if this process does not know it. */
  knownMs(): number {
    return this.#isKnown ? this.nowMs() : 0;
  }

  /** Adopts the log time reported by a peer, unless this process already knows it. */
  observePeer(logMs: number): void {
    if (this.#isKnown || logMs === 0) return;
    this.#set(this.#adjustForTransit(logMs));
    this.#isKnown = true;
  }

  /** Records the timestamp of an applied entry. */
  observe(stampMs: number): void {
    this.#latestStampMs = Math.max(this.#latestStampMs, stampMs);
    if (stampMs <= this.#anchorLogMs) return;
    if (this.#isKnown) return this.#set(this.#conservativeMs(this.#clock.monotonicMs()));
    this.#isKnown = this.#isFresh(stampMs);
    this.#set(this.#isKnown ? this.#adjustForTransit(stampMs) : stampMs);
  }

  /** Corrects the estimate, given that the leader's log time was `logMs` at some point in the last `roundTripMs`. */
  correct(logMs: number, roundTripMs: number): void {
    // Allow an extra millisecond, because the leader rounded its time down.
    const latestPossibleMs = logMs + 1 + roundTripMs;
    const estimateMs = this.#estimate(this.#clock.monotonicMs());
    this.#set(Math.min(Math.max(logMs, estimateMs), latestPossibleMs));
    this.#isKnown = true;
  }

  /** The current log time according to this node's clocks, in whole milliseconds. Has no side effects. */
  nowMs(): number {
    return Math.floor(this.#estimate(this.#clock.monotonicMs()));
  }

  /** Returns the stamp for a new entry in whole milliseconds. Never lower than an earlier one. */
  stamp(): number {
    const monotonicMs = this.#clock.monotonicMs();
    this.#anchorLogMs = Math.max(this.#anchorLogMs, this.#estimate(monotonicMs));
    this.#anchorMonotonicMs = monotonicMs;
    this.#isKnown = true;
    this.#latestStampMs = Math.floor(this.#anchorLogMs);
    return this.#latestStampMs;
  }

  /** Makes `logMs` the current log time, or the latest timestamp if that is later. */
  #set(logMs: number): void {
    this.#anchorLogMs = Math.max(logMs, this.#latestStampMs);
    this.#anchorMonotonicMs = this.#clock.monotonicMs();
  }

  /** Estimates the current time from a timestamp that another node sent. */
  #adjustForTransit(sentMs: number): number {
    const wallMs = this.#clock.wallMs();
    return wallMs > sentMs && wallMs <= sentMs + maxTransitMs ? wallMs : sentMs;
  }

  /**
   * Whether a timestamp is recent. Checks the local clock first because that is cheaper, and replaying the log can call
   * this a million times.
   */
  #isFresh(stampMs: number): boolean {
    const freshUntilMs = stampMs + maxFreshAgeMs;
    return freshUntilMs >= this.#clock.wallMs() && freshUntilMs >= (this.#agreedMs() ?? Number.POSITIVE_INFINITY);
  }

  /** Estimates log time without running faster than real time, because this node's wall clock may be ahead. */
  #conservativeMs(monotonicMs: number): number {
    return Math.min(this.#anchorLogMs + monotonicMs - this.#anchorMonotonicMs, this.#slewedMs(monotonicMs));
  }

  /** Estimates log time. Until this process knows it, the time agreed by the voters' clocks is a lower bound. */
  #estimate(monotonicMs: number): number {
    const slewedMs = this.#slewedMs(monotonicMs);
    return this.#isKnown ? slewedMs : Math.max(slewedMs, this.#adjustForTransit(this.#agreedMs() ?? 0));
  }

  /** The anchor plus the elapsed time, adjusted towards the wall clock. */
  #slewedMs(monotonicMs: number): number {
    const wallMs = this.#clock.wallMs();
    // A new cluster starts at the wall time, but never at 0, which means "no timestamp yet".
    if (this.#anchorLogMs === 0) return Math.max(1, wallMs);
    const elapsedMs = Math.max(0, monotonicMs - this.#anchorMonotonicMs);
    const expectedMs = this.#anchorLogMs + elapsedMs;
    const errorMs = wallMs - expectedMs;
    return expectedMs + Math.max(-maxLossRate * elapsedMs, Math.min(maxGainRate * elapsedMs, errorMs));
  }
}
