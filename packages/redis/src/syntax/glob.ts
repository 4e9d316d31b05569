import { RespError } from '@dcache/protocol/commands';

const star = 0x2a;
const question = 0x3f;
const open = 0x5b;
const close = 0x5d;
const backslash = 0x5c;
const caret = 0x5e;
const dash = 0x2d;

/** Limit for the length of a pattern, in bytes. */
const maxPatternBytes = 1_024;
/** The simple algorithm is used up to this product of both lengths. */
const simpleSteps = 65_536;

/** Throws a `RespError` for a pattern that is too long. */
export function checkPattern(pattern: Uint8Array): void {
  if (pattern.length > maxPatternBytes)
    throw new RespError(`ERR the pattern has ${pattern.length} bytes; at most ${maxPatternBytes} are allowed`);
}

/**
 * Whether bytes match a pattern with `*`, `?`, `[abc]`, `[^a-c]`, and `\` to escape them. For a long text, it uses an
 * automaton that needs one pass.
 */
export function matches(pattern: Uint8Array, bytes: Uint8Array): boolean {
  if (pattern.length * bytes.length <= simpleSteps) return matchesSimply(pattern, bytes);
  let automaton = automata.get(pattern);
  if (!automaton) {
    automaton = new Automaton(pattern);
    automata.set(pattern, automaton);
  }
  return automaton.matches(bytes);
}

/** Costs at most the product of both lengths, because it only retries the last star. */
function matchesSimply(pattern: Uint8Array, bytes: Uint8Array): boolean {
  let [at, place] = [0, 0];
  let [starAt, starPlace] = [-1, 0];
  while (place < bytes.length) {
    if (pattern[at] === star) {
      starAt = ++at;
      starPlace = place;
      continue;
    }
    const next = at < pattern.length ? matchOne(pattern, at, bytes[place]!) : -1;
    if (next !== -1) {
      at = next;
      place++;
    } else if (starAt !== -1) {
      at = starAt;
      place = ++starPlace;
    } else return false;
  }
  while (pattern[at] === star) at++;
  return at >= pattern.length;
}

const automata = new WeakMap<Uint8Array, Automaton>();

/**
 * The pattern as a nondeterministic automaton, with one bit for each state (Baeza-Yates and Gonnet, "A new approach to
 * text searching", 1992). State `i` means that the first `i` elements have matched. One operation handles 32 states for
 * a byte.
 */
class Automaton {
  readonly #words: number;
  readonly #last: number;
  /** For each byte, the states that advance. */
  readonly #accepts: Uint32Array;
  /** The states with a star. They remain for every byte. */
  readonly #keeps: Uint32Array;

  constructor(pattern: Uint8Array) {
    this.#words = (pattern.length >> 5) + 1;
    this.#accepts = new Uint32Array(256 * this.#words);
    this.#keeps = new Uint32Array(this.#words);
    let state = 0;
    for (let at = 0; at < pattern.length; ) {
      const bit = 1 << (state & 31);
      if (pattern[at] === star) {
        this.#keeps[state >> 5]! |= bit;
        at++;
        continue;
      }
      let next = at;
      for (let byte = 0; byte < 256; byte++) {
        const end = matchOne(pattern, at, byte);
        if (end === -1) continue;
        this.#accepts[byte * this.#words + (state >> 5)]! |= bit;
        next = end;
      }
      // No byte matches a class such as `[]`.
      if (next === at) {
        state++;
        break;
      }
      at = next;
      state++;
    }
    this.#last = state;
  }

  matches(bytes: Uint8Array): boolean {
    const [words, accepts, keeps] = [this.#words, this.#accepts, this.#keeps];
    const states = new Uint32Array(words);
    states[0] = 1;
    for (const byte of bytes) {
      let carry = 0;
      let isAlive = 0;
      for (let word = 0, at = byte * words; word < words; word++, at++) {
        const before = states[word]!;
        const moved = before & accepts[at]!;
        states[word] = (moved << 1) | carry | (before & keeps[word]!);
        carry = moved >>> 31;
        isAlive |= states[word]!;
      }
      if (isAlive === 0) return false;
    }
    return (states[this.#last >> 5]! & (1 << (this.#last & 31))) !== 0;
  }
}

/** The position after the element that matches this byte, or -1. */
function matchOne(pattern: Uint8Array, at: number, byte: number): number {
  const sign = pattern[at]!;
  if (sign === question) return at + 1;
  if (sign === open) return matchClass(pattern, at + 1, byte);
  if (sign === backslash && at + 1 < pattern.length) return pattern[at + 1] === byte ? at + 2 : -1;
  return sign === byte ? at + 1 : -1;
}

function matchClass(pattern: Uint8Array, from: number, byte: number): number {
  const isNegated = pattern[from] === caret;
  let isIn = false;
  let at = isNegated ? from + 1 : from;
  while (at < pattern.length && pattern[at] !== close) {
    if (pattern[at] === backslash && at + 1 < pattern.length) isIn ||= pattern[++at] === byte;
    else if (pattern[at + 1] === dash && at + 2 < pattern.length) {
      const [low, high] = [pattern[at]!, pattern[at + 2]!];
      isIn ||= byte >= Math.min(low, high) && byte <= Math.max(low, high);
      at += 2;
    } else isIn ||= pattern[at] === byte;
    at++;
  }
  return isIn !== isNegated ? Math.min(at + 1, pattern.length) : -1;
}
