import type { Clock } from './clock.ts';

/**
 * A monotonic time that also advances while the machine is suspended. Only the wall clock shows that time, so each step
 * forward of the wall clock counts as a suspension, even if it is a clock error. Steps back are ignored.
 */
export class WakingTime {
  /** The total time attributed to suspensions so far, which `nowMs` updates and includes. */
  suspendedMs = 0;
  /** The wall clock at the last reading. */
  lastWallMs = 0;
  readonly #source: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #noiseMs: number;
  /** The wall clock minus the monotonic clock, at the last reading. */
  #differenceMs: number;

  /** Steps of at most `noiseMs` count as drift or measurement noise. */
  constructor(source: Pick<Clock, 'monotonicMs' | 'wallMs'>, noiseMs: number) {
    this.#source = source;
    this.#noiseMs = noiseMs;
    this.#differenceMs = source.wallMs() - source.monotonicMs();
  }

  nowMs(): number {
    let nowMs = this.#source.monotonicMs();
    this.lastWallMs = this.#source.wallMs();
    if (this.lastWallMs - nowMs - this.#differenceMs > this.#noiseMs) {
      // Read both clocks again, in case the process merely paused between the two readings.
      nowMs = this.#source.monotonicMs();
      this.lastWallMs = this.#source.wallMs();
      const stepMs = Math.round(this.lastWallMs - nowMs - this.#differenceMs);
      if (stepMs > this.#noiseMs) this.suspendedMs += stepMs;
    }
    this.#differenceMs = this.lastWallMs - nowMs;
    return nowMs + this.suspendedMs;
  }
}
