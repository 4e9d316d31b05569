import type { Item } from '#base';
import {
  type Bound,
  type ItemRange,
  numberPartOf,
  parseAnyDouble,
  parseDouble,
  parseInteger,
  RespDouble,
  RespError,
  RespPairs,
  type RespReply,
} from '#protocol/commands';
import { textOf } from './arguments.ts';

/** Parses a score. Throws a `RespError` with `message` if it is invalid. */
export function parseScore(argument: Uint8Array | undefined, message = 'ERR value is not a valid float'): number {
  // Fast path: most scores are integers, such as timestamps or counts.
  const integer = argument && parseInteger(argument);
  if (integer !== undefined) return Number(integer);
  const score = parseDouble(argument ? textOf(argument) : '');
  if (score === undefined) throw new RespError(message);
  return score;
}

const emptyRange: ItemRange = { by: 'rank', from: 1, to: 0 };

/** Parses a score range, such as `(1 +inf`. A leading parenthesis makes a bound exclusive. */
export function parseScoreRange(min: Uint8Array, max: Uint8Array): ItemRange {
  const parseBound = (argument: Uint8Array): Bound<number> => {
    const integer = parseInteger(argument);
    if (integer !== undefined) return { value: Number(integer), isOpen: false };
    const text = textOf(argument);
    const isOpen = text.startsWith('(');
    // As in C, leading spaces are skipped and an empty string is 0.
    const number = numberPartOf(isOpen ? text.slice(1) : text);
    const value = number === '' ? 0 : parseAnyDouble(number);
    if (value === undefined) throw new RespError('ERR min or max is not a float');
    // A large sorted set orders -0 below 0. Convert -0 to 0 here rather than in the store, where that would change the
    // effect of existing log entries.
    return { value: value === 0 ? 0 : value, isOpen };
  };
  return { by: 'score', min: parseBound(min), max: parseBound(max) };
}

/** Parses a range of members, such as `[a (c` or `- +`. */
export function parseMemberRange(min: Uint8Array, max: Uint8Array): ItemRange {
  const parseBound = (argument: Uint8Array): Bound<Uint8Array> | '-' | '+' => {
    const text = textOf(argument);
    if (text === '-' || text === '+') return text;
    if (!/^[([]/.test(text)) throw new RespError('ERR min or max not valid string range item');
    return { value: argument.subarray(1), isOpen: text[0] === '(' };
  };
  const from = parseBound(min);
  const to = parseBound(max);
  if (from === '+' || to === '-') return emptyRange;
  return { by: 'member', min: from === '-' ? undefined : from, max: to === '+' ? undefined : to };
}

/** Builds a reply that lists the members, with their scores if `withScores` is set. */
export function scoredReply(items: readonly Item[], withScores: boolean): RespReply {
  if (!withScores) return items.map(({ member }) => member);
  return new RespPairs(items.map(({ member, score }) => [member, new RespDouble(score)]));
}
