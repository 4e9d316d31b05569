import { type Collection, CollectionType, packItems } from '#base';
import { type ItemFormat, type ItemsEvent, RespError, RespItems, type RespReply } from '#protocol/commands';
import { collectionFinder, collectionUpdate, findCollection, removeOperation } from '../command/collections.ts';
import type { Arguments, Entries } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import { type Listing, memberOnly } from '../command/item-replies.ts';
import { buildListingReply, randomListing } from '../execution/listing.ts';
import { keywordOf, requireInteger, syntaxError } from '../syntax/arguments.ts';
import { parseSignedCount } from '../syntax/pop-arguments.ts';
import { parseCursor, parseScanOptions } from '../syntax/scan-arguments.ts';

/** Defines a command such as HLEN. `itemNoun` is the singular noun used in its summary, such as "field". */
export function defineSize(name: string, type: CollectionType, itemNoun: string): Definition {
  return {
    syntax: `${name} key`,
    flags: 'readonly fast',
    summary: `Returns the number of ${itemNoun}s.`,
    read: ([, key], entries) => findCollection(entries, key!, type)?.size ?? 0,
  };
}

/** Parses `key count [option]` and selects random items. With the option, each is paired with its value or score. */
function selectRandomItems(
  [, , countArgument, option, ...extra]: Arguments,
  find: () => Collection | undefined,
  pairOption: PairOption | undefined,
): Listing {
  if (option && !pairOption) throw syntaxError();
  const signedCount = parseSignedCount(countArgument!);
  if (extra.length > 0 || (option && keywordOf(option) !== pairOption?.keyword)) throw syntaxError();
  // Each pair is two reply elements. As in Redis, their total must fit in a signed 64-bit integer.
  if (option && (requireInteger(countArgument) >= 2n ** 62n || requireInteger(countArgument) <= -(2n ** 62n)))
    throw new RespError('ERR value is out of range');
  // As in Redis, argument errors take precedence over type errors.
  const collection = find();
  return option
    ? randomListing(collection, signedCount, 'pairs', pairOption!.toPair)
    : randomListing(collection, signedCount, 'array', memberOnly);
}

/** Implements HSCAN, SSCAN and ZSCAN. */
function scanItems(
  args: Arguments,
  find: (key: Uint8Array) => Collection | undefined,
  pairFormat: ItemFormat | undefined,
): RespReply {
  const cursor = parseCursor(args[2]!);
  const collection = find(args[1]!);
  if (!collection) return ['0', []];
  const { type } = collection;
  const { isMatch, count, omitsValues } = parseScanOptions(
    args,
    3,
    type === CollectionType.hash ? 'NOVALUES' : undefined,
  );
  const { items, next } = collection.scan(cursor, count);
  const matches = isMatch ? items.filter(({ member }) => isMatch(member)) : items;
  const format = omitsValues ? undefined : pairFormat;
  return [
    String(next),
    new RespItems(format ? 'flat' : 'array', format ?? memberOnly, type, matches.length, packItems(matches, type)),
  ];
}

/** The keyword that makes HRANDFIELD or ZRANDMEMBER return pairs, and the function that builds each pair. */
interface PairOption {
  readonly keyword: 'WITHVALUES' | 'WITHSCORES';
  readonly toPair: ItemFormat;
}

interface CommonCommandOptions {
  readonly type: CollectionType;
  /** The word for an item in command syntax and summaries. */
  readonly itemNoun: 'field' | 'member';
  /** The command names. `remove` is also the name of its keyspace event. */
  readonly names: {
    readonly size: string;
    readonly remove: ItemsEvent;
    readonly scan: string;
    readonly random: string;
  };
  /** Formats an item as a pair for a scan reply. By default, only its member is returned. */
  readonly scanPair?: ItemFormat;
  readonly pairOption?: PairOption;
}

/** Defines the four commands that work the same way for hashes, sets and sorted sets. */
export function defineCommonCommands({
  type,
  itemNoun,
  names,
  scanPair,
  pairOption,
}: CommonCommandOptions): readonly Definition[] {
  const find = collectionFinder(type);
  const listRandom = (args: Arguments, entries: Pick<Entries, 'find'>): Listing =>
    selectRandomItems(args, () => find(entries, args[1]), pairOption);
  return [
    defineSize(names.size, type, itemNoun),
    {
      syntax: `${names.remove} key ${itemNoun} ...`,
      flags: 'write fast',
      summary: `Removes ${itemNoun}s.`,
      toCommand: ([, key, ...members]) => collectionUpdate(key!, type, names.remove, removeOperation(members)),
    },
    {
      syntax: `${names.scan} key cursor [MATCH pattern] [COUNT count]${itemNoun === 'field' ? ' [NOVALUES]' : ''}`,
      summary: `Returns the ${itemNoun}s page by page.`,
      read: (args, entries) => scanItems(args, (key) => find(entries, key), scanPair),
    },
    {
      syntax: `${names.random} key [count${pairOption ? ` [${pairOption.keyword}]` : ''}]`,
      summary: `Returns random ${itemNoun}s.`,
      list: (args, entries) => (args[2] ? listRandom(args, entries) : undefined),
      read: (args, entries) => {
        if (args[2]) return buildListingReply(listRandom(args, entries));
        const collection = find(entries, args[1]);
        return collection?.at(Math.floor(Math.random() * collection.size))?.member;
      },
    },
  ];
}
