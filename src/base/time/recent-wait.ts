/** A long wait is remembered for this long, even if shorter waits follow. */
const memoryMs = 1_000;

/** Remembers the latest long wait for something, so that a slow request can be explained. Times are monotonic. */
export class RecentWait {
  #startMs = 0;
  #endMs = Number.NEGATIVE_INFINITY;

  record(startMs: number, endMs: number): void {
    const isSimilarOrLonger = 2 * (endMs - startMs) >= this.#endMs - this.#startMs;
    if (!isSimilarOrLonger && endMs - this.#endMs < memoryMs) return;
    this.#startMs = startMs;
    this.#endMs = endMs;
  }

  /** Returns how much of a period the wait has covered. */
  overlapMs(startMs: number, endMs: number): number {
    return Math.max(0, Math.min(endMs, this.#endMs) - Math.max(startMs, this.#startMs));
  }
}
