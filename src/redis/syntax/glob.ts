import { RespError } from '#protocol/commands';

const star = 0x2a;
const questionMark = 0x3f;
const openBracket = 0x5b;
const closeBracket = 0x5d;
const backslash = 0x5c;
const caret = 0x5e;
const dash = 0x2d;

/** The maximum pattern length. */
const maxPatternBytes = 1_024;
/** Backtracking is used as long as the pattern length times the text length is within this limit. */
const maxBacktrackingSteps = 65_536;

/** Throws a `RespError` for a pattern that is too long. */
export function checkPattern(pattern: Uint8Array): void {
  if (pattern.length > maxPatternBytes)
    throw new RespError(`ERR the pattern must be at most ${maxPatternBytes} bytes, got ${pattern.length}`);
}

/** A request's remaining budget for pattern matching. One step takes a few nanoseconds. */
export interface MatchBudget {
  /** The remaining steps. Negative once the budget is exhausted, after which `matches` results are meaningless. */
  left: number;
}

/** The pattern matching budget for one command. */
const maxStepsPerCommand = 60_000_000;

/** Returns a matcher whose calls share one work budget. When that runs out, it throws a `RespError` with `advice`. */
export function limitedMatcher(pattern: Uint8Array, advice: string): (bytes: Uint8Array) => boolean {
  const budget: MatchBudget = { left: maxStepsPerCommand };
  return (bytes) => {
    const isMatch = matches(pattern, bytes, budget);
    if (budget.left < 0) throw new RespError(`ERR matching the pattern would block the node; ${advice}`);
    return isMatch;
  };
}

/**
 * Whether `bytes` matches a glob pattern. Supports `*`, `?`, `[abc]`, `[^a-c]` and backslash escapes. Long texts are
 * matched in a single pass by an automaton.
 */
export function matches(
  pattern: Uint8Array,
  bytes: Uint8Array,
  budget: MatchBudget = { left: Number.POSITIVE_INFINITY },
): boolean {
  if (pattern.length * bytes.length <= maxBacktrackingSteps) return matchesByBacktracking(pattern, bytes, budget);
  let automaton = automata.get(pattern);
  if (!automaton) {
    automaton = new Automaton(pattern);
    automata.set(pattern, automaton);
    // Charge for building the automaton, which tests every byte value against each pattern element.
    budget.left -= 512 * pattern.length;
  }
  return automaton.matches(bytes, budget);
}

/** Returns the bounds of each run of literal bytes in a pattern. Any matching text contains all of these runs. */
export function literalsOf(pattern: Uint8Array): readonly (readonly [from: number, to: number])[] {
  const runs: [number, number][] = [];
  let from = 0;
  for (let at = 0; at < pattern.length;) {
    const char = pattern[at]!;
    if (char !== star && char !== questionMark && char !== openBracket && char !== backslash) {
      at++;
      continue;
    }
    if (at > from) runs.push([from, at]);
    // Only the element's end is needed, so the byte to match is arbitrary.
    const end = Math.abs(matchElement(pattern, at, 0));
    // An escaped byte is literal, so it starts the next run.
    from = char === backslash ? end - 1 : end;
    at = end;
  }
  if (pattern.length > from) runs.push([from, pattern.length]);
  return runs;
}

/** Matches by backtracking to the last star only, so the cost is at most the product of the two lengths. */
function matchesByBacktracking(pattern: Uint8Array, bytes: Uint8Array, budget: MatchBudget): boolean {
  let at = 0;
  let textAt = 0;
  let steps = 0;
  // The pattern position after the last star, or -1, and the text position at which that star's match ends.
  let afterStarAt = -1;
  let starMatchEnd = 0;
  while (textAt < bytes.length && afterStarAt !== pattern.length) {
    if (pattern[at] === star) {
      afterStarAt = ++at;
      starMatchEnd = textAt;
      steps++;
      continue;
    }
    // As in `matchElement`, a negative position is a mismatch. The end of the pattern matches no byte.
    const next = at < pattern.length ? matchElement(pattern, at, bytes[textAt]!) : -at - 1;
    steps += Math.abs(next) - at + 1;
    if (next > 0) {
      at = next;
      textAt++;
    } else if (afterStarAt !== -1) {
      at = afterStarAt;
      textAt = ++starMatchEnd;
    } else break;
  }
  for (; pattern[at] === star; at++) steps++;
  budget.left -= steps;
  // The whole pattern must be used, and so must the text, unless a trailing star matches its rest.
  return at >= pattern.length && (textAt === bytes.length || afterStarAt === at);
}

const automata = new WeakMap<Uint8Array, Automaton>();

/**
 * The pattern as a nondeterministic automaton, with one bit for each state (Baeza-Yates and Gonnet, "A new approach to
 * text searching", 1992). State `i` means that the first `i` elements have matched. One operation handles 32 states for
 * a byte.
 */
class Automaton {
  readonly #wordCount: number;
  readonly #finalState: number;
  /** For each byte, the states that advance. */
  readonly #accepts: Int32Array;
  /** The states with a star, which stay active on any byte. */
  readonly #starStates: Int32Array;

  constructor(pattern: Uint8Array) {
    this.#wordCount = (pattern.length >> 5) + 1;
    this.#accepts = new Int32Array(256 * this.#wordCount);
    this.#starStates = new Int32Array(this.#wordCount);
    let state = 0;
    for (let at = 0; at < pattern.length;) {
      const bit = 1 << (state & 31);
      if (pattern[at] === star) {
        this.#starStates[state >> 5]! |= bit;
        at++;
        continue;
      }
      let next = at;
      for (let byte = 0; byte < 256; byte++) {
        const end = matchElement(pattern, at, byte);
        if (end < 0) continue;
        this.#accepts[byte * this.#wordCount + (state >> 5)]! |= bit;
        next = end;
      }
      // No byte matches a class such as `[]`. End with an unreachable state, so that nothing matches.
      if (next === at) {
        state++;
        break;
      }
      at = next;
      state++;
    }
    this.#finalState = state;
  }

  matches(bytes: Uint8Array, budget: MatchBudget): boolean {
    const wordCount = this.#wordCount;
    const accepts = this.#accepts;
    const starStates = this.#starStates;
    const states = new Int32Array(wordCount);
    states[0] = 1;
    const finalWord = this.#finalState >> 5;
    const finalBit = 1 << (this.#finalState & 31);
    // If the pattern ends with a star, the rest of the text does not matter.
    const trailingStarBit = starStates[finalWord]! & finalBit;
    // Each byte costs `wordCount + 1` steps. Allow one byte too many, so that running out leaves the budget negative.
    const end = Math.min(bytes.length, Math.max(0, Math.floor(budget.left / (wordCount + 1))) + 1);
    let textAt = 0;
    while (textAt < end && (states[finalWord]! & trailingStarBit) === 0) {
      const byte = bytes[textAt++]!;
      let carry = 0;
      let activeStates = 0;
      for (let word = 0, at = byte * wordCount; word < wordCount; word++, at++) {
        const before = states[word]!;
        const moved = before & accepts[at]!;
        states[word] = (moved << 1) | carry | (before & starStates[word]!);
        carry = moved >>> 31;
        activeStates |= states[word]!;
      }
      if (activeStates === 0) break;
    }
    budget.left -= textAt * (wordCount + 1);
    return (states[finalWord]! & finalBit) !== 0;
  }
}

/** Matches one pattern element against a byte. Returns the position after the element, negated on a mismatch. */
function matchElement(pattern: Uint8Array, at: number, byte: number): number {
  const char = pattern[at]!;
  if (char === questionMark) return at + 1;
  if (char === openBracket) return matchClass(pattern, at + 1, byte);
  if (char === backslash && at + 1 < pattern.length) return pattern[at + 1] === byte ? at + 2 : -at - 2;
  return char === byte ? at + 1 : -at - 1;
}

/** Like `matchElement`, for a class such as `[a-c]`. `from` is the position after the opening bracket. */
function matchClass(pattern: Uint8Array, from: number, byte: number): number {
  const isNegated = pattern[from] === caret;
  let isInClass = false;
  let at = isNegated ? from + 1 : from;
  while (at < pattern.length && pattern[at] !== closeBracket) {
    if (pattern[at] === backslash && at + 1 < pattern.length) {
      at++;
      isInClass ||= pattern[at] === byte;
    } else if (pattern[at + 1] === dash && at + 2 < pattern.length) {
      const low = pattern[at]!;
      const high = pattern[at + 2]!;
      isInClass ||= byte >= Math.min(low, high) && byte <= Math.max(low, high);
      at += 2;
    } else isInClass ||= pattern[at] === byte;
    at++;
  }
  return Math.min(at + 1, pattern.length) * (isInClass !== isNegated ? 1 : -1);
}
