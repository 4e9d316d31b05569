import { CollectionType, noBytes } from '#base';
import {
  type ItemRange,
  ItemsOperationType,
  ifPresent,
  type ListEnd,
  nullArray,
  ok,
  parseInteger,
  type Reply,
  ReplyType,
  RespError,
  type RespReply,
} from '#protocol/commands';
import { ranksOf } from '#state';
import {
  allRanks,
  checkAccepted,
  collectionFinder,
  collectionUpdate,
  cutOperation,
  poppedItems,
  unwrapCount,
  unwrapItems,
} from '../command/collections.ts';
import type { RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { valueOnly } from '../command/item-replies.ts';
import { createListing, defineListing } from '../execution/listing.ts';
import { keywordOf, parseCount, syntaxError, wrongArity } from '../syntax/arguments.ts';
import { parsePopCount, parseSignedCount } from '../syntax/pop-arguments.ts';
import { defineSize } from './common-commands.ts';
import { lpos } from './list-positions.ts';
import { sortCommands } from './sort.ts';
import { parseRankRange } from './sorted-set-ranges.ts';

const { list } = CollectionType;

const findList = collectionFinder(list);
/** The positions of a list's two ends. */
const head: ListEnd = 0;
const tail: ListEnd = -1;

/** Defines a command that pushes elements onto one end of a list, in argument order. */
function definePush(name: string, summary: string, at: ListEnd, { requiresExistingList = false } = {}): Definition {
  return {
    syntax: `${name} key element ...`,
    flags: 'write denyoom fast',
    summary,
    toCommand: ([, key, ...newElements]) => {
      const elements = at === head ? newElements.reverse() : newElements;
      const condition = requiresExistingList ? { condition: ifPresent } : {};
      const operation = { type: ItemsOperationType.insert, at, elements } as const;
      return collectionUpdate(key!, list, at === head ? 'lpush' : 'rpush', operation, condition);
    },
  };
}

function definePop(name: 'lpop' | 'rpop', summary: string, end: ListEnd): Definition {
  const isReverse = end === tail;
  return {
    syntax: `${name} key [count]`,
    flags: 'write fast',
    summary,
    toCommand: (args) => {
      if (args.length > 3) throw wrongArity(name);
      const maxCount = args[2] ? parsePopCount(args[2]) : 1;
      return collectionUpdate(args[1]!, list, name, cutOperation(allRanks, { maxCount, isReverse, isReturned: true }));
    },
    toReply: (reply, args) => {
      if (!args[2]) return unwrapItems(reply, list)[0]?.value;
      const elements = poppedItems(reply, list, 'array', valueOnly);
      return elements.count === 0 ? nullArray : elements;
    },
    isPop: true,
    // A count of 0 needs a read, because the log's reply would not show whether the list exists.
    fallbackFor: (args) =>
      args.length === 3 && parseInteger(args[2]!) === 0n
        ? ([, key], entries) => (findList(entries, key) ? [] : nullArray)
        : undefined,
  };
}

const endsByKeyword: Readonly<Record<string, ListEnd>> = { LEFT: head, RIGHT: tail };

export function parseSide(argument: Uint8Array | undefined): ListEnd {
  if (!Object.hasOwn(endsByKeyword, keywordOf(argument))) throw syntaxError();
  return endsByKeyword[keywordOf(argument)]!;
}

/** Extracts the moved element from a write's reply. Returns undefined if nothing was moved. */
export function movedElement(reply: Reply | undefined): RespReply {
  return checkAccepted(reply).type === ReplyType.ok ? reply!.value : undefined;
}

/** Builds the write that moves one element. `sides` gives the end to pop from and the end to push to. */
export function moveCommand(
  from: Uint8Array,
  to: Uint8Array,
  sides: readonly [ListEnd, ListEnd],
): ReturnType<typeof collectionUpdate> {
  const operation = {
    type: ItemsOperationType.transfer,
    to,
    member: noBytes,
    from: sides[0],
    at: sides[1],
  } as const;
  return collectionUpdate(from, list, sides[0] === head ? 'lpop' : 'rpop', operation);
}

export const listCommands: readonly RespCommand[] = define('list', [
  defineSize('llen', list, 'element'),
  definePush('lpush', 'Adds elements at the beginning.', head),
  definePush('rpush', 'Adds elements at the end.', tail),
  definePush('lpushx', 'Adds elements at the beginning of an existing list.', head, { requiresExistingList: true }),
  definePush('rpushx', 'Adds elements at the end of an existing list.', tail, { requiresExistingList: true }),
  definePop('lpop', 'Removes the first elements and returns them.', head),
  definePop('rpop', 'Removes the last elements and returns them.', tail),
  {
    syntax: 'lindex key index',
    summary: 'Returns an element by its position.',
    read: ([, key, index], entries) => {
      const collection = findList(entries, key);
      if (!collection) return undefined;
      const at = parseCount(index);
      return collection.at(at < 0 ? collection.size + at : at)?.value;
    },
  },
  defineListing(
    {
      syntax: 'lrange key start stop',
      summary: 'Returns the elements between two positions.',
    },
    ([, key, first, last], entries) => {
      const range = parseRankRange(first!, last!) as Exclude<ItemRange, { readonly by: 'random' }>;
      const collection = findList(entries, key);
      const [from, to] = collection ? ranksOf(collection, range) : [0, 0];
      return createListing(collection, 'array', valueOnly, { at: from, count: to - from });
    },
  ),
  {
    syntax: 'lset key index element',
    flags: 'write denyoom',
    summary: 'Replaces an element.',
    toCommand: ([, key, index, element]) =>
      collectionUpdate(key!, list, 'lset', {
        type: ItemsOperationType.replace,
        at: parseCount(index),
        element: element!,
      }),
    toReply: (reply) => {
      if (checkAccepted(reply).type === ReplyType.ok) return ok;
      const listExists = Boolean(reply!.count);
      throw new RespError(listExists ? 'ERR index out of range' : 'ERR no such key');
    },
  },
  {
    syntax: 'ltrim key start stop',
    summary: 'Removes all elements outside of a range.',
    toCommand: ([, key, from, to]) =>
      collectionUpdate(key!, list, 'ltrim', cutOperation(parseRankRange(from!, to!), { isOutside: true })),
    toReply: (reply) => {
      checkAccepted(reply);
      return ok;
    },
  },
  {
    syntax: 'linsert key (BEFORE | AFTER) pivot element',
    flags: 'write denyoom',
    summary: 'Inserts an element next to another one.',
    toCommand: ([, key, where, pivot, element]) => {
      const isAfter = keywordOf(where) === 'AFTER';
      if (!isAfter && keywordOf(where) !== 'BEFORE') throw syntaxError();
      const operation = { type: ItemsOperationType.beside, pivot: pivot!, element: element!, isAfter } as const;
      return collectionUpdate(key!, list, 'linsert', operation);
    },
    toReply: (reply) => {
      const length = unwrapCount(reply);
      // Reply -1 if the pivot is missing, but 0 if the list is missing.
      return reply!.type === ReplyType.notFound && length > 0 ? -1 : length;
    },
  },
  {
    syntax: 'lrem key count element',
    summary: 'Removes elements by their value.',
    toCommand: ([, key, amount, element]) => {
      const signedCount = parseSignedCount(amount!);
      // A count of 0 removes all matches, and a negative count searches from the tail.
      const maxCount = Math.abs(signedCount) || Number.MAX_SAFE_INTEGER;
      const operation = {
        type: ItemsOperationType.drop,
        element: element!,
        most: maxCount,
        isReverse: signedCount < 0,
      } as const;
      return collectionUpdate(key!, list, 'lrem', operation);
    },
  },
  {
    syntax: 'lpos key element [RANK rank] [COUNT num-matches] [MAXLEN len]',
    summary: 'Returns the positions of an element.',
    read: (args, entries) => lpos(args, () => findList(entries, args[1])),
  },
  {
    syntax: 'lmove source destination (LEFT | RIGHT) (LEFT | RIGHT)',
    flags: 'write denyoom',
    summary: 'Moves an element to another list.',
    toCommand: ([, from, to, fromSide, toSide]) => moveCommand(from!, to!, [parseSide(fromSide), parseSide(toSide)]),
    toReply: movedElement,
  },
  {
    syntax: 'rpoplpush source destination',
    flags: 'write denyoom',
    summary: 'Moves the last element to the beginning of another list.',
    toCommand: ([, from, to]) => moveCommand(from!, to!, [tail, head]),
    toReply: movedElement,
  },
  ...sortCommands,
]);
