import { type Clock, WakingTime } from '#base';

/** Smaller differences between the two clocks are treated as drift or measurement noise. */
const noiseMs = 50;

/** The clock for the writer's lease. It also keeps a steady time, which falls behind while the process is paused. */
export class LeaseClock extends WakingTime {
  /**
   * A time that tracks `nowMs` as long as ticks are punctual. It stops during a process pause, and also under CPU
   * throttling, which is a series of short pauses. Afterwards, it catches up at double speed.
   */
  steadyMs: number;
  readonly #tickMs: number;
  #lastTickAtMs: number;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, tickMs: number) {
    super(clock, noiseMs);
    this.#tickMs = tickMs;
    this.steadyMs = clock.monotonicMs();
    this.#lastTickAtMs = this.steadyMs;
  }

  /** Advances `steadyMs`, unless this tick is late. Call this every `tickMs`. */
  tick(): void {
    const nowMs = this.nowMs();
    const limitMs = 2 * this.#tickMs;
    if (nowMs - this.#lastTickAtMs <= limitMs) this.steadyMs = Math.min(nowMs, this.steadyMs + limitMs);
    this.#lastTickAtMs = nowMs;
  }
}
