import type { Clock } from '@dcache/base';

/** Log time counts as equal to the wall clock if they differ by less, in milliseconds. */
const closeMs = 5;
/** A clock that goes back by more was set, in microseconds. Only a server for tests allows this. */
const setBackUs = 1_000_000;

/**
 * The time for TIME, in microseconds. Each result is higher than the one before, because scripts use it to name things. Log time has
 * whole milliseconds. While it agrees with the wall clock, the result is that clock, with the fraction from the monotonic one.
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
    const nowUs = Math.floor(1_000 * (Math.abs(wallMs - logMs) < closeMs ? wallMs : logMs));
    this.#lastUs = nowUs > this.#lastUs || nowUs < this.#lastUs - setBackUs ? nowUs : this.#lastUs + 1;
    return this.#lastUs;
  }

  /** Corrects the offset whenever a reading of the wall clock contradicts it. */
  #exactWallMs(): number {
    const clock = this.#clock;
    const [beforeMs, wallMs, afterMs] = [clock.monotonicMs(), clock.wallMs(), clock.monotonicMs()];
    if (afterMs + this.#offsetMs < wallMs || beforeMs + this.#offsetMs >= wallMs + 1) this.#offsetMs = wallMs - afterMs;
    return afterMs + this.#offsetMs;
  }
}
