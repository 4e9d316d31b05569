import { type Collection, CollectionType, type Item, item, times } from '#base';
import {
  type ItemFormat,
  type ItemRange,
  type ItemsEvent,
  nullArray,
  PutRule,
  type Reply,
  RespDouble,
  RespError,
  type RespReply,
} from '#protocol/commands';
import { ranksOf } from '#state';
import {
  allRanks,
  collectionFinder,
  collectionUpdate,
  cutOperation,
  poppedItems,
  putOperation,
  unwrapCount,
  unwrapItems,
} from '../command/collections.ts';
import type { Arguments, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { memberAndScore, memberOnly } from '../command/item-replies.ts';
import { memberLookup } from '../execution/look-ups.ts';
import { keywordOf, syntaxError, wrongArity } from '../syntax/arguments.ts';
import { parsePopCount } from '../syntax/pop-arguments.ts';
import { parseMemberRange, parseScore, parseScoreRange } from '../syntax/scores.ts';
import { defineCommonCommands } from './common-commands.ts';
import { algebraCommands } from './sorted-set-algebra.ts';
import { parseRankRange, rangeCommands } from './sorted-set-ranges.ts';

const { sortedSet } = CollectionType;

const findSortedSet = collectionFinder(sortedSet);

/** ZSCAN returns scores as strings, even in RESP3. */
const memberAndScoreText: ItemFormat = (scored, writer) => {
  memberOnly(scored, writer);
  writer.doubleText(scored.score);
};

const rulesByOption: Readonly<Record<string, number>> = {
  NX: PutRule.absent,
  XX: PutRule.present,
  GT: PutRule.greater,
  LT: PutRule.less,
  CH: PutRule.countsChanged,
  INCR: PutRule.add,
};

const letterA = 0x41;

/** Returns the rule bit for a ZADD option, or 0 if the argument is not an option. */
function ruleOf(argument: Uint8Array | undefined): number {
  // Skip scores quickly: digits and signs come before letters in ASCII.
  if (!argument || argument[0]! < letterA) return 0;
  const option = keywordOf(argument);
  return Object.hasOwn(rulesByOption, option) ? rulesByOption[option]! : 0;
}

/** Parses ZADD's items and options. Throws a `RespError`. */
function parseZadd(args: Arguments): { readonly items: readonly Item[]; readonly rules: number } {
  let rules = 0;
  let at = 2;
  for (let rule = ruleOf(args[at]); rule !== 0; rule = ruleOf(args[++at])) rules |= rule;
  const pairCount = (args.length - at) / 2;
  if (pairCount < 1 || !Number.isInteger(pairCount)) throw syntaxError();
  const has = (rule: number): boolean => (rules & rule) !== 0;
  const { absent, present, greater, less, add } = PutRule;
  if (has(absent) && has(present)) throw new RespError('ERR XX and NX options at the same time are not compatible');
  if (Number(has(absent)) + Number(has(greater)) + Number(has(less)) > 1)
    throw new RespError('ERR GT, LT, and/or NX options at the same time are not compatible');
  if (has(add) && pairCount > 1) throw new RespError('ERR INCR option supports a single increment-element pair');
  const items = times(pairCount, (i) => item(args[at + 2 * i + 1]!, undefined, parseScore(args[at + 2 * i])));
  return { items, rules };
}

/** Returns the new score after an increment, or undefined if an option prevented the update. */
function newScoreReply(reply: Reply | undefined): RespReply {
  const [updatedItem] = unwrapItems(reply, sortedSet);
  return updatedItem && new RespDouble(updatedItem.score);
}

/** Whether ZADD has the INCR option. */
const isIncrement = (args: Arguments): boolean => {
  for (let at = 2; ruleOf(args[at]) !== 0; at++) if (ruleOf(args[at]) === PutRule.add) return true;
  return false;
};

function defineRank(name: string, summary: string, toRank: (rank: number, size: number) => number): Definition {
  return {
    syntax: `${name} key member [WITHSCORE]`,
    flags: 'readonly fast',
    summary,
    read: ([, key, member, option, extra], entries) => {
      if (extra) throw wrongArity(name);
      if (option && keywordOf(option) !== 'WITHSCORE') throw syntaxError();
      const collection = findSortedSet(entries, key);
      const rank = collection?.rankOf(member!);
      if (rank === undefined) return option ? nullArray : undefined;
      const reportedRank = toRank(rank, collection!.size);
      return option ? [reportedRank, scoreReply(collection, member!)] : reportedRank;
    },
  };
}

type ToRange = (min: Uint8Array, max: Uint8Array) => ItemRange;

function defineCount(name: string, summary: string, toRange: ToRange): Definition {
  return {
    syntax: `${name} key min max`,
    flags: 'readonly fast',
    summary,
    read: ([, key, min, max], entries) => {
      const range = toRange(min!, max!) as Exclude<ItemRange, { by: 'random' }>;
      const collection = findSortedSet(entries, key);
      if (!collection) return 0;
      const [from, to] = ranksOf(collection, range);
      return to - from;
    },
  };
}

function defineRemoveRange(name: ItemsEvent, boundsSyntax: string, summary: string, toRange: ToRange): Definition {
  return {
    syntax: `${name} key ${boundsSyntax}`,
    summary,
    toCommand: ([, key, min, max]) => collectionUpdate(key!, sortedSet, name, cutOperation(toRange(min!, max!))),
  };
}

function definePop(name: ItemsEvent, summary: string, { isReverse }: { isReverse: boolean }): Definition {
  return {
    syntax: `${name} key [count]`,
    flags: 'write fast',
    summary,
    toCommand: (args) => {
      if (args.length > 3) throw syntaxError();
      const maxCount = args[2] ? parsePopCount(args[2]) : 1;
      return collectionUpdate(
        args[1]!,
        sortedSet,
        name,
        cutOperation(allRanks, { maxCount, isReverse, isReturned: true }),
      );
    },
    toReply: (reply, args) => poppedItems(reply, sortedSet, args[2] ? 'pairs' : 'flat', memberAndScore),
    isPop: true,
  };
}

export const sortedSetCommands: readonly RespCommand[] = define('sorted-set', [
  ...defineCommonCommands({
    type: sortedSet,
    itemNoun: 'member',
    names: { size: 'zcard', remove: 'zrem', scan: 'zscan', random: 'zrandmember' },
    scanPair: memberAndScoreText,
    pairOption: { keyword: 'WITHSCORES', toPair: memberAndScore },
  }),
  {
    syntax: 'zadd key [NX | XX] [GT | LT] [CH] [INCR] (score member) ...',
    flags: 'write denyoom fast',
    summary: 'Adds members, or changes their scores.',
    toCommand: (args) => {
      const { items, rules } = parseZadd(args);
      return collectionUpdate(
        args[1]!,
        sortedSet,
        (rules & PutRule.add) === 0 ? 'zadd' : 'zincr',
        putOperation(items, rules),
      );
    },
    toReply: (reply, args) => (isIncrement(args) ? newScoreReply(reply) : unwrapCount(reply)),
  },
  {
    syntax: 'zincrby key increment member',
    flags: 'write denyoom fast',
    summary: 'Adds to the score of a member.',
    toCommand: ([, key, amount, member]) =>
      collectionUpdate(
        key!,
        sortedSet,
        'zincr',
        putOperation([item(member!, undefined, parseScore(amount))], PutRule.add),
      ),
    toReply: newScoreReply,
  },
  {
    syntax: 'zscore key member',
    flags: 'readonly fast',
    summary: 'Returns the score of a member.',
    read: ([, key, member], entries) => scoreReply(findSortedSet(entries, key), member!),
  },
  {
    syntax: 'zmscore key member ...',
    flags: 'readonly fast',
    summary: 'Returns the scores of several members.',
    ...memberLookup(sortedSet, scoreReply),
  },
  defineRank('zrank', 'Returns the rank of a member, lowest score first.', (rank) => rank),
  defineRank('zrevrank', 'Returns the rank of a member, highest score first.', (rank, size) => size - 1 - rank),
  defineCount('zcount', 'Counts the members with a score in a range.', parseScoreRange),
  defineCount('zlexcount', 'Counts the members in a lexicographic range.', parseMemberRange),
  ...rangeCommands,
  defineRemoveRange('zremrangebyrank', 'start stop', 'Removes members by rank.', parseRankRange),
  defineRemoveRange('zremrangebyscore', 'min max', 'Removes members by score.', parseScoreRange),
  defineRemoveRange('zremrangebylex', 'min max', 'Removes the members in a lexicographic range.', parseMemberRange),
  definePop('zpopmin', 'Removes the members with the lowest scores and returns them.', { isReverse: false }),
  definePop('zpopmax', 'Removes the members with the highest scores and returns them.', { isReverse: true }),
  ...algebraCommands,
]);

function scoreReply(collection: Collection | undefined, member: Uint8Array): RespReply {
  const scoredItem = collection?.find(member);
  return scoredItem && new RespDouble(scoredItem.score);
}
