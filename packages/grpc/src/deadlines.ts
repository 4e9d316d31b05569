import type { Clock } from '@dcache/base';

/** An object with a deadline, according to `Clock.monotonicMs`. */
export interface HasDeadline {
  readonly deadlineMs: number;
  /** Called when the deadline has passed, possibly more than once. */
  expire(): void;
}

/** The maximum delay of a timer. */
const maxDelayMs = 2 ** 31 - 1;

/**
 * Expires the calls of one connection. Nearly all calls finish in time, so they get no timers of their own. A
 * single timer waits for the earliest deadline, and then checks all remaining calls. Adding a call costs one insertion
 * into a set. A check is proportional to the number of calls, which is limited per connection.
 */
export class Deadlines {
  readonly #clock: Clock;
  readonly #tracked = new Set<HasDeadline>();
  /** When the timer will fire, or Infinity if it is not armed. */
  #dueMs = Number.POSITIVE_INFINITY;
  #cancelTimer: () => void = () => {};
  /** The `setTimeout` that armed the timer. If a test has since removed its fake timers, the timer must be rearmed. */
  #armedWith: unknown;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Number of calls that can expire. */
  get size(): number {
    return this.#tracked.size;
  }

  add(item: HasDeadline, nowMs: number): void {
    this.#tracked.add(item);
    if (item.deadlineMs < this.#dueMs || this.#armedWith !== setTimeout)
      this.#arm(Math.min(item.deadlineMs, Math.max(this.#dueMs, nowMs)), nowMs);
  }

  delete(item: HasDeadline): void {
    this.#tracked.delete(item);
  }

  /** Cancels the timer and removes all calls. */
  close(): void {
    this.#cancelTimer();
    this.#tracked.clear();
  }

  #arm(dueMs: number, nowMs: number): void {
    this.#cancelTimer();
    this.#dueMs = dueMs;
    this.#armedWith = setTimeout;
    this.#cancelTimer = this.#clock.after(Math.max(0, Math.min(dueMs - nowMs, maxDelayMs)), () => this.#poll());
  }

  #poll(): void {
    const nowMs = this.#clock.monotonicMs();
    let nextMs = Number.POSITIVE_INFINITY;
    this.#dueMs = nextMs;
    for (const item of this.#tracked) {
      if (item.deadlineMs > nowMs) nextMs = Math.min(nextMs, item.deadlineMs);
      else {
        this.#tracked.delete(item);
        item.expire();
      }
    }
    if (nextMs < this.#dueMs) this.#arm(nextMs, nowMs);
  }
}

/**
 * Calls `run` after all timers that are currently due. After a process pause, many timers are due at once, but the
 * event loop's cached time may be stale. Some then fire only in the next timer phase, so `setImmediate` alone could run
 * too early.
 */
export function afterDueTimers(run: () => void): void {
  setTimeout(() => setImmediate(run), 1);
}
