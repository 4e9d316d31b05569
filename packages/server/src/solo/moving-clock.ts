import { type Clock, systemClock } from '@dcache/base';

interface Timer {
  dueMs: number;
  readonly run: () => void;
  /** The repeat interval. Undefined for a one-shot timer. */
  readonly everyMs: number | undefined;
}

/** The maximum delay of a real timer. Longer delays overflow in Node.js. */
const maxDelayMs = 2 ** 30;

/** A real-time clock that tests can also advance. Timers that become due then run immediately, in order. */
export class MovingClock implements Clock {
  readonly #clock: Clock;
  readonly #timers = new Set<Timer>();
  /** The total time that `advance` has skipped. */
  #aheadMs = 0;
  /** The part of `#aheadMs` that `rewind` has removed from the wall clock. */
  #rewoundMs = 0;
  #cancelRealTimer: (() => void) | undefined;

  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs() + this.#aheadMs;
  }

  wallMs(): number {
    return Math.floor(this.#clock.wallMs() + (this.#aheadMs - this.#rewoundMs));
  }

  after(delayMs: number, run: () => void): () => void {
    return this.#add({ dueMs: this.monotonicMs() + delayMs, run, everyMs: undefined });
  }

  every(everyMs: number, run: () => void): () => void {
    return this.#add({ dueMs: this.monotonicMs() + everyMs, run, everyMs });
  }

  /** Advances the clock, stopping at each timer that falls due to run it. */
  advance(ms: number): void {
    const endMs = this.monotonicMs() + ms;
    for (let next = this.#earliestTimer(); next && next.dueMs <= endMs; next = this.#earliestTimer()) {
      this.#aheadMs += Math.max(0, next.dueMs - this.monotonicMs());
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
    for (const timer of this.#timers) if (!first || timer.dueMs < first.dueMs) first = timer;
    return first;
  }

  /**
   * Runs a timer. A periodic timer then skips to its last run before `endMs`, or advancing an hour could run it 36,000
   * times.
   */
  #fire(timer: Timer, endMs: number): void {
    const { everyMs } = timer;
    if (everyMs === undefined) this.#timers.delete(timer);
    else timer.dueMs += everyMs * Math.max(1, Math.floor((endMs - timer.dueMs) / everyMs));
    timer.run();
  }

  /** Sets the single real timer to fire when the earliest timer is due. */
  #schedule(): void {
    this.#cancelRealTimer?.();
    const next = this.#earliestTimer();
    if (!next) return;
    this.#cancelRealTimer = this.#clock.after(
      Math.min(maxDelayMs, Math.max(0, next.dueMs - this.monotonicMs())),
      () => {
        const nowMs = this.monotonicMs();
        for (let due = this.#earliestTimer(); due && due.dueMs <= nowMs; due = this.#earliestTimer())
          this.#fire(due, nowMs);
        this.#schedule();
      },
    );
  }
}
