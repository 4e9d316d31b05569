import type { Clock } from './clock.ts';

/** Time during which a repeated line is not logged again, in milliseconds. */
export const repeatAfterMs = 60_000;
/**
 * Maximum number of distinct lines per period. Any others are dropped, because an attacker could generate any number.
 */
const maxLines = 64;

/** Keeps repeated errors from flooding the log by allowing each line once a minute. */
export class RepeatFilter {
  readonly #clock: Clock;
  /** When each line was logged, the oldest first. */
  readonly #loggedAtMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records `line` and returns true if the caller should log it. Returns false for a repeat, or at `maxLines`. */
  tryRecord(line: string): boolean {
    const nowMs = this.#clock.monotonicMs();
    const loggedAtMs = this.#loggedAtMs.get(line);
    if (loggedAtMs !== undefined && nowMs - loggedAtMs < repeatAfterMs) return false;
    for (const [old, atMs] of this.#loggedAtMs) {
      if (nowMs - atMs < repeatAfterMs) break;
      this.#loggedAtMs.delete(old);
    }
    if (this.#loggedAtMs.size >= maxLines) return false;
    this.#loggedAtMs.set(line, nowMs);
    return true;
  }
}
