import type { Clock } from '#base';

/** Smaller differences between the two clocks are treated as drift or measurement noise. */
const noiseMs = 50;

/** The clock for the writer's lease. It also keeps a steady time, which falls behind while the process is paused. */
export class LeaseClock {
  /**
   * A time that tracks `nowMs` as long as ticks are punctual. It stops during a process pause, and also under CPU
   * throttling, which is a series of short pauses. Afterwards, it catches up at double speed.
   */
  steadyMs: number;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #tickMs: number;
  #lastTickAtMs: number;
  /** The wall clock minus the monotonic clock, as of the last `nowMs` call. */
  #wallOffsetMs: number;
  #suspendedMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, tickMs: number) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.steadyMs = clock.monotonicMs();
    this.#lastTickAtMs = this.steadyMs;
    this.#wallOffsetMs = clock.wallMs() - this.steadyMs;
  }

  /**
   * Returns the monotonic time plus any forward jumps of the wall clock, because the monotonic clock stops while the
   * machine is suspended.
   */
  nowMs(): number {
    const monotonicMs = this.#clock.monotonicMs();
    const jumpMs = this.#clock.wallMs() - monotonicMs - this.#wallOffsetMs;
    this.#wallOffsetMs += jumpMs;
    if (jumpMs > noiseMs) this.#suspendedMs += jumpMs;
    return monotonicMs + this.#suspendedMs;
  }

  /** Advances `steadyMs`, unless this tick is late. Call this every `tickMs`. */
  tick(): void {
    const nowMs = this.nowMs();
    const limitMs = 2 * this.#tickMs;
    if (nowMs - this.#lastTickAtMs <= limitMs) this.steadyMs = Math.min(nowMs, this.steadyMs + limitMs);
    this.#lastTickAtMs = nowMs;
  }
}
