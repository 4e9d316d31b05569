// Where dcache and Redis 7.0 may differ. Everything else is a finding.

import type { Mode } from './cases.ts';
import type { Reply } from './connection.ts';
import { fillCommands } from './generator.ts';
import { payloads } from './payloads.ts';
import type { Words } from './words.ts';

/** The errors for the limits in docs/redis-errors.md, and for keys that the server keeps for itself. */
const refusals =
  /at most \d+|more than \d+|exceeds (maximum allowed size|proto-max-bulk-len)|reply would exceed \d+|reserved for Redis databases|would be too long|script takes too much memory|SWAPDB .*(transaction|script)/;

/** Whether the node has refused a command because of a limit that Redis does not have. */
export function isRefusal({ type, text }: Reply): boolean {
  return type === '-' && refusals.test(text!);
}

const isBeyondValues = (word: string): boolean => /^\d{7,10}$/.test(word);

/** Commands whose result depends on the implementation. The patterns apply to `lineOf`. */
const openResults: readonly RegExp[] = [
  // Equal weights have no order, and Redis reads a pattern only up to a zero byte.
  /^SORT(?=.* BY ).* ALPHA|^SORT.* (BY|GET) \S*\0/,
  // ANY takes any places, and COUNT any of those with one distance. The last bits of a distance depend on the library for sines.
  /^GEO.* (ANY|STOREDIST)|^GEO(?=.*STORE).* COUNT/,
  // Redis stores a place on the upper edge of the map outside of it.
  /^GEOADD.* (180|85\.05112878) /,
  // The rounding of a sum depends on the order of three operands, and in Redis so does 0 times infinity.
  /^Z(UNION|INTER)(STORE \S*)? 3 (?!.* AGGREGATE M)|^Z(UNION|INTER).* WEIGHTS(?: \S*)* [+-]?(0|INF)/,
  // `~` trims by the blocks of the server. The counters of a stream stop at 2^53.
  /^X(ADD|TRIM) .* ~ |^X.* (ENTRIESADDED|ENTRIESREAD|RETRYCOUNT) \d{16}/,
  // Redis 7.4 has added the id `+`.
  /^XREAD .* \+( |$)/,
  // Redis takes the highest id for `>`.
  /^XREADGROUP .* 18446744073709551615-184467/,
  // In Redis, only a single star matches the empty text.
  /^(KEYS|.?SCAN .* MATCH) \*\*+( |$)/,
  // The sum of this TTL and the time overflows in Redis.
  /^RESTORE \S* \d{19}/,
];

const refusedSince74 = /invalid cursor|current max_deleted_entry_id|syntax error|not an integer/;

/** Has no effect, and is allowed everywhere. */
const nothing: Words = ['PING'];

/**
 * The command that gives Redis the data that the node has after this reply. Undefined if that is the command itself, and
 * `unknown` if there is none.
 */
export function replacementOf(words: Words, reply: Reply, hasEqualScores: boolean): Words | 'unknown' | undefined {
  const [name, key = ''] = words;
  // The limit of a bit offset follows from that of a value.
  if (isRefusal(reply) || (reply.text?.startsWith('ERR bit offset') && words.some(isBeyondValues))) return nothing;
  // Redis 7.0 lacks WITHSCORE, so one more argument aborts its transaction.
  if (/^Z(REV)?RANK$/.test(name!) && words.length > 3) return nothing;
  // Redis 7.0 cannot negate this rank or count, and later versions refuse it.
  if ((name === 'LPOS' || name === 'LREM') && reply.text?.includes('out of range, value must')) return nothing;
  // Redis 7.0 takes negative cursors, ids below the highest deleted one, and any range of bits for a missing key.
  if (reply.type === '-' && /^([HSZ]?SCAN|XSETID|BITCOUNT|BITPOS)$/.test(name!) && refusedSince74.test(reply.text!))
    return nothing;
  // Redis trusts a payload with a correct checksum, and can crash later.
  if (name === 'RESTORE' && !payloads.includes(words[3]!)) return reply.type === '-' ? nothing : 'unknown';
  if (reply.type === '-') return undefined;
  const texts = (reply.items ?? [reply]).flatMap(({ type, text }) => (type === '$' ? (text ?? []) : []));
  if (name === 'SPOP' && texts.length > 0) return ['SREM', key, ...texts];
  const line = lineOf(words);
  const isLex = /^Z\w*LEX|^ZRANGE.* BYLEX/.test(line);
  // Redis leaves open what a range of members is if their scores differ, and the order of a set in SORT.
  const isOpen = isLex
    ? !hasEqualScores || words[name === 'ZRANGESTORE' ? 2 : 1] !== equalScoresKey
    : /^SORT.* BY /.test(line) && !key.startsWith('list');
  if (isOpen || openResults.some((pattern) => pattern.test(line)))
    return /^(X(?!READ )|ZREM|GEOADD)|STORE/.test(line) ? 'unknown' : nothing;
  const before = /^XADD \S* (?:(?:NOMKSTREAM|KEEPREF|DELREF|ACKED|(?:MAXLEN|MINID)(?: =)? \S+) )*(?=\* )/.exec(
    line,
  )?.[0];
  return before && texts[0] ? words.with(before.split(' ').length - 1, texts[0]) : undefined;
}

/** The sorted set whose members begin with equal scores. */
const equalScoresKey = 'sorted-set1';

/** Whether a command can give the members of `equalScoresKey` different scores. */
export function mayChangeScores(words: Words): boolean {
  const isFill = fillCommands.some((fill) => lineOf(fill) === lineOf(words));
  return !isFill && words.includes(equalScoresKey) && /ADD|INCR|STORE|^(GEO|RENAME|COPY|EVAL)/.test(words[0]!);
}

/** The same command for Redis. With one key, its PFCOUNT would write the estimate into the value. */
export function equivalentOf(words: Words): Words {
  return words[0] === 'PFCOUNT' && words.length === 2 ? [...words, words[1]!] : words;
}

/** The commands that Redis 7.0 needs after this one has succeeded. Later versions create a consumer also if it gets nothing. */
export function additionsOf(words: Words): readonly Words[] {
  if (/^X(AUTO)?CLAIM$/.test(words[0]!)) return [['XGROUP', 'CREATECONSUMER', ...words.slice(1, 4)]];
  if (words[0] !== 'XREADGROUP') return [];
  let [at, names] = [1, words];
  while (words[at]!.toUpperCase() !== 'STREAMS') {
    const option = words[at]!.toUpperCase();
    if (option === 'GROUP') names = words.slice(at + 1, at + 3);
    at += { GROUP: 3, NOACK: 1 }[option] ?? 2;
  }
  const keys = words.slice(at + 1, (at + 1 + words.length) / 2);
  return keys.map((key) => ['XGROUP', 'CREATECONSUMER', key, ...names]);
}

/** A command in upper case, with spaces only between its words, and without the ends of long ones. */
function lineOf(words: Words): string {
  return words.map((word) => word.slice(0, 30).toUpperCase().replace(/\s/g, '_')).join(' ');
}

/** A command and its replies. */
interface Exchange {
  readonly words: Words;
  readonly mode: Mode;
  readonly ours: Reply;
  readonly theirs: Reply;
  readonly hasExactErrors: boolean;
}

export interface Difference {
  readonly reason: string;
  readonly applies: (exchange: Exchange) => boolean;
  /** Whether the servers can have different data afterwards. */
  readonly changesData?: true;
}

export const differences: readonly Difference[] = [
  {
    reason: 'both refuse: which of several faults is named, and how bytes are quoted, can differ',
    applies: ({ ours, theirs, hasExactErrors }) => ours.type === '-' && theirs.type === '-' && !hasExactErrors,
  },
  {
    reason: 'scripts may call XREAD with BLOCK, which does not wait there, and HELP of FUNCTION is refused',
    applies: ({ words, mode, theirs }) =>
      mode === 'script' && (/with BLOCK option/.test(theirs.text ?? '') || lineOf(words) === 'FUNCTION HELP'),
    changesData: true,
  },
  {
    reason:
      'SORT of Redis also fails after an earlier number was out of range; SORT … STORE refuses some rare spellings',
    applies: ({ words, ours, theirs }) =>
      [theirs, lineOf(words).includes(' STORE ') && ours].some(
        (one) => one && /converted into double/.test(one.text ?? ''),
      ),
    changesData: true,
  },
  {
    reason: 'GT and LT depend on the millisecond for equal TTLs, and times after the year 287,396 are equal',
    applies: ({ words, ours, theirs }) =>
      ours.type === theirs.type && /^P?EXPIRE( |AT \S* \d{13}).* [GL]T\b/.test(lineOf(words)),
    changesData: true,
  },
  {
    reason:
      'SORT without weights leaves a set in the order of its server, also one that was stored under the key of a list',
    applies: ({ words, ours, theirs }) => {
      const sorted = ({ items = [] }: Reply): string => JSON.stringify(items.map(({ text }) => text).sort());
      return /^SORT.* BY [^* ]*( |$)/.test(lineOf(words)) && ours.type === '*' && sorted(ours) === sorted(theirs);
    },
  },
  {
    reason: 'Redis counts a key that has expired until it removes it',
    applies: ({ words, ours, theirs }) => words[0] === 'DBSIZE' && Number(ours.text) === Number(theirs.text) - 1,
  },
  {
    reason: 'Redis compares texts in SORT only up to a zero byte',
    applies: ({ words, ours }) => /^SORT.* ALPHA/.test(lineOf(words)) && JSON.stringify(ours).includes('\\u0000'),
  },
  {
    reason: 'Redis misses places in very large areas, and COUNT chooses among places with one distance',
    applies: ({ words, ours, theirs }) => {
      const [found, foundThere] = [ours, theirs].map(({ items, text }) => items?.length ?? Number(text));
      const isSearch = /^GEO(RADIUS|SEARCH)/.test(words[0]!);
      return isSearch && (found! > foundThere! || (found === foundThere && lineOf(words).includes(' COUNT ')));
    },
    changesData: true,
  },
  {
    reason: 'Redis reserves memory for the whole COUNT of XAUTOCLAIM',
    applies: ({ theirs }) => theirs.type === '-' && theirs.text!.endsWith('COUNT too high.'),
    changesData: true,
  },
  {
    reason: 'dcache checks and encodes a whole HyperLogLog, and Redis only the part that it changes',
    applies: ({ ours, theirs }) =>
      /^INVALIDOBJ/.test(ours.text ?? '') || [ours, theirs].every(({ text }) => text?.startsWith('HYLL')),
    changesData: true,
  },
];
