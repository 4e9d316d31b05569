import { type Clock, systemClock } from '#base';

interface Timer {
  dueAtMs: number;
  readonly run: () => void;
  /** The repeat interval. Undefined for a one-shot timer. */
  readonly everyMs: number | undefined;
}

/** The maximum delay of a real timer. It stays below 2 ** 31, at which Node.js's timers overflow. */
const maxDelayMs = 2 ** 30;

/** A real-time clock that tests can also advance. Timers that become due then run immediately, in order. */
export class MovingClock implements Clock {
  readonly #realClock: Clock;
  readonly #timers = new Set<Timer>();
  /** The total time that `advance` has skipped. */
  #aheadMs = 0;
  /** The part of `#aheadMs` that `rewind` has removed from the wall clock. */
  #rewoundMs = 0;
  #cancelRealTimer: (() => void) | undefined;

  constructor(clock: Clock = systemClock) {
    this.#realClock = clock;
  }

  monotonicMs(): number {
    return this.#realClock.monotonicMs() + this.#aheadMs;
  }

  wallMs(): number {
    return Math.floor(this.#realClock.wallMs() + (this.#aheadMs - this.#rewoundMs));
  }

  after(delayMs: number, run: () => void): () => void {
    return this.#add({ dueAtMs: this.monotonicMs() + delayMs, run, everyMs: undefined });
  }

  every(everyMs: number, run: () => void): () => void {
    return this.#add({ dueAtMs: this.monotonicMs() + everyMs, run, everyMs });
  }

  /** Advances the clock, stopping at each timer that falls due to run it. */
  advance(ms: number): void {
    const endMs = this.monotonicMs() + ms;
    for (let next = this.#earliestTimer(); next && next.dueAtMs <= endMs; next = this.#earliestTimer()) {
      this.#aheadMs += Math.max(0, next.dueAtMs - this.monotonicMs());
      this.#fire(next, endMs);
    }
    this.#aheadMs += Math.max(0, endMs - this.monotonicMs());
    this.#schedule();
  }

  /** Resets the wall clock to the system time. The monotonic clock never goes back. */
  rewind(): void {
    this.#rewoundMs = this.#aheadMs;
  }

  /** Cancels all timers. */
  stop(): void {
    this.#timers.clear();
    this.#cancelRealTimer?.();
  }

  #add(timer: Timer): () => void {
    this.#timers.add(timer);
    this.#schedule();
    return () => void this.#timers.delete(timer);
  }

  #earliestTimer(): Timer | undefined {
    let first: Timer | undefined;
    for (const timer of this.#timers) if (!first || timer.dueAtMs < first.dueAtMs) first = timer;
    return first;
  }

  /**
   * Runs a timer. A periodic timer then skips ahead to its last due time before `endMs`. Otherwise, advancing by an
   * hour would run a 100 ms timer 36,000 times.
   */
  #fire(timer: Timer, endMs: number): void {
    const { everyMs } = timer;
    if (everyMs === undefined) this.#timers.delete(timer);
    else timer.dueAtMs += everyMs * Math.max(1, Math.floor((endMs - timer.dueAtMs) / everyMs));
    timer.run();
  }

  /** Sets the single real timer to fire when the earliest timer is due. */
  #schedule(): void {
    this.#cancelRealTimer?.();
    const next = this.#earliestTimer();
    if (!next) return;
    const delayMs = Math.min(maxDelayMs, Math.max(0, next.dueAtMs - this.monotonicMs()));
    this.#cancelRealTimer = this.#realClock.after(delayMs, () => this.#fireDueTimers());
  }

  #fireDueTimers(): void {
    const nowMs = this.monotonicMs();
    for (let next = this.#earliestTimer(); next && next.dueAtMs <= nowMs; next = this.#earliestTimer())
      this.#fire(next, nowMs);
    this.#schedule();
  }
}
