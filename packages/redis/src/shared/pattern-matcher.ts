import { type MatchBudget, matches } from '../syntax/glob.js';
import { PatternIndex } from './pattern-index.js';

/**
 * Pattern matching budgets, in steps (see `MatchBudget`). Each message has its own budget, enough for a few patterns.
 * Beyond that, it draws on a shared per-turn budget, because one write can cause many notifications.
 */
const ownSteps = 2_000;
const ownStepsPerByte = 16;
const messageSteps = 20_000_000;
const turnSteps = 60_000_000;
/** The fixed cost of testing a pattern, on top of the per-byte cost. */
const patternSteps = 64;
const maxRecent = 32;

/** Matches channels against patterns within a work budget (docs/design/messages.md#pattern-matching). */
export class PatternMatcher extends PatternIndex {
  /** Caches the bytes of recently used patterns, because one write can trigger thousands of messages for them. */
  readonly #recentBytes = new Map<string, Uint8Array>();
  /** How much of the `turnSteps` budget has been spent. */
  #usedSteps = 0;

  /**
   * Finds the patterns that match a channel. If the budget runs out, retries once in the priority order from `rank`.
   */
  match(name: string, channel: Uint8Array, rank: (candidates: readonly string[]) => readonly string[]): Matched {
    const own = ownSteps + ownStepsPerByte * channel.length;
    const steps = own + Math.max(0, Math.min(messageSteps, turnSteps - this.#usedSteps));
    const work: MatchBudget = { left: steps };
    const candidates = this.candidates(name, work);
    const first = this.#matchWithinBudget(candidates, channel, work);
    this.#charge(steps - work.left - own);
    if (first.untested.length === 0) return first;
    return this.#matchWithinBudget(rank(candidates), channel, { left: steps });
  }

  #matchWithinBudget(patterns: readonly string[], channel: Uint8Array, work: MatchBudget): Matched {
    const matching: string[] = [];
    for (const [at, pattern] of patterns.entries()) {
      work.left -= patternSteps + (pattern.length >> 2);
      const bytes = patterns.length > maxRecent ? scratchBytesOf(pattern) : this.bytesOf(pattern);
      const isMatch = matches(bytes, channel, work);
      if (work.left < 0) return { matching, untested: patterns.slice(at) };
      if (isMatch) matching.push(pattern);
    }
    return { matching, untested: [] };
  }

  bytesOf(pattern: string): Uint8Array {
    const known = this.#recentBytes.get(pattern);
    if (known) return known;
    if (this.#recentBytes.size === maxRecent) this.#recentBytes.clear();
    const bytes = Buffer.from(pattern, 'latin1');
    this.#recentBytes.set(pattern, bytes);
    return bytes;
  }

  #charge(steps: number): void {
    if (steps <= 0) return;
    if (this.#usedSteps === 0) setImmediate(() => (this.#usedSteps = 0));
    this.#usedSteps += steps;
  }
}

interface Matched {
  readonly matching: readonly string[];
  readonly untested: readonly string[];
}

let scratch = Buffer.alloc(0);

/** Encodes a pattern into a scratch buffer, valid until the next call. Allocating would cost more than matching. */
function scratchBytesOf(pattern: string): Uint8Array {
  if (scratch.length < pattern.length) scratch = Buffer.alloc(pattern.length);
  return scratch.subarray(0, scratch.write(pattern, 'latin1'));
}
