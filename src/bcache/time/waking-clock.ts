import { type Clock, realClock, systemClock, WakingTime } from '#base';
import { clockStepMs } from '../core/record/cluster-time.ts';

/** A clock whose monotonic time also advances while the machine is suspended. (docs/design/bcache.md#time) */
export class WakingClock extends WakingTime implements Clock {
  readonly beat: Clock['beat'];
  readonly source: Clock;
  /** How far the source has gone back, which happens when a test installs or removes fake timers. */
  #rewoundMs = 0;
  /** The last result of `monotonicMs`, without `#rewoundMs`. */
  #latestMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    super(clock, clockStepMs);
    this.source = clock;
    this.beat = clock.beat;
  }

  monotonicMs(): number {
    this.#latestMs = this.#read();
    return this.#latestMs + this.#rewoundMs;
  }

  /**
   * Like `monotonicMs`, for reads. If a test removes its fake timers, the time that only reads have seen is undone.
   * Otherwise, a cache that was read would be ahead of the caches that were not, and would find their values expired.
   */
  peekMs(): number {
    return this.#read() + this.#rewoundMs;
  }

  /** Reads the source and adds the suspensions. Updates `#rewoundMs` if the source has gone back. */
  #read(): number {
    const nowMs = this.nowMs();
    if (nowMs < this.#latestMs) {
      this.#rewoundMs += Math.ceil(this.#latestMs - nowMs);
      this.#latestMs = nowMs;
    }
    return nowMs;
  }

  wallMs(): number {
    return this.source.wallMs();
  }

  after(delayMs: number, run: () => void): () => void {
    return this.source.after(delayMs, run);
  }

  every(intervalMs: number, run: () => void): () => void {
    return this.source.every(intervalMs, run);
  }
}

/** Whether this is the real clock rather than one that a test provides. */
export function isSystemClock(clock: Clock): boolean {
  const source = clock instanceof WakingClock ? clock.source : clock;
  return source === systemClock || source === realClock;
}

/** Returns the clock for a transport. Fake timers do not speed up a network, so they must not expire its timeouts. */
export function transportClock(clock: Clock): Clock {
  return isSystemClock(clock) ? new WakingClock(realClock) : clock;
}
