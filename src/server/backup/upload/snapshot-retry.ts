/** Initial and maximum retry delays, in upload intervals. */
const initialDelayIntervals = 6;
const maxDelayIntervals = 3_072;

/**
 * Schedules retries of a failed snapshot upload. A snapshot always accompanies a new backup record, so an idle leader
 * must force a record in order to retry. The delay doubles, because each attempt may upload the whole state and leave
 * it in the object store.
 */
export class SnapshotRetry {
  #delayIntervals = initialDelayIntervals;
  #elapsedIntervals = 0;

  /** Advances the backoff and returns whether to retry now. Call this once per interval, except during a snapshot. */
  advance(hasFailed: boolean): boolean {
    if (hasFailed && ++this.#elapsedIntervals < this.#delayIntervals) return false;
    this.#elapsedIntervals = 0;
    this.#delayIntervals = hasFailed ? Math.min(2 * this.#delayIntervals, maxDelayIntervals) : initialDelayIntervals;
    return hasFailed;
  }
}
