/** Initial and maximum retry delays, in upload intervals. */
const firstDelay = 6;
const maxDelay = 3_072;

/**
 * Schedules retries of a failed snapshot. A retry happens with the next record, so an idle leader must force one. The
 * delay doubles, because each attempt may upload the whole state and leave it in the object store.
 */
export class SnapshotRetry {
  #delay = firstDelay;
  #waited = 0;

  /** Advances the backoff and returns whether to retry now. Call this once per interval, except during a snapshot. */
  isDue(hasFailed: boolean): boolean {
    if (hasFailed && ++this.#waited < this.#delay) return false;
    this.#waited = 0;
    this.#delay = hasFailed ? Math.min(2 * this.#delay, maxDelay) : firstDelay;
    return hasFailed;
  }
}
