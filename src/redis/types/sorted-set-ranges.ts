import { CollectionType } from '#base';
import { type ItemRange, ItemsOperationType, RespError } from '#protocol/commands';
import { limitRanks, selectedRanks } from '#state';
import { collectionUpdate, findCollection } from '../command/collections.ts';
import type { Arguments, Entries } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import { type Listing, scoredShape } from '../command/item-replies.ts';
import { createListing, defineListing } from '../execution/listing.ts';
import { keywordOf, parseCount, syntaxError } from '../syntax/arguments.ts';
import { parseMemberRange, parseScoreRange } from '../syntax/scores.ts';

const { sortedSet } = CollectionType;

/** Describes what a command in the ZRANGE family selects, and which options it accepts. */
interface RangeVariant {
  /** What the bounds refer to. Undefined for commands that accept BYSCORE and BYLEX. */
  readonly by?: 'rank' | 'score' | 'member';
  readonly isReverse?: boolean;
  readonly allowsScores: boolean;
}

interface Selection {
  readonly range: Exclude<ItemRange, { readonly by: 'random' }>;
  readonly offset: number;
  /** The count of LIMIT. A negative count means no limit. */
  readonly maxCount: number;
  readonly isReverse: boolean;
  readonly withScores: boolean;
}

/** Parses an inclusive range of ranks. */
export function parseRankRange(from: Uint8Array, to: Uint8Array): ItemRange {
  return { by: 'rank', from: parseCount(from), to: parseCount(to) };
}

const rangeParsers = { rank: parseRankRange, score: parseScoreRange, member: parseMemberRange };

/** Parses the range bounds starting at index `boundsAt`, and the options that follow. Throws a `RespError`. */
function parseSelection(args: Arguments, boundsAt: number, variant: RangeVariant): Selection {
  let { by, isReverse = false } = variant;
  let offset = 0;
  let maxCount = -1;
  let withScores = false;
  for (let at = boundsAt + 2; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'WITHSCORES' && variant.allowsScores) withScores = true;
    else if (option === 'LIMIT' && at + 2 < args.length) {
      offset = parseCount(args[at + 1]);
      maxCount = parseCount(args[at + 2]);
      at += 2;
    } else if (option === 'REV' && variant.by === undefined && !isReverse) isReverse = true;
    else if (option === 'BYLEX' && by === undefined) by = 'member';
    else if (option === 'BYSCORE' && by === undefined) by = 'score';
    else throw syntaxError();
  }
  by ??= 'rank';
  // As in Redis, a rank range ignores LIMIT if its count is -1.
  if (by === 'rank') offset = 0;
  if (maxCount !== -1 && by === 'rank')
    throw new RespError('ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX');
  if (withScores && by === 'member')
    throw new RespError('ERR syntax error, WITHSCORES not supported in combination with BYLEX');
  // Reversed score and member ranges give their maximum first.
  const isSwapped = isReverse && by !== 'rank';
  const min = args[isSwapped ? boundsAt + 1 : boundsAt]!;
  const max = args[isSwapped ? boundsAt : boundsAt + 1]!;
  return { range: rangeParsers[by](min, max) as Selection['range'], offset, maxCount, isReverse, withScores };
}

function listSelection(entries: Pick<Entries, 'find'>, key: Uint8Array, selection: Selection): Listing {
  const collection = findCollection(entries, key, sortedSet);
  const [shape, format] = scoredShape(selection.withScores);
  if (!collection) return createListing(collection, shape, format);
  const { offset, maxCount, isReverse } = selection;
  const ranks = limitRanks(selectedRanks(collection, selection), { offset, most: maxCount, isReverse });
  return createListing(collection, shape, format, ranks);
}

function defineRange(name: string, syntax: string, summary: string, variant: RangeVariant): Definition {
  return defineListing({ syntax: `${name} key ${syntax}`, summary }, (args, entries) =>
    listSelection(entries, args[1]!, parseSelection(args, 2, variant)),
  );
}

const limitSyntax = '[LIMIT (offset count)]';
const optionsSyntax = `[BYSCORE | BYLEX] [REV] ${limitSyntax}`;

export const rangeCommands: readonly Definition[] = [
  defineRange('zrange', `start stop ${optionsSyntax} [WITHSCORES]`, 'Returns members by rank, score or name.', {
    allowsScores: true,
  }),
  defineRange('zrevrange', 'start stop [WITHSCORES]', 'Returns members by rank, highest score first.', {
    by: 'rank',
    isReverse: true,
    allowsScores: true,
  }),
  defineRange('zrangebyscore', `min max [WITHSCORES] ${limitSyntax}`, 'Returns the members with a score in a range.', {
    by: 'score',
    allowsScores: true,
  }),
  defineRange('zrevrangebyscore', `max min [WITHSCORES] ${limitSyntax}`, 'Like ZRANGEBYSCORE, but in reverse order.', {
    by: 'score',
    isReverse: true,
    allowsScores: true,
  }),
  defineRange('zrangebylex', `min max ${limitSyntax}`, 'Returns the members in a lexicographic range.', {
    by: 'member',
    allowsScores: false,
  }),
  defineRange('zrevrangebylex', `max min ${limitSyntax}`, 'Like ZRANGEBYLEX, but in reverse order.', {
    by: 'member',
    isReverse: true,
    allowsScores: false,
  }),
  {
    syntax: `zrangestore destination source min max ${optionsSyntax}`,
    flags: 'write denyoom',
    summary: 'Stores the result of ZRANGE.',
    toCommand: (args) => {
      const { range, offset, maxCount, isReverse } = parseSelection(args, 3, { allowsScores: false });
      const operation = {
        type: ItemsOperationType.select,
        from: args[2]!,
        range,
        offset,
        most: maxCount,
        isReverse,
      } as const;
      return collectionUpdate(args[1]!, sortedSet, 'zrangestore', operation, { replaces: true });
    },
  },
];
