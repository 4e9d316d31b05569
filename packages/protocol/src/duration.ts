import { durationMs } from '@dcache/base';
import { DcacheError } from './errors.js';

/**
 * Parses a duration in the grammar of `durationMs` to whole milliseconds, from 0 to `maxDurationMs`. Throws
 * `bad-argument` for anything else.
 */
export function parseDuration(text: string, name: string): number {
  // Reject surrounding spaces, which may come from a plus sign in a URL.
  const value = text !== text.trim() ? Number.NaN : Math.round(durationMs(text) ?? Number.NaN);
  if (!(value >= 0 && value <= maxDurationMs))
    throw new DcacheError(
      'bad-argument',
      `${name} must be a number of milliseconds or a duration such as 30s (ms, s, m, h, d or w), up to ${maxDurationMs / 86_400_000}d, got ${JSON.stringify(text.slice(0, 40))}`,
    );
  return value;
}

/** A hundred years. Use no expiry instead of a longer duration. */
export const maxDurationMs: number = 36_500 * 86_400_000;
