import { ArgumentError, type Duration, looksLikeSeconds, parseSize, show, toDurationMs } from '#base';

export type { Duration };

/** Maximum delay of a Node.js timer, in milliseconds. A longer timer fires immediately. */
export const maxTimerMs: number = 2 ** 31 - 1;
/** The longest duration, about 31,700 years. Adding the current time must yield an integer below 2^53. */
const maxDurationMs = 1e15;

/** Called with a number of milliseconds that was probably meant in seconds, the unit of the Go library. */
export type OnSeconds = (option: string, ms: number) => void;

/** Programs repeat a few durations in every call, and parsing one takes as long as storing a value. */
const parsedDurations = new Map<string, number>();
const maxParsedDurations = 256;

function toMs(duration: Duration, option: string): number {
  if (typeof duration !== 'string') return toDurationMs(duration, option);
  let ms = parsedDurations.get(duration);
  if (ms === undefined) {
    ms = toDurationMs(duration, option);
    if (parsedDurations.size === maxParsedDurations) parsedDurations.clear();
    parsedDurations.set(duration, ms);
  }
  return ms;
}

/** Marks a duration as known to be in milliseconds, which suppresses the warning about a missing unit. */
export function exactMs(ms: number): Duration {
  return looksLikeSeconds(ms) ? `${ms}ms` : ms;
}

/**
 * Converts a time to live to milliseconds. The result can be negative, and is Infinity (no expiry) if it exceeds
 * `maxDurationMs`. Calls `onSeconds` if the number was probably meant in seconds.
 */
export function toTtlMs(duration: Duration, option: string, onSeconds: OnSeconds): number {
  if (looksLikeSeconds(duration)) onSeconds(option, duration);
  const ms = toMs(duration, option);
  return ms > maxDurationMs ? Number.POSITIVE_INFINITY : ms;
}

/** Converts a duration of at least `minMs` to milliseconds, capped at `maxDurationMs`. */
export function toSpanMs(duration: Duration, option: string, minMs = 0): number {
  const ms = toMs(duration, option);
  if (ms < minMs) throw new ArgumentError(`${option} must be at least ${minMs} ms, got ${show(duration)}`);
  return Math.min(ms, maxDurationMs);
}

interface TimerRange {
  readonly minMs: number;
  readonly mayBeInfinite?: boolean;
}

/** Converts a duration for a timer: `minMs` to 24.8 days, or Infinity if that is allowed. */
export function toTimerMs(duration: Duration, option: string, { minMs, mayBeInfinite = false }: TimerRange): number {
  const ms = toMs(duration, option);
  if ((ms >= minMs && ms <= maxTimerMs) || (mayBeInfinite && ms === Number.POSITIVE_INFINITY)) return ms;
  const upperBound = `${maxTimerMs} ms (24 days)${mayBeInfinite ? ', or Infinity' : ''}`;
  throw new ArgumentError(`${option} must be from ${minMs} to ${upperBound}, got ${show(duration)}`);
}

/**
 * Converts a size such as `65536`, `'64mb'` or `'1.5gb'` to bytes. Units are powers of 1,024. Throws an `ArgumentError`
 * if it is invalid.
 */
export function toBytes(size: number | string, option: string): number {
  const exact = typeof size === 'string' ? parseSize(size.trim(), Math.floor) : size;
  const bytes = typeof exact === 'number' ? Math.floor(exact) : 0;
  if (!Number.isSafeInteger(bytes) || bytes < 1)
    throw new ArgumentError(
      `${option} must be a positive number of bytes or a string such as '64mb', got ${show(size)}`,
    );
  return bytes;
}
