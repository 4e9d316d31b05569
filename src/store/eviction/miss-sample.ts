/** After each `restart`, this many misses are examined before sampling begins. */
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

  /** Counts a miss. Returns the number of misses that it represents, or 0 if it is not in the sample. */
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
 * Misses reported by another thread. Each consists of four numbers: the key's hash, the result of
 * `MissSample.nextWeight`, and the two `EvictionHistory` clocks at the time of the miss.
 */
export type SharedMisses = Float64Array;
/** The number of array elements per miss in `SharedMisses`. */
export const FIELDS_PER_MISS = 4;
