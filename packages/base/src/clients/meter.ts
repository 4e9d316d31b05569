/** Counts the memory that a piece of work allocates. */
export interface Meter {
  /** May throw, to end the work. */
  spend(bytes: number): void;
}

/** The approximate memory of a small array of bytes without its content, and of the object that refers to it. */
export const objectBytes = 128;

let current: Meter | undefined;

/** Runs `work` with a meter, which receives each call of `spend` until `work` returns. So `work` must not wait. */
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
 * Code that copies or expands data calls it for each piece, so that the layers above it need no counting of their own.
 * Throws what the meter throws. Does nothing outside of `withMeter`.
 */
export function spend(bytes: number): void {
  current?.spend(bytes);
}
