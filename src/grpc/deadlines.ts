import type { Clock } from '#base';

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
export class Deadlines<Call extends HasDeadline = HasDeadline> {
  readonly #clock: Clock;
  readonly #calls = new Set<Call>();
  /** When the timer will fire, or Infinity if it is not armed. */
  #dueAtMs = Number.POSITIVE_INFINITY;
  #cancelTimer: () => void = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Number of calls that can expire. */
  get size(): number {
    return this.#calls.size;
  }

  /** The calls that can expire, oldest first. */
  get calls(): Iterable<Call> {
    return this.#calls;
  }

  add(call: Call, nowMs: number): void {
    this.#calls.add(call);
    if (call.deadlineMs < this.#dueAtMs) this.#arm(call.deadlineMs, nowMs);
  }

  delete(call: Call): void {
    this.#calls.delete(call);
  }

  /** Cancels the timer and removes all calls. */
  close(): void {
    this.#cancelTimer();
    this.#calls.clear();
  }

  #arm(dueAtMs: number, nowMs: number): void {
    this.#cancelTimer();
    this.#dueAtMs = dueAtMs;
    this.#cancelTimer = this.#clock.after(Math.max(0, Math.min(dueAtMs - nowMs, maxDelayMs)), () =>
      this.#expireDueCalls(),
    );
  }

  #expireDueCalls(): void {
    const nowMs = this.#clock.monotonicMs();
    let nextDeadlineMs = Number.POSITIVE_INFINITY;
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    for (const call of this.#calls) {
      if (call.deadlineMs > nowMs) nextDeadlineMs = Math.min(nextDeadlineMs, call.deadlineMs);
      else {
        this.#calls.delete(call);
        call.expire();
      }
    }
    // An `expire` callback may have added a call, and so armed the timer already.
    if (nextDeadlineMs < this.#dueAtMs) this.#arm(nextDeadlineMs, nowMs);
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
