import type { Clock } from '@dcache/base';

/** A smaller difference between the two clocks is drift, or an error of their readings. In milliseconds. */
const noiseMs = 50;

/** The time of the writer's lease, and the part of it in which the process has run steadily. */
export class LeaseClock {
  /**
   * Follows `nowMs` while ticks come on time. It stands still during a pause, and also under CPU throttling, which is
   * a series of short pauses. Afterwards it catches up at twice the speed.
   */
  steadyMs: number;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #tickMs: number;
  #tickedMs: number;
  #wallAheadMs: number;
  #suspendedMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, tickMs: number) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.steadyMs = clock.monotonicMs();
    this.#tickedMs = this.steadyMs;
    this.#wallAheadMs = clock.wallMs() - this.steadyMs;
  }

  /** Advances with the faster of both clocks, because the monotonic clock stops while a machine is suspended. */
  nowMs(): number {
    const monotonicMs = this.#clock.monotonicMs();
    const jumpMs = this.#clock.wallMs() - monotonicMs - this.#wallAheadMs;
    this.#wallAheadMs += jumpMs;
    if (jumpMs > noiseMs) this.#suspendedMs += jumpMs;
    return monotonicMs + this.#suspendedMs;
  }

  tick(): void {
    const nowMs = this.nowMs();
    const limitMs = 2 * this.#tickMs;
    if (nowMs - this.#tickedMs <= limitMs) this.steadyMs = Math.min(nowMs, this.steadyMs + limitMs);
    this.#tickedMs = nowMs;
  }
}
