import { type Collection, CollectionType, type Combining, compareBytes, type Item, TextMap } from '@dcache/base';
import { ItemsOperationType, RespError } from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import { collectionUpdate } from '../command/collections.js';
import type { Arguments, Entries } from '../command/command.js';
import type { Definition } from '../command/define.js';
import type { Combination } from '../command/item-replies.js';
import {
  aggregates,
  combineCollections,
  countIntersection,
  defineCombination,
  distinctKeys,
  neededKeys,
} from '../execution/set-algebra.js';
import { ifValid, keywordOf, requireInteger, syntaxError, textOf, wrongType } from '../syntax/arguments.js';
import { parseScore, scoredReply } from '../syntax/scores.js';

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

/** Parses `numkeys` at position `at`, and returns the keys that follow. Throws a `RespError`. */
function parseKeys(args: Arguments, at: number): Arguments {
  const keyCount = Number(requireInteger(args[at]));
  const name = textOf(args[0]!).toLowerCase();
  if (keyCount < 1) throw new RespError(`ERR at least 1 input key is needed for '${name}' command`);
  if (keyCount > args.length - at - 1) throw syntaxError();
  return args.slice(at + 1, at + 1 + keyCount);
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
 * Parses `numkeys key ... [WEIGHTS weight ...] [AGGREGATE ...] [WITHSCORES]`. ZDIFF has no WEIGHTS or AGGREGATE. `at`
 * is the index of `numkeys`: 1, or 2 for the STORE variants, which do not accept WITHSCORES.
 */
function parseRequest(
  args: Arguments,
  at: number,
  entries: Pick<Entries, 'find'>,
  how: Combining['how'],
): CombineRequest {
  const hasOptions = how !== 'difference';
  const keys = parseKeys(args, at);
  const inputKeys = hasOptions ? checkRepetitions(keys) : neededKeys(how, keys);
  const found = inputKeys.map((key) => findSetOrSortedSet(entries, key));
  let weights: readonly number[] = [];
  let aggregate: AggregateName = 'sum';
  let withScores = false;
  for (let i = at + 1 + keys.length; i < args.length; i++) {
    const option = keywordOf(args[i]);
    if (option === 'WEIGHTS' && hasOptions && i + keys.length < args.length) {
      weights = args
        .slice(i + 1, i + 1 + keys.length)
        .map((weight) => parseScore(weight, 'ERR weight value is not a float'));
      i += keys.length;
    } else if (option === 'AGGREGATE' && hasOptions && parseAggregate(args[i + 1]))
      aggregate = parseAggregate(args[++i])!;
    else if (option === 'WITHSCORES' && at === 1) withScores = true;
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
  const options = how !== 'difference' ? ' [WEIGHTS weight ...] [AGGREGATE (SUM | MIN | MAX)]' : '';
  return [
    defineCombination(
      { syntax: `${name} numkeys key ...${options} [WITHSCORES]`, flags: 'readonly movablekeys', summary },
      (args, entries) => {
        const request = parseRequest(args, 1, entries, how);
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
      syntax: `${name}store destination numkeys key ...${options}`,
      flags: 'write denyoom movablekeys',
      summary: `Stores the result of ${name.toUpperCase()}.`,
      toCommand: (args) => {
        const { keys, combining } = parseRequest(args, 2, emptyKeyspace, how);

        const operation = { type: ItemsOperationType.combine, keys, combining } as const;
        return collectionUpdate(args[1]!, CollectionType.sortedSet, `${name}store`, operation, { replaces: true });
      },
      // As in Redis, type errors take precedence over invalid options.
      fallbackFor: (args) => {
        if (ifValid(() => parseRequest(args, 2, emptyKeyspace, how))) return undefined;
        return (_, entries) => {
          parseRequest(args, 2, entries, how);
          throw syntaxError();
        };
      },
    },
  ];
}

function countCommon(args: Arguments, entries: Pick<Entries, 'find'>): Combination {
  const keys = parseKeys(args, 1);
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
