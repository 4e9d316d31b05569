/** Default time limit for a condition. It is long, because only a failing test uses it up, and a busy machine can need 30 s to start a node. */
const defaultLimitMs = 120_000;

/** Minimum and maximum interval of checks in this process, in milliseconds. */
const pollMs = { min: 1, max: 10 };
/** Minimum and maximum interval of asynchronous checks, in milliseconds. */
const askMs = { min: 5, max: 100 };

/** Saved before a test can replace the global timers. */
const { setTimeout } = globalThis;

/** The result of a check that holds. Not null: `RegExp.exec` and Redis clients mean "not yet" by it, but it would end the wait. */
type Met = string | number | bigint | boolean | symbol | (object & { readonly then?: never });

/** Undefined or false mean that the condition does not hold yet. */
type Check<Result> = () => Promise<Result | undefined | false> | Result | undefined | false;

/**
 * Waits until `check` returns something other than undefined or false, and returns that. Rejects after `limitMs`
 * (default 120,000) with `what`, a sentence that describes the condition. If `check` throws, rejects at once.
 *
 * Calls a synchronous check every millisecond at first, and every 10 ms after two seconds. An asynchronous one may ask other
 * processes, which need the processor for what the test waits for. So its interval grows to a tenth of the time that has passed, and to 100 ms at most.
 */
export async function until<Result extends Met>(
  what: string,
  check: Check<Result>,
  limitMs: number = defaultLimitMs,
): Promise<Result> {
  const startMs = performance.now();
  for (;;) {
    const asked = check();
    const result = await asked;
    if (result !== undefined && result !== false) return result;
    const passedMs = performance.now() - startMs;
    if (passedMs > limitMs) throw new Error(`not within ${limitMs} ms: ${what}`);
    const pauseMs = asked instanceof Promise ? clamp(passedMs / 10, askMs) : clamp(passedMs / 200, pollMs);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/**
 * Like `until`, but an exception in `check` means "not yet". Use it for example for requests to a process that does not
 * listen yet. The error contains the last exception.
 */
export async function eventually<Result extends Met>(
  what: string,
  check: Check<Result>,
  limitMs: number = defaultLimitMs,
): Promise<Result> {
  let last: unknown;
  const attempt = async (): Promise<Result | undefined | false> => {
    try {
      return await check();
    } catch (error) {
      last = error;
      return undefined;
    }
  };
  try {
    return await until(what, attempt, limitMs);
  } catch (error) {
    if (last === undefined) throw error;
    throw new Error(`${(error as Error).message} (last error: ${String(last)})`, { cause: last });
  }
}

function clamp(value: number, { min, max }: { readonly min: number; readonly max: number }): number {
  return Math.min(Math.max(min, value), max);
}
