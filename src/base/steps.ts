/** Work that yields regularly, so that its caller can serve others before the next step. */
export type Steps<Result> = Generator<undefined, Result>;

/** Runs all steps without pausing. */
export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** Wraps a short function as `Steps`. */
export function* atOnce<Result>(run: () => Result): Steps<Result> {
  yield;
  return run();
}
