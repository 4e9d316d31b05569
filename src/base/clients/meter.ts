/** Counts the memory that a piece of work allocates. */
export interface Meter {
  /** May throw to abort the work. */
  spend(bytes: number): void;
}

/** Approximate overhead of a small byte array and the object that references it, excluding the contents. */
export const objectBytes = 128;

let current: Meter | undefined;

/**
 * Runs `work` with a meter, which receives each call of `spend` until `work` returns. `work` must therefore be
 * synchronous.
 */
export function withMeter<Result>(meter: Meter, work: () => Result): Result {
  const outer = current;
  current = meter;
  try {
    return work();
  } finally {
    current = outer;
  }
}

export function currentMeter(): Meter | undefined {
  return current;
}

/**
 * Charges an allocation to the current meter. Call it wherever data is copied or expanded, so that higher layers need
 * no accounting of their own. Throws if the meter does, and has no effect outside `withMeter`.
 */
export function spend(bytes: number): void {
  current?.spend(bytes);
}
