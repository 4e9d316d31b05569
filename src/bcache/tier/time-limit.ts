import type { Clock } from '#base';
import { KeepAlive } from '../time/wait.ts';

interface PendingTimeout {
  readonly untilMs: number;
  readonly run: () => void;
}

/**
 * Enforces a timeout on many calls using a single timer. This is cheaper than a timer per call, because nearly all
 * calls finish well within the limit.
 */
export class TimeLimit {
  readonly ms: number;
  readonly #clock: Clock;
  readonly #keepAlive: KeepAlive;
  /** Pending timeouts, ordered by deadline. */
  readonly #timeouts = new Set<PendingTimeout>();
  /** When the timer is due. This is in the past if no timer is set, or if it was discarded with a test's fake clock. */
  #timerDueAtMs = Number.NEGATIVE_INFINITY;

  constructor(ms: number, clock: Clock) {
    this.ms = ms;
    this.#clock = clock;
    this.#keepAlive = new KeepAlive(clock);
  }

  /** Calls `run` on timeout. The returned function cancels the timeout, and returns false if it has already fired. */
  begin(run: () => void): () => boolean {
    const nowMs = this.#clock.monotonicMs();
    const timeout = { untilMs: nowMs + this.ms, run };
    this.#timeouts.add(timeout);
    this.#keepAlive.begin();
    if (nowMs >= this.#timerDueAtMs) this.#startTimer(timeout.untilMs, nowMs);
    return () => this.#remove(timeout);
  }

  #remove(timeout: PendingTimeout): boolean {
    const isRemoved = this.#timeouts.delete(timeout);
    if (this.#timeouts.size === 0) this.#keepAlive.end();
    return isRemoved;
  }

  #startTimer(untilMs: number, nowMs: number): void {
    this.#timerDueAtMs = untilMs;
    this.#clock.after(untilMs - nowMs, () => this.#fireDueTimeouts());
  }

  #fireDueTimeouts(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const timeout of this.#timeouts) {
      if (timeout.untilMs > nowMs) {
        this.#startTimer(timeout.untilMs, nowMs);
        return;
      }
      this.#remove(timeout);
      timeout.run();
    }
    this.#timerDueAtMs = Number.NEGATIVE_INFINITY;
  }
}
