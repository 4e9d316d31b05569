/**
 * Detects log indexes that stop advancing. It counts observations instead of time, to ignore pauses of this process.
 */
export class StallWatch {
  readonly #limit: number;
  #lagByKey = new Map<number, { readonly index: number; readonly count: number }>();

  /** An index is stalled after `limit` observations without progress. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Records the current indexes, each of which is expected to reach `target`. Call this at a fixed interval. */
  observe(indexes: Iterable<readonly [key: number, index: number]>, target: number): void {
    const previousLag = this.#lagByKey;
    this.#lagByKey = new Map();
    for (const [key, index] of indexes) {
      const last = previousLag.get(key);
      if (index < target) this.#lagByKey.set(key, { index, count: last?.index === index ? last.count + 1 : 0 });
    }
  }

  /** Whether the index for `key` is stalled. Pass the current `index` to detect progress since the last observation. */
  isStalled(key: number, index = 0): boolean {
    const last = this.#lagByKey.get(key);
    return last !== undefined && last.count >= this.#limit && index <= last.index;
  }
}
