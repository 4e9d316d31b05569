import type { Caller, Clock } from '#base';

/** Must be well below the time for which the main thread holds a write after an outage. */
const pollIntervalMs = 20;

/**
 * Watches the clients of an I/O thread's pending writes. The main thread decides whether a write is abandoned, but only
 * this thread sees its client leave.
 */
export class WaitingCallers {
  readonly #clock: Clock;
  readonly #onLeft: (requestId: number, waitedMs: number) => void;
  readonly #callers = new Map<number, Caller>();
  #isPollScheduled = false;

  /** `onLeft` receives how long the client waited before it left. */
  constructor(clock: Clock, onLeft: (requestId: number, waitedMs: number) => void) {
    this.#clock = clock;
    this.#onLeft = onLeft;
  }

  /** Starts watching a write's client. Returns the time since its connection was last checked. */
  add(requestId: number, caller: Caller): number {
    this.#callers.set(requestId, caller);
    this.#schedulePoll();
    return this.#clock.monotonicMs() - caller.checkedAtMs;
  }

  /** Call when a write has ended. If it succeeded, the main thread has checked the connection as far as necessary. */
  end(requestId: number, hasSucceeded: boolean): void {
    const caller = this.#callers.get(requestId);
    this.#callers.delete(requestId);
    if (caller && hasSucceeded && caller.leftAtMs === undefined) caller.checkedAtMs = this.#clock.monotonicMs();
  }

  #schedulePoll(): void {
    if (this.#isPollScheduled) return;
    this.#isPollScheduled = true;
    this.#clock.after(pollIntervalMs, () => this.#poll());
  }

  #poll(): void {
    this.#isPollScheduled = false;
    for (const [requestId, { leftAtMs, sentAtMs = 0 }] of this.#callers) {
      if (leftAtMs === undefined) continue;
      this.#callers.delete(requestId);
      this.#onLeft(requestId, leftAtMs - sentAtMs);
    }
    if (this.#callers.size > 0) this.#schedulePoll();
  }
}
