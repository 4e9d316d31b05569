import { literalsOf } from '../syntax/glob.js';

/** Maximum length of an anchor, in bytes. */
const anchorBytes = 5;
/** Up to this number of patterns, testing all is faster than the search. */
const fewPatterns = 16;

/**
 * Finds the patterns that can match a text, in a time that depends on the text and not on the number of patterns. Each pattern is
 * stored under an anchor: a few of its plain bytes, which every matching text contains. Of the possible anchors, it gets the one
 * that the fewest others have. Patterns and texts have one character for each byte.
 */
export class PatternIndex {
  /** The anchor of each pattern, in the order of `add`. It is empty if the pattern has no plain byte. */
  readonly #anchors = new Map<string, string>();
  /** Most anchors have one pattern, which needs no set. */
  readonly #patterns = new Map<string, string | Set<string>>();
  /** The number of patterns for each length of an anchor. */
  readonly #lengths = new Int32Array(anchorBytes + 1);

  /** The pattern must be new. */
  add(pattern: string): void {
    const anchor = this.#rarestAnchor(pattern);
    this.#anchors.set(pattern, anchor);
    const others = this.#patterns.get(anchor);
    if (typeof others === 'object') others.add(pattern);
    else this.#patterns.set(anchor, others === undefined ? pattern : new Set([others, pattern]));
    this.#lengths[anchor.length]!++;
  }

  /** The pattern must exist. */
  delete(pattern: string): void {
    const anchor = this.#anchors.get(pattern)!;
    this.#anchors.delete(pattern);
    const patterns = this.#patterns.get(anchor)!;
    if (sizeOf(patterns) === 1) this.#patterns.delete(anchor);
    else (patterns as Set<string>).delete(pattern);
    this.#lengths[anchor.length]!--;
  }

  /** All patterns that match, and some others. */
  candidates(text: string): readonly string[] {
    if (this.#anchors.size <= fewPatterns) return [...this.#anchors.keys()];
    const groups = new Set<string | Set<string>>();
    for (let length = 0; length <= anchorBytes; length++)
      for (let at = 0; this.#lengths[length]! > 0 && at + length <= text.length; at++) {
        const group = this.#patterns.get(text.slice(at, at + length));
        if (group !== undefined) groups.add(group);
        if (length === 0) break;
      }
    const found: string[] = [];
    for (const group of groups) for (const pattern of typeof group === 'string' ? [group] : group) found.push(pattern);
    return found;
  }

  #rarestAnchor(pattern: string): string {
    let [best, fewest] = ['', Number.POSITIVE_INFINITY];
    const bytes = Buffer.from(pattern, 'latin1');
    // Patterns differ most at their end, so the search begins there. It is limited, because one command can add many patterns.
    let tries = 8;
    for (const [from, to] of literalsOf(bytes).toReversed())
      for (let at = Math.max(from, to - anchorBytes); at >= from; at--) {
        const anchor = pattern.slice(at, Math.min(to, at + anchorBytes));
        // More texts contain a short anchor.
        const weight = sizeOf(this.#patterns.get(anchor)) + anchorBytes - anchor.length;
        if (weight < fewest) [best, fewest] = [anchor, weight];
        if (fewest === 0 || --tries === 0) return best;
      }
    return best;
  }
}

function sizeOf(patterns: string | ReadonlySet<string> | undefined): number {
  return typeof patterns === 'string' ? 1 : (patterns?.size ?? 0);
}
