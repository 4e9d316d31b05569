import { type Collection, CollectionType, type Combining, compareBytes, type Item, TextMap } from '#base';
import { ItemsOperationType, RespError } from '#protocol/commands';
import { nameOf } from '#state';
import { collectionUpdate } from '../command/collections.ts';
import type { Arguments, Entries } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import type { Combination } from '../command/item-replies.ts';
import {
  aggregates,
  combineCollections,
  countIntersection,
  defineCombination,
  distinctKeys,
  neededKeys,
} from '../execution/set-algebra.ts';
import { ifValid, keywordOf, requireInteger, syntaxError, textOf, wrongType } from '../syntax/arguments.ts';
import { parseScore, scoredReply } from '../syntax/scores.ts';

/** The index of `numkeys` in the read-only commands, and in their STORE variants. */
const readNumKeysAt = 1;
const storeNumKeysAt = 2;

type AggregateName = Combining['aggregate'];

function parseAggregate(argument: Uint8Array | undefined): AggregateName | undefined {
  const name = keywordOf(argument).toLowerCase();
  return Object.hasOwn(aggregates, name) ? (name as AggregateName) : undefined;
}

interface CombineRequest {
  readonly keys: Arguments;
  readonly collections: Combination['collections'];
  readonly combining: Combining;
  readonly withScores: boolean;
}

/** Parses `numkeys` at position `numKeysAt`, and returns the keys that follow. Throws a `RespError`. */
function parseKeys(args: Arguments, numKeysAt: number): Arguments {
  const keyCount = Number(requireInteger(args[numKeysAt]));
  const name = textOf(args[0]!).toLowerCase();
  if (keyCount < 1) throw new RespError(`ERR at least 1 input key is needed for '${name}' command`);
  if (keyCount > args.length - numKeysAt - 1) throw syntaxError();
  return args.slice(numKeysAt + 1, numKeysAt + 1 + keyCount);
}

/** Limits how often a key may be repeated, because each occurrence reads all its items again. */
const maxRepetitions = 16;

/** Returns the keys. Throws a `RespError` if one occurs too often. */
function checkRepetitions(keys: Arguments): Arguments {
  if (keys.length <= maxRepetitions) return keys;
  const counts = new TextMap<number>();
  for (const name of keys.map(nameOf)) {
    counts.set(name, (counts.get(name) ?? 0) + 1);
    if (counts.get(name)! > maxRepetitions)
      throw new RespError(`ERR the same key may be given at most ${maxRepetitions} times; give it a weight instead`);
  }
  return keys;
}

function findSetOrSortedSet(entries: Pick<Entries, 'find'>, key: Uint8Array): Collection | undefined {
  const found = entries.find(key);
  const type = found?.collection?.type;
  if (found && type !== CollectionType.set && type !== CollectionType.sortedSet) throw wrongType();
  return found?.collection;
}

/** An empty keyspace, for parsing arguments without reading data. */
const emptyKeyspace: Pick<Entries, 'find'> = { find: () => undefined };

/**
 * Parses `numkeys key ... [WEIGHTS weight ...] [AGGREGATE ...] [WITHSCORES]`, and looks up the keys. ZDIFF has no
 * WEIGHTS or AGGREGATE, and the STORE variants have no WITHSCORES.
 */
function parseRequest(
  args: Arguments,
  numKeysAt: number,
  entries: Pick<Entries, 'find'>,
  how: Combining['how'],
): CombineRequest {
  const acceptsWeights = how !== 'difference';
  const keys = parseKeys(args, numKeysAt);
  const inputKeys = acceptsWeights ? checkRepetitions(keys) : neededKeys(how, keys);
  const found = inputKeys.map((key) => findSetOrSortedSet(entries, key));
  let weights: readonly number[] = [];
  let aggregate: AggregateName = 'sum';
  let withScores = false;
  for (let at = numKeysAt + 1 + keys.length; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'WEIGHTS' && acceptsWeights && at + keys.length < args.length) {
      weights = args
        .slice(at + 1, at + 1 + keys.length)
        .map((weight) => parseScore(weight, 'ERR weight value is not a float'));
      at += keys.length;
    } else if (option === 'AGGREGATE' && acceptsWeights && parseAggregate(args[at + 1]))
      aggregate = parseAggregate(args[++at])!;
    else if (option === 'WITHSCORES' && numKeysAt === readNumKeysAt) withScores = true;
    else throw syntaxError();
  }
  return { keys: inputKeys, collections: found, combining: { how, weights, aggregate }, withScores };
}

function sortByScore(items: readonly Item[]): readonly Item[] {
  return [...items].sort((a, b) => {
    if (a.score === b.score) return compareBytes(a.member, b.member);
    return a.score < b.score ? -1 : 1;
  });
}

/** Defines a sorted set operation, such as ZUNION, and its STORE variant. */
function defineSetOperation(
  name: 'zunion' | 'zinter' | 'zdiff',
  how: Combining['how'],
  summary: string,
): readonly Definition[] {
  const optionsSyntax = how !== 'difference' ? ' [WEIGHTS weight ...] [AGGREGATE (SUM | MIN | MAX)]' : '';
  return [
    defineCombination(
      { syntax: `${name} numkeys key ...${optionsSyntax} [WITHSCORES]`, flags: 'readonly movablekeys', summary },
      (args, entries) => {
        const request = parseRequest(args, readNumKeysAt, entries, how);
        return {
          collections: request.collections,
          *toSteps(collections) {
            return scoredReply(
              sortByScore(yield* combineCollections(collections, request.combining)),
              request.withScores,
            );
          },
        };
      },
    ),
    {
      syntax: `${name}store destination numkeys key ...${optionsSyntax}`,
      flags: 'write denyoom movablekeys',
      summary: `Stores the result of ${name.toUpperCase()}.`,
      toCommand: (args) => {
        const { keys, combining } = parseRequest(args, storeNumKeysAt, emptyKeyspace, how);
        const operation = { type: ItemsOperationType.combine, keys, combining } as const;
        return collectionUpdate(args[1]!, CollectionType.sortedSet, `${name}store`, operation, { replaces: true });
      },
      // As in Redis, type errors take precedence over invalid options. Invalid arguments are therefore parsed again
      // with the real keys, which throws the right error.
      fallbackFor: (args) => {
        if (ifValid(() => parseRequest(args, storeNumKeysAt, emptyKeyspace, how))) return undefined;
        return (_, entries) => {
          parseRequest(args, storeNumKeysAt, entries, how);
          throw syntaxError();
        };
      },
    },
  ];
}

/** Implements ZINTERCARD. */
function countCommon(args: Arguments, entries: Pick<Entries, 'find'>): Combination {
  const keys = parseKeys(args, readNumKeysAt);
  const collections = distinctKeys(keys).map((key) => findSetOrSortedSet(entries, key));
  return countIntersection(args, 2 + keys.length, () => collections);
}

export const algebraCommands: readonly Definition[] = [
  ...defineSetOperation('zunion', 'union', 'Returns the union of the given sorted sets.'),
  ...defineSetOperation('zinter', 'intersection', 'Returns the intersection of the given sorted sets.'),
  ...defineSetOperation(
    'zdiff',
    'difference',
    'Returns the members of the first sorted set that are in none of the others.',
  ),
  defineCombination(
    {
      syntax: 'zintercard numkeys key ... [LIMIT limit]',
      flags: 'readonly movablekeys',
      summary: 'Counts the members in the intersection of the given sorted sets.',
    },
    countCommon,
  ),
];
