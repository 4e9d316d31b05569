import type { Collection } from '#base';
import { parseInteger, RespError, type RespReply } from '#protocol/commands';
import type { Arguments } from '../command/command.ts';
import { keywordOf, syntaxError } from '../syntax/arguments.ts';
import { parseSignedCount } from '../syntax/pop-arguments.ts';

interface Search {
  /** The maximum number of positions to return. */
  readonly maxCount: number;
  /** Whether to search from the tail. */
  readonly isReverse?: boolean;
  /** The number of initial matches to skip. Defaults to 0. */
  readonly skipCount?: number;
  /** Maximum number of elements to compare. Default: all. */
  readonly maxComparisons?: number;
}

/** Returns the positions at which `element` occurs, in search order. */
function findPositions(
  list: Collection,
  element: Uint8Array,
  { maxCount, isReverse = false, skipCount = 0, maxComparisons = list.size }: Search,
): number[] {
  const step = isReverse ? -1 : 1;
  const first = isReverse ? list.size - 1 : 0;
  const positions: number[] = [];
  let remainingSkips = skipCount;
  for (let at = first; positions.length < maxCount; at += step) {
    const next = list.search(element, at, step, maxComparisons - Math.abs(at - first));
    if (next === undefined) break;
    at = next;
    if (remainingSkips > 0) remainingSkips--;
    else positions.push(at);
  }
  return positions;
}

/** Parses LPOS's options. `maxCount` is undefined without COUNT. Throws a `RespError`. */
function parseOptions(args: Arguments): { rank: number; maxCount: number | undefined; maxComparisons: number } {
  let rank = 1;
  let maxCount: number | undefined;
  let maxComparisons = 0;
  for (let at = 3; at < args.length; at += 2) {
    const option = keywordOf(args[at]);
    const value = args[at + 1];
    if (!value || !['RANK', 'COUNT', 'MAXLEN'].includes(option)) throw syntaxError();
    if (option === 'RANK') {
      rank = parseSignedCount(value);
      if (rank === 0)
        throw new RespError(
          "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
        );
      continue;
    }
    // As in Redis, a value that is not an integer gets the same error as a negative value.
    const number = Number(parseInteger(value) ?? -1n);
    if (number < 0) throw new RespError(`ERR ${option} can't be negative`);
    if (option === 'COUNT') maxCount = number;
    else maxComparisons = number;
  }
  return { rank, maxCount, maxComparisons };
}

/** Implements `LPOS key element [RANK rank] [COUNT num-matches] [MAXLEN len]`. */
export function lpos(args: Arguments, find: () => Collection | undefined): RespReply {
  const { rank, maxCount, maxComparisons } = parseOptions(args);
  const list = find();
  // COUNT 0 and MAXLEN 0 mean no limit.
  const positions = list
    ? findPositions(list, args[2]!, {
        maxCount: maxCount === undefined ? 1 : maxCount || Number.POSITIVE_INFINITY,
        isReverse: rank < 0,
        skipCount: Math.abs(rank) - 1,
        maxComparisons: maxComparisons || list.size,
      })
    : [];
  return maxCount === undefined ? positions[0] : positions;
}
