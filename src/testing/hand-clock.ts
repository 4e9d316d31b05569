import type { Clock } from '#base';

interface Timer {
  dueMs: number;
  readonly intervalMs: number | undefined;
  readonly run: () => void;
}

/** A clock that only the test advances. Due timers run within `pass`. */
export class HandClock implements Clock {
  #nowMs: number;
  /** Difference between the wall clock and the monotonic clock. A test can change it. */
  wallAheadMs: number;
  readonly #timers = new Set<Timer>();

  /** `nowMs` is the initial value of the monotonic clock. The wall clock starts on a day in November 2023. */
  constructor(nowMs = 1_000) {
    this.#nowMs = nowMs;
    this.wallAheadMs = 1_700_000_000_000 - nowMs;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#nowMs + this.wallAheadMs;
  }

  after(delayMs: number, run: () => void): () => void {
    return this.#add({ dueMs: this.#nowMs + delayMs, intervalMs: undefined, run });
  }

  every(intervalMs: number, run: () => void): () => void {
    return this.#add({ dueMs: this.#nowMs + intervalMs, intervalMs, run });
  }

  /** Number of active timers, to detect leaks. */
  get pendingTimers(): number {
    return this.#timers.size;
  }

  /** Advances both clocks, and runs each due timer at its time, in order. */
  pass(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    for (;;) {
      let next: Timer | undefined;
      for (const timer of this.#timers)
        if (timer.dueMs <= endMs && (next === undefined || timer.dueMs < next.dueMs)) next = timer;
      if (next === undefined) break;
      // After `stand`, a timer may already be late.
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      if (next.intervalMs === undefined) this.#timers.delete(next);
      else next.dueMs += next.intervalMs;
      next.run();
    }
    this.#nowMs = Math.max(this.#nowMs, endMs);
  }

  /** Advances the clocks without running timers, as if the process were paused. The timers are late afterwards. */
  stand(byMs: number): void {
    this.#nowMs += byMs;
  }

  /** Like `stand`, then runs each due timer once. */
  pause(byMs: number): void {
    this.stand(byMs);
    for (const timer of [...this.#timers]) {
      if (timer.dueMs > this.#nowMs || !this.#timers.has(timer)) continue;
      if (timer.intervalMs === undefined) this.#timers.delete(timer);
      else timer.dueMs = this.#nowMs + timer.intervalMs;
      timer.run();
    }
  }

  #add(timer: Timer): () => void {
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }
}
