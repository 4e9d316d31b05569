import { durationMs } from '#base';
import { DcacheError } from './errors.ts';

const dayMs = 86_400_000;

/**
 * Parses a duration such as `30s` to whole milliseconds, from 0 to `maxDurationMs`. For anything else, throws a
 * `bad-argument` error that mentions the parameter `name`.
 */
export function parseDuration(text: string, name: string): number {
  // Reject surrounding spaces, which may come from a plus sign in a URL.
  const value = text !== text.trim() ? Number.NaN : Math.round(durationMs(text) ?? Number.NaN);
  if (!(value >= 0 && value <= maxDurationMs))
    throw new DcacheError(
      'bad-argument',
      `${name} must be a number of milliseconds or a duration such as 30s (ms, s, m, h, d or w), up to ${maxDurationMs / dayMs}d, got ${JSON.stringify(text.slice(0, 40))}`,
    );
  return value;
}

/** A hundred years. Use no expiry instead of a longer duration. */
export const maxDurationMs: number = 36_500 * dayMs;
