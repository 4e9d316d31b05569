/** Number of misses after each `restart` that are all examined. */
const EXACT_MISSES = 512;
/**
 * After that, one in this many misses is examined. The number is prime, so that it does not align with a pipeline's
 * pattern.
 */
export const MISS_STRIDE = 61;

/**
 * Selects which misses are looked up in the eviction history. A lookup costs as much as the miss itself, so a busy node
 * uses a sample.
 */
export class MissSample {
  #count = 0;

  /** Returns the number of misses that the next one represents, or 0 if it is not in the sample. */
  nextWeight(): number {
    if (++this.#count <= EXACT_MISSES) return 1;
    if (this.#count < EXACT_MISSES + MISS_STRIDE) return 0;
    this.#count = EXACT_MISSES;
    return MISS_STRIDE;
  }

  restart(): void {
    this.#count = 0;
  }
}

/**
 * The misses of another thread. Each has four numbers: the hash of its key, the result of `MissSample.nextWeight`, and
 * the two clocks of `EvictionHistory` at that time.
 */
export type SharedMisses = Float64Array;
export const MISS_NUMBERS = 4;
