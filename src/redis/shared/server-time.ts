import type { Clock } from '#base';

/** Log time is considered to agree with the wall clock if they differ by less than this. */
const toleranceMs = 5;
/** A larger backward jump means that the clock was set deliberately, which only the test server allows. */
const clockResetThresholdUs = 1_000_000;

/**
 * Produces microsecond timestamps for TIME. They strictly increase, because scripts use them as unique names. Log time
 * has only millisecond resolution, so while it agrees with the wall clock, this uses the wall clock plus a fraction
 * from the monotonic clock.
 */
export class ServerTime {
  readonly #clock: Pick<Clock, 'wallMs' | 'monotonicMs'>;
  /** Wall clock time minus monotonic time. */
  #offsetMs = performance.timeOrigin;
  #lastUs = 0;

  constructor(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Returns the next timestamp. `logMs` is the current log time, which is the replicated log's clock. */
  nextUs(logMs: number): number {
    const wallMs = this.#exactWallMs();
    const nowUs = Math.floor(1_000 * (Math.abs(wallMs - logMs) < toleranceMs ? wallMs : logMs));
    const wasClockReset = nowUs < this.#lastUs - clockResetThresholdUs;
    this.#lastUs = nowUs > this.#lastUs || wasClockReset ? nowUs : this.#lastUs + 1;
    return this.#lastUs;
  }

  /** Returns the wall clock time with sub-millisecond precision, correcting the offset if it has drifted. */
  #exactWallMs(): number {
    const clock = this.#clock;
    const beforeMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    const afterMs = clock.monotonicMs();
    if (afterMs + this.#offsetMs < wallMs || beforeMs + this.#offsetMs >= wallMs + 1) this.#offsetMs = wallMs - afterMs;
    return afterMs + this.#offsetMs;
  }
}
