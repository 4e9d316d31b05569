/**
 * Detects a log index that is failing to keep up with a growing target. It counts observations instead of elapsed time,
 * so that a pause of this process is not mistaken for lag.
 */
export class LagWatch {
  readonly #limit: number;
  /** The targets of the last observations, oldest first. */
  #targets: number[] = [];
  #isLagging = false;

  /** An index lags if it has not reached a target after `limit` further observations. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * Whether the index is lagging. A lag ends only when the index reaches the target of the previous observation, so
   * that a slow disk does not cause flapping.
   */
  get isLagging(): boolean {
    return this.#isLagging;
  }

  /** Records the current index and its target. Call this at a fixed interval. */
  observe(index: number, target: number): void {
    const dueTarget = this.#targets.at(this.#isLagging ? -1 : -this.#limit) ?? 0;
    this.#isLagging = index < Math.min(dueTarget, target);
    this.#targets = [...this.#targets, target].slice(-this.#limit);
  }

  /** Ends a lag before the next observation if the index has caught up. */
  clearIfCaughtUp(index: number): void {
    if (index >= (this.#targets.at(-1) ?? 0)) this.#isLagging = false;
  }

  reset(): void {
    this.#targets = [];
    this.#isLagging = false;
  }
}
