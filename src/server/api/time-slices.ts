/** Time that large requests may take in one event loop turn, in milliseconds. */
const sliceMs = 10;

/** A waiting request that processes more than this many bytes goes into `#longQueue` instead of `#shortQueue`. */
const maxShortRequestBytes = 2_097_152;

/**
 * Divides event loop time between large requests and everything else. In each turn, large requests run for about 10 ms.
 * After that, small requests and Raft messages are handled.
 */
export class TimeSlices {
  /**
   * The large requests that are waiting for a turn, divided by size at `maxShortRequestBytes`. The two queues
   * alternate, so that a moderately large request never waits for all of the very large ones.
   */
  readonly #shortQueue: (() => void)[] = [];
  readonly #longQueue: (() => void)[] = [];
  /** Whether the last resumed request came from the long queue. */
  #wasLastLong = true;
  #isScheduled = false;
  #sliceStartMs: number | undefined;

  /** Returns whether a large request may run in this turn. The first call in a turn starts the time slice. */
  checkTimeLeft(): boolean {
    const nowMs = performance.now();
    if (this.#sliceStartMs === undefined) {
      this.#sliceStartMs = nowMs;
      setImmediate(() => {
        this.#sliceStartMs = undefined;
      });
    }
    return nowMs - this.#sliceStartMs < sliceMs;
  }

  /**
   * Resolves in a later event loop turn. Each turn resumes one of the waiting requests. `bytes` is the size of the
   * work, if known.
   */
  next(bytes = 0): Promise<void> {
    return new Promise((resolve) => {
      const queue = bytes > maxShortRequestBytes ? this.#longQueue : this.#shortQueue;
      queue.push(resolve);
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#shortQueue.length + this.#longQueue.length === 0) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      const isLong = this.#shortQueue.length === 0 || (!this.#wasLastLong && this.#longQueue.length > 0);
      this.#wasLastLong = isLong;
      const queue = isLong ? this.#longQueue : this.#shortQueue;
      const resume = queue.shift()!;
      resume();
      this.#schedule();
    });
  }
}
