import { mergeSort, noBytes, type Steps } from '#base';
import { ScoreKey } from './score-key.ts';

/** Each radix sort pass orders by one digit of this many bits. */
const DIGIT_BITS = 16;
/** The number of values that a digit can have. */
const DIGITS = 1 << DIGIT_BITS;
/** Below this count, use a comparison sort, because radix sort has a fixed overhead. */
const MIN_RADIX_SORTED = 4_096;

/** The number of scores processed per step. */
const STEP_SCORES = 16_384;
/** Runs of equal scores longer than this are sorted in steps. */
const MANY_TIES = 2_048;
/** The number of texts processed per step while breaking ties. */
const STEP_TEXTS = 2_048;

/** The number of text bytes packed into one number, in base 257. The digit 0 marks the end of the text. */
const NUMBER_BYTES = 6;

/** A byte string that spans `start` to `end` in `bytes`. */
export interface TextView {
  bytes: Uint8Array;
  start: number;
  end: number;
}

/**
 * Returns the indexes of `scores` in ascending order. Ties are ordered by their texts, which `loadText` provides
 * through a view. Uses an LSD radix sort, so a million scores take tens of milliseconds.
 */
export function* orderingScores(
  scores: Float64Array,
  loadText: (at: number, view: TextView) => void,
): Steps<Uint32Array> {
  const left = emptyView();
  const right = emptyView();
  const compare = (a: number, b: number): number => {
    loadText(a, left);
    loadText(b, right);
    return compareTexts(left, right);
  };
  return yield* sortByNumber(scores, compare, (ties) => sortByText(ties, loadText, compare));
}

/**
 * Returns the indexes of `scores` in ascending order. `compare` orders short runs of ties, and `breakTies` long ones.
 */
function* sortByNumber(
  scores: Float64Array,
  compare: (a: number, b: number) => number,
  breakTies: (ties: Uint32Array) => Steps<ArrayLike<number>>,
): Steps<Uint32Array> {
  let order = new Uint32Array(scores.length);
  for (let at = 0; at < order.length; at++) order[at] = at;
  if (scores.length < MIN_RADIX_SORTED) return order.sort((a, b) => scores[a]! - scores[b]! || compare(a, b));
  const heads = new Uint32Array(scores.length);
  const rests = new Uint32Array(scores.length);
  const key = new ScoreKey();
  for (let at = 0; at < scores.length; at++) {
    key.set(scores[at]!);
    heads[at] = key.head;
    rests[at] = key.rest;
    if (at % STEP_SCORES === 0) yield;
  }
  let next = new Uint32Array(scores.length);
  // Sort the 64-bit keys in four passes, starting with the least significant digit. `rests` holds the lower halves.
  for (const numbers of [rests, heads])
    for (const shift of [0, DIGIT_BITS]) {
      const isReordered = yield* sortByDigit(numbers, shift, order, next);
      if (isReordered) [order, next] = [next, order];
    }
  // The scores are now in order. Sort each run of equal scores.
  let lastYieldAt = 0;
  for (let from = 0, to = 1; from < order.length; from = to++) {
    while (to < order.length && scores[order[to]!] === scores[order[from]!]) to++;
    const ties = order.subarray(from, to);
    if (ties.length > MANY_TIES) ties.set(yield* breakTies(ties));
    else if (ties.length > 1) ties.sort(compare);
    if (to - lastYieldAt < STEP_TEXTS) continue;
    yield;
    lastYieldAt = to;
  }
  return order;
}

/**
 * Sorts texts by packing the bytes after their common prefix into numbers, because comparing a million texts takes
 * seconds. Only the remaining ties are compared.
 */
function* sortByText(
  ties: Uint32Array,
  loadText: (at: number, view: TextView) => void,
  compare: (a: number, b: number) => number,
): Steps<ArrayLike<number>> {
  const first = emptyView();
  const text = emptyView();
  loadText(ties[0]!, first);
  let prefixLength = first.end - first.start;
  for (let i = 1; i < ties.length; i++) {
    loadText(ties[i]!, text);
    prefixLength = commonPrefixLength(first, text, prefixLength);
    if (i % STEP_TEXTS === 0) yield;
  }
  const numbers = new Float64Array(ties.length);
  for (let i = 0; i < ties.length; i++) {
    loadText(ties[i]!, text);
    numbers[i] = packBytes(text, prefixLength);
    if (i % STEP_TEXTS === 0) yield;
  }
  const compareTies = (a: number, b: number): number => compare(ties[a]!, ties[b]!);
  const order = yield* sortByNumber(numbers, compareTies, (rest) => mergeSort([...rest], compareTies));
  return order.map((at) => ties[at]!);
}

function emptyView(): TextView {
  return { bytes: noBytes, start: 0, end: 0 };
}

function compareTexts(a: TextView, b: TextView): number {
  const length = a.end - a.start;
  const otherLength = b.end - b.start;
  const common = commonPrefixLength(a, b, Math.min(length, otherLength));
  if (common === length || common === otherLength) return length - otherLength;
  return a.bytes[a.start + common]! - b.bytes[b.start + common]!;
}

/** Returns the length of the common prefix of two strings, up to `max`. */
function commonPrefixLength(a: TextView, b: TextView, max: number): number {
  const end = Math.min(max, b.end - b.start);
  let at = 0;
  while (at < end && a.bytes[a.start + at] === b.bytes[b.start + at]) at++;
  return at;
}

/** Packs `NUMBER_BYTES` bytes of a text into a number with the same sort order. */
function packBytes({ bytes, start, end }: TextView, from: number): number {
  let number = 0;
  for (let at = start + from; at < start + from + NUMBER_BYTES; at++)
    number = number * 257 + (at < end ? bytes[at]! + 1 : 0);
  return number;
}

/**
 * One radix sort pass: copies the indexes in `order` to `sorted`, ordered by the digit at bit `shift` of their numbers.
 * Returns false, without filling `sorted`, if all numbers have the same digit.
 */
function* sortByDigit(numbers: Uint32Array, shift: number, order: Uint32Array, sorted: Uint32Array): Steps<boolean> {
  // Holds each digit's count at first, and then the end of its range in `sorted`.
  const ends = new Uint32Array(DIGITS);
  for (let i = 0; i < numbers.length; i++) {
    ends[(numbers[i]! >>> shift) & (DIGITS - 1)]!++;
    if (i % STEP_SCORES === 0) yield;
  }
  if (ends[(numbers[0]! >>> shift) & (DIGITS - 1)] === numbers.length) return false;
  for (let digit = 1; digit < DIGITS; digit++) ends[digit]! += ends[digit - 1]!;
  for (let i = order.length - 1; i >= 0; i--) {
    const at = order[i]!;
    sorted[--ends[(numbers[at]! >>> shift) & (DIGITS - 1)]!] = at;
    if (i % STEP_SCORES === 0) yield;
  }
  return true;
}
