/*
 * Lets a leader announce work that blocks its event loop for longer than an election timeout
 * (docs/design/scripts.md#time-limits). During the work, followers do not campaign while their connection to the leader
 * is open, and the leader does not step down. This only delays elections. It does not affect votes, leases or the
 * record of which members have responded.
 *
 *   start   a heartbeat with `reject`, and the work's sequence number in `rejectHint`
 *   end     a heartbeat without `reject`, and the same number
 *
 * Both can overtake other messages, and can arrive twice on different connections. An ordinary heartbeat therefore does
 * not prove that the work has ended; only the numbers establish the order.
 */
import type { Clock } from '#base';
import { type Message, MessageType } from '../core/message.ts';

/**
 * An announcement expires after this many election timeouts if no end message arrives. Peers close a connection that is
 * silent for longer.
 */
export const announcementLifetimeTimeouts = 10;

/** A node announces that it is busy before applying an entry of at least this size. */
export const largeEntryBytes = 2_097_152;

export type MonotonicClock = Pick<Clock, 'monotonicMs'>;

/**
 * Returns a grace period for the garbage collection that often follows long work. It equals the work's duration, up to
 * two election timeouts.
 */
export function gracePeriodMs(workMs: number, electionTimeoutMs: number): number {
  return Math.min(workMs, 2 * electionTimeoutMs);
}

/** Tracks the leader's announcements of long-running work on a follower. */
export class LeaderWork {
  readonly #clock: MonotonicClock;
  readonly #electionTimeoutMs: number;
  #term = 0;
  #sequence = 0;
  #hasEnded = false;
  #startMs = 0;
  #busyUntilMs = 0;

  constructor(clock: MonotonicClock, electionTimeoutMs: number) {
    this.#clock = clock;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /** Whether the leader of this term has announced work that may still be running. */
  mayBeRunning(term: number): boolean {
    return term === this.#term && this.#clock.monotonicMs() < this.#busyUntilMs;
  }

  /** Records the start or end of announced work. Call it for every message from the current leader. */
  onMessage({ type, reject: isStart, rejectHint: sequence, term }: Message): void {
    const isAnnouncement = type === MessageType.heartbeat && sequence !== 0;
    if (!isAnnouncement) return;
    const nowMs = this.#clock.monotonicMs();
    if (term !== this.#term || sequence > this.#sequence) {
      this.#term = term;
      this.#sequence = sequence;
      this.#hasEnded = false;
      this.#startMs = nowMs;
    }
    // Ignore messages about earlier work, and a start that arrives after its own end.
    if (sequence < this.#sequence || this.#hasEnded) return;
    this.#hasEnded = !isStart;
    const timeoutMs = this.#electionTimeoutMs;
    const waitMs = isStart ? announcementLifetimeTimeouts * timeoutMs : gracePeriodMs(nowMs - this.#startMs, timeoutMs);
    this.#busyUntilMs = nowMs + waitMs;
  }
}
