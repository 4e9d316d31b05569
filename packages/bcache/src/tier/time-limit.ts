import type { Clock } from '@dcache/base';
import { KeepAlive } from '../time/wait.js';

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
  readonly #waiting = new Set<PendingTimeout>();
  /** When the timer is due. This is in the past if no timer is set, or if it was discarded with a test's fake clock. */
  #timerDueMs = Number.NEGATIVE_INFINITY;

  constructor(ms: number, clock: Clock) {
    this.ms = ms;
    this.#clock = clock;
    this.#keepAlive = new KeepAlive(clock);
  }

  /** Calls `run` on timeout. The returned function cancels the timeout, and returns false if it has already fired. */
  begin(run: () => void): () => boolean {
    const nowMs = this.#clock.monotonicMs();
    const waiting = { untilMs: nowMs + this.ms, run };
    this.#waiting.add(waiting);
    this.#keepAlive.begin();
    if (nowMs >= this.#timerDueMs) this.#startTimer(waiting.untilMs, nowMs);
    return () => this.#remove(waiting);
  }

  #remove(waiting: PendingTimeout): boolean {
    const isRemoved = this.#waiting.delete(waiting);
    if (this.#waiting.size === 0) this.#keepAlive.end();
    return isRemoved;
  }

  #startTimer(untilMs: number, nowMs: number): void {
    this.#timerDueMs = untilMs;
    this.#clock.after(untilMs - nowMs, () => this.#endDue());
  }

  #endDue(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const waiting of this.#waiting) {
      if (waiting.untilMs > nowMs) {
        this.#startTimer(waiting.untilMs, nowMs);
        return;
      }
      this.#remove(waiting);
      waiting.run();
    }
    this.#timerDueMs = Number.NEGATIVE_INFINITY;
  }
}
