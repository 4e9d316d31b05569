import { CollectionType, type Combining, item } from '#base';
import { ItemsOperationType, parseInteger, ReplyType, RespError, RespSet } from '#protocol/commands';
import {
  checkAccepted,
  collectionFinder,
  collectionUpdate,
  cutOperation,
  poppedItems,
  putOperation,
  randomRange,
  unwrapItems,
} from '../command/collections.ts';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { type Combination, memberOnly } from '../command/item-replies.ts';
import { createListing, defineListing } from '../execution/listing.ts';
import { memberLookup } from '../execution/look-ups.ts';
import {
  combineCollections,
  countIntersection,
  defineCombination,
  distinctKeys,
  neededKeys,
  unweighted,
} from '../execution/set-algebra.ts';
import { syntaxError } from '../syntax/arguments.ts';
import { parsePopCount } from '../syntax/pop-arguments.ts';
import { defineCommonCommands } from './common-commands.ts';

const { set } = CollectionType;

const findSet = collectionFinder(set);

/** Defines a set operation, such as SINTER, and its STORE variant. */
function defineSetOperation(
  name: 'sinter' | 'sunion' | 'sdiff',
  setOperation: Combining['how'],
  summary: string,
): readonly Definition[] {
  return [
    defineCombination({ syntax: `${name} key ...`, summary }, ([, ...keys], entries) => ({
      collections: neededKeys(setOperation, keys).map((key) => findSet(entries, key)),
      *toSteps(sets) {
        const items = yield* combineCollections(sets, unweighted(setOperation));
        return new RespSet(items.map(({ member }) => member));
      },
    })),
    {
      syntax: `${name}store destination key ...`,
      flags: 'write denyoom',
      summary: `Stores the result of ${name.toUpperCase()}.`,
      toCommand: ([, target, ...keys]) => {
        const operation = {
          type: ItemsOperationType.combine,
          keys: neededKeys(setOperation, keys),
          combining: unweighted(setOperation),
        };
        return collectionUpdate(target!, set, `${name}store`, operation, { replaces: true });
      },
    },
  ];
}

/** Implements `SINTERCARD numkeys key ... [LIMIT limit]`. */
function countCommon(args: Arguments, entries: Pick<Entries, 'find'>): Combination {
  const keyCount = parseInteger(args[1]!) ?? 0n;
  if (keyCount <= 0n) throw new RespError('ERR numkeys should be greater than 0');
  if (keyCount > BigInt(args.length - 2))
    throw new RespError("ERR Number of keys can't be greater than number of args");
  const keysEnd = 2 + Number(keyCount);
  return countIntersection(args, keysEnd, () =>
    distinctKeys(args.slice(2, keysEnd)).map((key) => findSet(entries, key)),
  );
}

export const setCommands: readonly RespCommand[] = define('set', [
  ...defineCommonCommands({
    type: set,
    itemNoun: 'member',
    names: { size: 'scard', remove: 'srem', scan: 'sscan', random: 'srandmember' },
  }),
  {
    syntax: 'sadd key member ...',
    flags: 'write denyoom fast',
    summary: 'Adds members to a set.',
    toCommand: ([, key, ...members]) =>
      collectionUpdate(key!, set, 'sadd', putOperation(members.map((member) => item(member)))),
  },
  {
    syntax: 'smove source destination member',
    flags: 'write fast',
    summary: 'Moves a member to another set.',
    toCommand: ([, key, to, member]) => {
      // `from` and `at` are list ends, which do not apply to a set.
      const operation = { type: ItemsOperationType.transfer, to: to!, member: member!, from: 0, at: 0 } as const;
      return collectionUpdate(key!, set, 'srem', operation);
    },
    toReply: (reply) => Number(checkAccepted(reply).type === ReplyType.ok),
  },
  {
    syntax: 'spop key [count]',
    flags: 'write fast',
    summary: 'Removes random members and returns them.',
    toCommand: (args) => {
      if (args.length > 3) throw syntaxError();
      const count = args[2] ? parsePopCount(args[2]) : 1;
      return collectionUpdate(args[1]!, set, 'spop', cutOperation(randomRange(count), { isReturned: true }));
    },
    toReply: (reply, args) =>
      args[2] ? poppedItems(reply, set, 'set', memberOnly) : unwrapItems(reply, set)[0]?.member,
    isPop: true,
  },
  {
    syntax: 'sismember key member',
    flags: 'readonly fast',
    summary: 'Returns whether a set contains a member.',
    read: ([, key, member], entries) => Number(findSet(entries, key)?.has(member!) ?? false),
  },
  {
    syntax: 'smismember key member ...',
    flags: 'readonly fast',
    summary: 'Returns whether a set contains each of the given members.',
    ...memberLookup(CollectionType.set, (collection, member) => Number(collection?.has(member) ?? false)),
  },
  defineListing({ syntax: 'smembers key', summary: 'Returns all members.' }, ([, key], entries) =>
    createListing(findSet(entries, key), 'set', memberOnly),
  ),
  ...defineSetOperation('sinter', 'intersection', 'Returns the intersection of the given sets.'),
  ...defineSetOperation('sunion', 'union', 'Returns the union of the given sets.'),
  ...defineSetOperation('sdiff', 'difference', 'Returns the members of the first set that are in none of the others.'),
  defineCombination(
    {
      syntax: 'sintercard numkeys key ... [LIMIT limit]',
      flags: 'readonly movablekeys',
      summary: 'Counts the members in the intersection of the given sets.',
    },
    countCommon,
  ),
]);
