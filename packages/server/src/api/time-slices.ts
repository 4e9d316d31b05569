/** Time that large requests may take in one event loop turn, in milliseconds. */
const sliceMs = 10;

/** Work on more than this many bytes waits in the queue for long requests. */
const maxShortRequestBytes = 2_097_152;

/**
 * Divides event loop time between large requests and everything else. In each turn, large requests run for about 10 ms.
 * After that, small requests and Raft messages are handled.
 */
export class TimeSlices {
  /**
   * The queues of short and long requests. They take turns, so that a short request never waits for the whole long
   * queue.
   */
  readonly #queues: readonly [short: (() => void)[], long: (() => void)[]] = [[], []];
  /** Whether the last resumed request came from the long queue. */
  #wasLong = true;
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
      this.#queues[bytes > maxShortRequestBytes ? 1 : 0].push(resolve);
      this.#schedule();
    });
  }

  #schedule(): void {
    const [short, long] = this.#queues;
    if (this.#isScheduled || short.length + long.length === 0) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      const isLong = short.length === 0 || (!this.#wasLong && long.length > 0);
      this.#wasLong = isLong;
      (isLong ? long : short).shift()!();
      this.#schedule();
    });
  }
}
