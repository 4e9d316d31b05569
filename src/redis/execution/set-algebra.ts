import {
  type Collection,
  CollectionType,
  type Combining,
  finish,
  type Item,
  item,
  type KeptCollection,
  TextMap,
  TextSet,
} from '#base';
import { parseInteger, RespError, type RespReply, type RespVersion } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, ReadCommand } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import type { Combination } from '../command/item-replies.ts';
import { Allowance } from '../node/allowance.ts';
import { keywordOf, syntaxError } from '../syntax/arguments.ts';

/* Union, intersection and difference of sets and sorted sets. */

/** The number of items to process between time checks. */
const itemsPerStep = 1_000;

/** In a difference, a set counts as small if the first set is at least this many times larger. */
const smallSetRatio = 8;

/** A weighted input collection. Members of a plain set have score 1. */
interface Operand {
  readonly items: Collection | undefined;
  readonly weight: number;
}

export type Aggregate = (a: number, b: number) => number;

type Combine = (operands: readonly Operand[], maxCount: number, aggregate: Aggregate) => Generator<undefined, Item[]>;

/** Maps NaN to 0, as Redis does for the sum of opposite infinities and for 0 times infinity. */
export function nanToZero(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

/** The AGGREGATE functions. As in Redis, 0 and -0 compare equal, so `min` and `max` keep whichever comes first. */
export const aggregates: Readonly<Record<Combining['aggregate'], Aggregate>> = {
  sum: (a, b) => nanToZero(a + b),
  min: (a, b) => (b < a ? b : a),
  max: (a, b) => (b > a ? b : a),
};

function weightedScore({ items, weight }: Operand, { score }: Item): number {
  return nanToZero((items!.type === CollectionType.set ? 1 : score) * weight);
}

/** Calls `visit` for each item until it returns false. */
function* forEach({ items }: Operand, visit: (item: Item) => boolean): Generator<undefined, void> {
  for (let at = 0; items && at < items.size; at += itemsPerStep) {
    for (const current of items.range(at, itemsPerStep)) if (!visit(current)) return;
    yield;
  }
}

const unite: Combine = function* (operands, _, aggregate) {
  const found = new TextMap<Item>();
  for (const operand of operands)
    yield* forEach(operand, (current) => {
      const name = nameOf(current.member);
      const score = weightedScore(operand, current);
      const existing = found.get(name);
      found.set(name, item(current.member, undefined, existing ? aggregate(existing.score, score) : score));
      return true;
    });
  return [...found.values()];
};

const intersect: Combine = function* (operands, maxCount, aggregate) {
  const found: Item[] = [];
  if (operands.some(({ items }) => !items)) return found;
  const [smallest, ...others] = [...operands].sort((a, b) => a.items!.size - b.items!.size);
  yield* forEach(smallest!, (candidate) => {
    let score = weightedScore(smallest!, candidate);
    for (const other of others) {
      const match = other.items!.find(candidate.member);
      if (!match) return true;
      score = aggregate(score, weightedScore(other, match));
    }
    found.push(item(candidate.member, undefined, score));
    return found.length < maxCount;
  });
  return found;
};

const subtract: Combine = function* ([first, ...others]) {
  const found: Item[] = [];
  // Scan small sets once, and probe large sets for each member. This bounds the work by the total number of items.
  const size = first!.items?.size ?? 0;
  const largeOperands = others.filter(({ items }) => items && items.size * smallSetRatio > size);
  const excludedNames = new TextSet();
  for (const other of others)
    if (other.items && other.items.size * smallSetRatio <= size)
      yield* forEach(other, ({ member }) => {
        excludedNames.add(nameOf(member));
        return true;
      });
  yield* forEach(first!, (candidate) => {
    const isExcluded = excludedNames.size > 0 && excludedNames.has(nameOf(candidate.member));
    if (!isExcluded && largeOperands.every(({ items }) => !items!.has(candidate.member)))
      found.push(item(candidate.member, undefined, weightedScore(first!, candidate)));
    return true;
  });
  return found;
};

const combiners = { union: unite, intersection: intersect, difference: subtract };

/**
 * Combines collections, yielding periodically so that other clients can be served. An intersection stops at `maxCount`
 * members.
 */
export function combineCollections(
  collections: Combination['collections'],
  { how, weights, aggregate }: Combining,
  maxCount: number = Number.POSITIVE_INFINITY,
): Generator<undefined, Item[]> {
  const operands = collections.map((items, at) => ({ items, weight: weights[at] ?? 1 }));
  return combiners[how](operands, maxCount, aggregates[aggregate]);
}

/** A combination without weights. */
export function unweighted(how: Combining['how']): Combining {
  return { how, weights: [], aggregate: 'sum' };
}

/** Removes duplicate keys, preserving order, so that a repeated key does not multiply the work. */
export function distinctKeys(keys: Arguments): Arguments {
  return [...new TextMap(keys.map((key) => [nameOf(key), key])).values()];
}

/** Removes redundant keys. A difference keeps a repeat of its first key, because that makes the result empty. */
export function neededKeys(how: Combining['how'], keys: Arguments): Arguments {
  return how === 'difference' ? [keys[0]!, ...distinctKeys(keys.slice(1))] : distinctKeys(keys);
}

/** Defines a command that reads several collections. */
export function defineCombination(
  spec: Pick<Definition, 'syntax' | 'flags' | 'summary'>,
  combine: (...input: Parameters<NonNullable<ReadCommand['combine']>>) => Combination,
): Definition {
  const run: ReadCommand['run'] = (args, entries) => {
    const { collections, toSteps } = combine(args, entries);
    const respVersion = 2;
    return finish(toSteps(collections, respVersion));
  };
  return { ...spec, combine, read: run };
}

/** Counts the common members for SINTERCARD and ZINTERCARD. `from` is the argument index of `[LIMIT limit]`. */
export function countIntersection(
  args: Arguments,
  from: number,
  collections: () => Combination['collections'],
): Combination {
  // A limit of 0 means no limit.
  let maxCount = 0;
  for (let at = from; at < args.length; at += 2) {
    if (keywordOf(args[at]) !== 'LIMIT' || at + 1 >= args.length) throw syntaxError();
    // A limit that is not an integer gets the same error as a negative limit.
    maxCount = Number(parseInteger(args[at + 1]!) ?? -1n);
    if (maxCount < 0) throw new RespError("ERR LIMIT can't be negative");
  }
  return {
    collections: collections(),
    *toSteps(found) {
      return (yield* combineCollections(found, unweighted('intersection'), maxCount || undefined)).length;
    },
  };
}

/** Whether combining the collections in one turn would delay other clients. */
export function isLargeCombination({ collections, size }: Combination): boolean {
  const itemCount = size ?? collections.reduce((sum, collection) => sum + (collection?.size ?? 0), 0);
  return itemCount > itemsPerStep;
}

/** Combines collections in steps, then releases them. `nextTurn` rejects if the client has disconnected. */
export async function combineInSteps(
  { toSteps }: Combination,
  collections: readonly (KeptCollection | undefined)[],
  version: RespVersion,
  nextTurn: () => Promise<void>,
  allowance: Allowance = new Allowance(),
): Promise<RespReply> {
  try {
    const steps = toSteps(collections, version);
    for (;;) {
      const { done, value } = allowance.run(() => steps.next());
      if (done) return value;
      await nextTurn();
    }
  } finally {
    for (const collection of collections) collection?.release();
  }
}
