import type { Clock } from '@dcache/base';

/** Log time counts as equal to the wall clock if they differ by less, in milliseconds. */
const toleranceMs = 5;
/** A larger backward jump means that the clock was set deliberately, which only the test server allows. */
const setBackUs = 1_000_000;

/**
 * Produces microsecond timestamps for TIME. They strictly increase, because scripts use them as unique names. Log time
 * has only millisecond resolution, so while it agrees with the wall clock, this uses the wall clock plus a fraction
 * from the monotonic clock.
 */
export class ServerTime {
  readonly #clock: Pick<Clock, 'wallMs' | 'monotonicMs'>;
  /** The wall clock minus the monotonic one. */
  #offsetMs = performance.timeOrigin;
  #lastUs = 0;

  constructor(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>) {
    this.#clock = clock;
  }

  nextUs(logMs: number): number {
    const wallMs = this.#exactWallMs();
    const nowUs = Math.floor(1_000 * (Math.abs(wallMs - logMs) < toleranceMs ? wallMs : logMs));
    this.#lastUs = nowUs > this.#lastUs || nowUs < this.#lastUs - setBackUs ? nowUs : this.#lastUs + 1;
    return this.#lastUs;
  }

  /** Corrects the offset whenever a reading of the wall clock contradicts it. */
  #exactWallMs(): number {
    const clock = this.#clock;
    const beforeMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    const afterMs = clock.monotonicMs();
    if (afterMs + this.#offsetMs < wallMs || beforeMs + this.#offsetMs >= wallMs + 1) this.#offsetMs = wallMs - afterMs;
    return afterMs + this.#offsetMs;
  }
}
