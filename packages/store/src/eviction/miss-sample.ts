/** Number of misses that are examined one by one between two calls of `restart`. */
const EXACT_MISSES = 512;
/** One of this many further misses is examined. It is a prime, so that it does not follow the pattern of a pipeline. */
export const MISS_STRIDE = 61;

/**
 * Chooses the misses for which the evicted keys are searched. The search costs as much as the miss itself, so a busy
 * node estimates from a sample.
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
