import { type Collection, CollectionType, finish, noBytes, spend } from '#base';
import {
  databaseOf,
  ItemsOperationType,
  manyItems,
  numberPartOf,
  parseDouble,
  type RespReply,
} from '#protocol/commands';
import { type Sorting, type SortRules, sortableTypes, sortElementsInSteps } from '#state';
import { collectionUpdate, unwrapCount } from '../command/collections.ts';
import type { Arguments, Entries, ReadHandlers, WriteCommand } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import type { Combination } from '../command/item-replies.ts';
import { Allowance, withTemporaryMemory } from '../node/allowance.ts';
import { replyOverheadBytes } from '../node/reply-bytes.ts';
import {
  ifValid,
  keywordOf,
  notDouble,
  parseCount,
  syntaxError,
  throwIfRejected,
  wrongType,
} from '../syntax/arguments.ts';
import { chargeSortWork, type PatternContext, SortPattern } from './sort-pattern.ts';

type EntryLookup = Pick<Entries, 'find'>;

interface SortOptions {
  readonly by: SortPattern | undefined;
  /** The GET patterns. `#` stands for the element itself. */
  readonly getPatterns: readonly SortPattern[];
  readonly offset: number;
  /** The count of LIMIT. A negative count means no limit. */
  readonly maxCount: number;
  readonly isDescending: boolean;
  /** Set by ALPHA: weights are compared as text instead of as numbers. */
  readonly isText: boolean;
  /** The STORE key. */
  readonly target: Uint8Array | undefined;
}

/** Returns the positions of SORT's source key and its STORE key, if any. */
function keyPositions(args: Arguments): readonly number[] {
  let positions = [1];
  for (let at = 2; at + 1 < args.length; at++) {
    const option = keywordOf(args[at]);
    // If STORE is repeated, the last one wins.
    if (option === 'STORE') positions = [1, at + 1];
    if (option === 'STORE' || option === 'BY' || option === 'GET') at++;
    if (option === 'LIMIT') at += 2;
  }
  return positions;
}

function parseOptions(args: Arguments, { canStore }: { canStore: boolean }): SortOptions {
  let by: SortPattern | undefined;
  let target: Uint8Array | undefined;
  let offset = 0;
  let maxCount = -1;
  let isDescending = false;
  let isText = false;
  const getPatterns: SortPattern[] = [];
  for (let at = 2; at < args.length; at++) {
    const option = keywordOf(args[at]);
    const value = args[at + 1];
    if (option === 'ASC') isDescending = false;
    else if (option === 'DESC') isDescending = true;
    else if (option === 'ALPHA') isText = true;
    else if (option === 'LIMIT' && at + 2 < args.length) {
      offset = parseCount(value);
      maxCount = parseCount(args[at + 2]);
      at += 2;
    } else if (!value) throw syntaxError();
    else if (option === 'STORE' && canStore) target = args[++at];
    else if (option === 'BY') by = new SortPattern(args[++at]!);
    else if (option === 'GET') getPatterns.push(new SortPattern(args[++at]!));
    else throw syntaxError();
  }
  return { by, getPatterns, offset, maxCount, isDescending, isText, target };
}

/** Looks up a list, set or sorted set. Throws a `RespError` for any other type. */
function findSortable({ find }: EntryLookup, key: Uint8Array): Collection | undefined {
  const found = find(key);
  const { collection } = found ?? {};
  if (found && !sortableTypes.includes(collection?.type)) throw wrongType();
  return collection;
}

/** The work budget per step, in `SortPattern.costOf` units. */
const maxCostPerStep = 400;

/** Derives the sort order. A BY pattern without `*` gives all elements the same weight, so they keep their order. */
function sortingOf({ by, isText, isDescending, offset, maxCount }: SortOptions): Sorting {
  const comparison = isText ? 'text' : 'number';
  const order = by && !by.hasStar ? 'none' : comparison;
  return { order, isDescending, offset, most: maxCount };
}

const redisSortRules: SortRules = {
  // As in C, leading spaces are skipped and an empty string is 0.
  toNumber: (text) => parseDouble(numberPartOf(text) || '0'),
  reversedTypes: sortableTypes,
};

/**
 * STORE writes all its items in one event loop turn, so each counts as this many copied bytes toward the request's work
 * limit. The result can then have about half a million more items than the source.
 */
const chargePerStoredItem = 4_096;

/** Returns the sorted elements, or their values for the GET patterns. Yields when other clients may be served. */
function* sortInSteps(
  collection: Collection | undefined,
  options: SortOptions,
  entries: EntryLookup,
  database: number,
): Generator<undefined, readonly (Uint8Array | undefined)[]> {
  const { by, getPatterns, target } = options;
  const context: PatternContext = { entries, database, use: target ? 'write' : 'read' };
  const weightOf = (element: Uint8Array): Uint8Array | undefined => {
    const weight = by!.lookUp(element, context);
    if (weight) chargeSortWork(weight, options.isText ? 'read' : 'number');
    return weight;
  };
  const weigh = by?.hasStar ? weightOf : undefined;
  const selected = yield* sortElementsInSteps(collection, sortingOf(options), redisSortRules, weigh);
  if (!selected) throw notDouble();
  if (getPatterns.length === 0) return selected;
  const found: (Uint8Array | undefined)[] = [];
  let cost = 0;
  for (const element of selected)
    for (const pattern of getPatterns) {
      const value = withTemporaryMemory(() => pattern.lookUp(element, context));
      // Charge even for missing values and for `#`, which involve no copy and would otherwise be free.
      spend((value?.length ?? 0) + replyOverheadBytes);
      if (target) Allowance.current?.chargeTemporary(chargePerStoredItem);
      found.push(value);
      cost += pattern.costOf(element.length);
      if (cost < maxCostPerStep) continue;
      cost = 0;
      yield;
    }
  return found;
}

function sortNow(
  args: Arguments,
  entries: EntryLookup,
  options: SortOptions,
  database: number,
): readonly (Uint8Array | undefined)[] {
  const collection = findSortable(entries, args[1]!);
  return finish(sortInSteps(collection, options, entries, database));
}

function sortAndStore(args: Arguments, entries: Entries, database: number): RespReply {
  const options = parseOptions(args, { canStore: true });
  const { target, getPatterns } = options;
  // SORT can produce a huge write from only a few arguments (docs/design/commands.md#large-commands).
  const maxResultCount = (findSortable(entries, args[1]!)?.size ?? 0) * Math.max(1, getPatterns.length);
  if (maxResultCount >= manyItems) entries.server.cache.announceBusy?.();
  const found = sortNow(args, entries, options, database);
  if (!target) return found;
  const elements = found.map((value) => value ?? noBytes);
  const operation = { type: ItemsOperationType.insert, at: -1, elements } as const;
  throwIfRejected(
    entries.apply(collectionUpdate(target, CollectionType.list, 'sortstore', operation, { replaces: true })),
  );
  return elements.length;
}

/**
 * Converts SORT STORE to a plain write if it reads no other keys. Each node then sorts for itself, so the elements need
 * not be logged.
 */
function storeAsWrite(args: Arguments): Pick<WriteCommand, 'toCommand' | 'toReply'> | undefined {
  const options = ifValid(() => parseOptions(args, { canStore: true }));
  if (!options) return undefined;
  const { target, getPatterns, by, isDescending } = options;
  const readsOtherKeys = getPatterns.length > 0 || by?.hasStar;
  if (!target || readsOtherKeys) return undefined;
  // A logged sort cannot reverse a list or set that it leaves unsorted. See `logSortRules`.
  if (by && isDescending) return undefined;
  const operation = { type: ItemsOperationType.sort, from: args[1]!, ...sortingOf(options) } as const;
  return {
    toCommand: () => collectionUpdate(target, CollectionType.list, 'sortstore', operation, { replaces: true }),
    toReply: unwrapCount,
  };
}

const syntax = 'key [BY pattern] [LIMIT (offset count)] [GET pattern ...] [ASC | DESC] [ALPHA]';
const spec = {
  summary: 'Sorts the items of a list, set or sorted set.',
  keysAt: keyPositions,
  categories: ['@set', '@sortedset', '@dangerous'],
};

/** Sorts a large collection in steps, using a snapshot of its elements but the current values of other keys. */
function combine(args: Arguments, entries: EntryLookup): Combination {
  const options = parseOptions(args, { canStore: false });
  const database = databaseOf(args[1]!);
  const sourceCollection = findSortable(entries, args[1]!);
  const { size = 0, bytes = 0 } = sourceCollection ?? {};
  const patterns = options.by?.hasStar ? [options.by, ...options.getPatterns] : options.getPatterns;
  const averageElementBytes = bytes / (size || 1);
  const costPerElement = patterns.reduce((sum, pattern) => sum + pattern.costOf(averageElementBytes), 0);
  return {
    collections: [sourceCollection],
    size: size * Math.max(1, costPerElement),
    toSteps: ([collection]) => sortInSteps(collection, options, entries, database),
  };
}

const readHandlers: ReadHandlers = {
  combine,
  read: (args, entries, database) => sortNow(args, entries, parseOptions(args, { canStore: false }), database),
};

export const sortCommands: readonly Definition[] = [
  {
    ...spec,
    syntax: `sort ${syntax} [STORE destination]`,
    flags: 'write denyoom movablekeys',
    change: sortAndStore,
    asRead: (args) => (keyPositions(args).length === 1 ? readHandlers : undefined),
    asWrite: storeAsWrite,
  },
  { ...spec, ...readHandlers, syntax: `sort_ro ${syntax}`, flags: 'readonly movablekeys' },
];
