import { literalsOf, type MatchBudget } from '../syntax/glob.ts';

/** Maximum length of an anchor, in bytes. */
const maxAnchorBytes = 5;
/** For this many patterns or fewer, testing them all is faster than searching the index. */
const maxLinearSearchPatterns = 16;
/** Maximum number of substrings of a pattern that are considered as its anchor. */
const maxAnchorTries = 8;
/** The search cost per byte of text, in `MatchBudget` steps. */
const stepsPerByte = 16;
/** The number of hash bits that select a counter in `PatternIndex`'s filter. */
const filterBits = 20;

/** Adds a byte to the hash of an anchor. */
function extendHash(hash: number, byte: number): number {
  return Math.imul(hash + byte + 1, 0x9e3779b1);
}

function filterIndexOf(anchor: string): number {
  let hash = 0;
  for (let at = 0; at < anchor.length; at++) hash = extendHash(hash, anchor.charCodeAt(at));
  return hash >>> (32 - filterBits);
}

/**
 * Finds the patterns that may match a text, in time that depends on the text and not on the number of patterns. Each
 * pattern is indexed by an anchor: a short literal substring that every match must contain. The least used candidate
 * anchor is chosen. Patterns and texts are Latin-1 strings.
 */
export class PatternIndex {
  /** Each pattern's anchor, in insertion order. The anchor is empty if the pattern has no literal bytes. */
  readonly #anchorByPattern = new Map<string, string>();
  /** The patterns for each anchor. Most anchors have only one, which is stored without a set. */
  readonly #patternsByAnchor = new Map<string, string | Set<string>>();
  /** Pattern counts by anchor hash, used to skip most map lookups. Allocated on the first `add`. */
  #filter: Int32Array | undefined;

  /** Adds a pattern, which must not already be in the index. */
  add(pattern: string): void {
    const anchor = this.#rarestAnchor(pattern);
    this.#anchorByPattern.set(pattern, anchor);
    const others = this.#patternsByAnchor.get(anchor);
    if (typeof others === 'object') others.add(pattern);
    else this.#patternsByAnchor.set(anchor, others === undefined ? pattern : new Set([others, pattern]));
    this.#filter ??= new Int32Array(2 ** filterBits);
    this.#filter[filterIndexOf(anchor)]!++;
  }

  /** Removes a pattern, which must be in the index. */
  delete(pattern: string): void {
    const anchor = this.#anchorByPattern.get(pattern)!;
    this.#anchorByPattern.delete(pattern);
    const patterns = this.#patternsByAnchor.get(anchor)!;
    if (sizeOf(patterns) === 1) this.#patternsByAnchor.delete(anchor);
    else (patterns as Set<string>).delete(pattern);
    this.#filter![filterIndexOf(anchor)]!--;
  }

  /**
   * Returns a superset of the matching patterns, and charges the search to `budget`. Returns all patterns if the search
   * would exceed the budget.
   */
  candidates(text: string, budget: MatchBudget = { left: Number.POSITIVE_INFINITY }): readonly string[] {
    if (this.#anchorByPattern.size <= maxLinearSearchPatterns || stepsPerByte * text.length > budget.left)
      return [...this.#anchorByPattern.keys()];
    budget.left -= stepsPerByte * text.length;
    const filter = this.#filter!;
    // Patterns without an anchor are always candidates. For the rest, look up every short substring of the text.
    const groups = new Set([this.#patternsByAnchor.get('')]);
    for (let from = 0; from < text.length; from++)
      for (let to = from, hash = 0; to < text.length && to < from + maxAnchorBytes;) {
        hash = extendHash(hash, text.charCodeAt(to++));
        if (filter[hash >>> (32 - filterBits)] !== 0) groups.add(this.#patternsByAnchor.get(text.slice(from, to)));
      }
    const found: string[] = [];
    for (const group of groups) {
      if (typeof group === 'string') found.push(group);
      else if (group) for (const pattern of group) found.push(pattern);
    }
    return found;
  }

  #rarestAnchor(pattern: string): string {
    let best = '';
    let bestWeight = Number.POSITIVE_INFINITY;
    const bytes = Buffer.from(pattern, 'latin1');
    // Search from the end, where patterns differ most. Limit the tries, because one command can add many patterns.
    let remainingTries = maxAnchorTries;
    for (const [from, to] of literalsOf(bytes).toReversed())
      for (let at = Math.max(from, to - maxAnchorBytes); at >= from; at--) {
        const anchor = pattern.slice(at, Math.min(to, at + maxAnchorBytes));
        // Penalize short anchors, which occur in more texts.
        const weight = sizeOf(this.#patternsByAnchor.get(anchor)) + maxAnchorBytes - anchor.length;
        if (weight < bestWeight) {
          best = anchor;
          bestWeight = weight;
        }
        remainingTries--;
        if (bestWeight === 0 || remainingTries === 0) return best;
      }
    return best;
  }
}

function sizeOf(patterns: string | ReadonlySet<string> | undefined): number {
  return typeof patterns === 'string' ? 1 : (patterns?.size ?? 0);
}
