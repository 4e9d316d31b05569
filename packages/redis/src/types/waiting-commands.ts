import { CollectionType, type Item } from '@dcache/base';
import {
  type ItemsEvent,
  ItemsOperationType,
  keyWithoutDatabase,
  nullArray,
  parseAnyDouble,
  type Reply,
  RespDouble,
  RespError,
  type RespReply,
  readItems,
  type UpdateCommand,
} from '@dcache/protocol/commands';
import { changeOf, collectionOf, cut, put } from '../command/collections.js';
import type { Arguments, Entries, RespCommand, WaitPlan } from '../command/command.js';
import { type Definition, define } from '../command/define.js';
import { checkRefused, textOf } from '../syntax/arguments.js';
import { checkDecimal } from '../syntax/decimal.js';
import { popArguments } from '../syntax/pop-arguments.js';
import { allRanks, movedElement, moving, sideOf } from './lists.js';

const { list, sortedSet } = CollectionType;
/** Longer timeouts are errors, as in Redis. */
const maxTimeoutMs = Number(2n ** 63n - 1n);
/** A timer cannot wait longer. About 24 days, in milliseconds. */
const maxTimerMs = 2 ** 31 - 1;

/** A timeout in seconds, in milliseconds. Throws a `RespError`. */
function timeoutOf(argument: Uint8Array | undefined): number {
  checkDecimal(argument!, 'ERR timeout is not a float or out of range');
  const ms = Math.ceil(parseAnyDouble(textOf(argument!))! * 1_000);
  if (ms < 0) throw new RespError('ERR timeout is negative');
  if (ms > maxTimeoutMs) throw new RespError('ERR timeout is out of range');
  return ms > maxTimerMs ? 0 : ms;
}

type Taking = Pick<WaitPlan, 'type' | 'most' | 'take' | 'toReply' | 'giveBack'>;

/** Takes items from one end of a list or sorted set. `toReply` receives at least one item. */
function taking(
  type: typeof list | typeof sortedSet,
  { most, isReverse }: { readonly most: number; readonly isReverse: boolean },
  toReply: (key: Uint8Array, items: readonly Item[]) => RespReply,
): Taking {
  const events: readonly [ItemsEvent, ItemsEvent] = type === list ? ['lpop', 'rpop'] : ['zpopmin', 'zpopmax'];
  const itemsIn = (reply: Reply): readonly Item[] => readItems(reply.value ?? new Uint8Array(), type);
  return {
    type,
    most,
    take: (key) => changeOf(key, type, events[isReverse ? 1 : 0], cut(allRanks, { most, isReverse, isReturned: true })),
    toReply: (key, reply) => {
      checkRefused(reply);
      const items = itemsIn(reply);
      return items.length === 0 ? undefined : toReply(keyWithoutDatabase(key), items);
    },
    giveBack: (key, reply) => returned(key, type, itemsIn(reply), isReverse),
  };
}

function returned(
  key: Uint8Array,
  type: typeof list | typeof sortedSet,
  items: readonly Item[],
  isReverse: boolean,
): UpdateCommand {
  if (type === sortedSet) return changeOf(key, type, 'zadd', put(items));
  const elements = items.map(({ value }) => value);
  const operation = {
    type: ItemsOperationType.insert,
    at: isReverse ? -1 : 0,
    elements: isReverse ? elements.reverse() : elements,
  } as const;
  // The element that was removed first returns to the end of the list, and the others follow behind it.
  return changeOf(key, type, isReverse ? 'rpush' : 'lpush', operation);
}

/** A command that waits until one of its keys has items. In a transaction, it returns `nothing` instead. */
function waiting(
  about: Pick<Definition, 'syntax' | 'flags' | 'summary' | 'group'>,
  nothing: RespReply,
  toPlan: (args: Arguments) => WaitPlan,
): Definition {
  return {
    ...about,
    toPlan,
    change: (args, entries) => takeNow(toPlan(args), entries, nothing),
  };
}

/** Takes from the first key that has items. */
function takeNow({ type, keys, take, toReply }: WaitPlan, entries: Entries, nothing: RespReply): RespReply {
  const key = keys.find((one) => collectionOf(entries, one, type));
  return key ? toReply(key, entries.apply(take(key))) : nothing;
}

/** BLPOP, BRPOP, BZPOPMIN and BZPOPMAX: `key ... timeout`. */
function popping(name: string, summary: string, type: typeof list | typeof sortedSet, isReverse: boolean): Definition {
  const isList = type === list;
  const take = taking(type, { most: 1, isReverse }, (key, [one]) =>
    isList ? [key, one!.value] : [key, one!.member, new RespDouble(one!.score)],
  );
  const flags = `write noscript blocking${isList ? '' : ' fast'}`;
  const group = isList ? 'list' : 'sorted-set';
  return waiting({ syntax: `${name} key ... timeout`, flags, summary, group }, nullArray, (args) => ({
    ...take,
    keys: args.slice(1, -1),
    timeoutMs: timeoutOf(args.at(-1)),
  }));
}

/** LMPOP and ZMPOP, `numkeys key ... side [COUNT count]`, and BLMPOP and BZMPOP, which have a timeout before that and wait. */
function poppingMany(
  name: string,
  summary: string,
  type: typeof list | typeof sortedSet,
  sides: Readonly<Record<string, boolean>>,
): readonly Definition[] {
  const isList = type === list;
  const group = isList ? 'list' : 'sorted-set';
  const syntax = `numkeys key ... (${Object.keys(sides).join(' | ')}) [COUNT count]`;
  const planOf = (args: Arguments, at: number, timeoutMs: number): WaitPlan => {
    const asked = popArguments(args, at, sides);
    const take = taking(type, asked, (key, items) => [
      key,
      items.map((one) => (isList ? one.value : [one.member, new RespDouble(one.score)])),
    ]);
    return { ...take, keys: asked.keys, timeoutMs };
  };
  const about = {
    syntax: `b${name} timeout ${syntax}`,
    flags: 'write blocking movablekeys',
    summary: `Does the same as ${name.toUpperCase()}, and waits if there is nothing.`,
    group,
  } as const;
  return [
    {
      ...{ syntax: `${name} ${syntax}`, flags: 'write movablekeys', summary, group },
      change: (args, entries) => takeNow(planOf(args, 1, 0), entries, nullArray),
    },
    waiting(about, nullArray, (args) => planOf(args, 2, timeoutOf(args[1]))),
  ];
}

/** BLMOVE and BRPOPLPUSH. */
function movingPlan(
  [, from, to]: Arguments,
  sides: Parameters<typeof moving>[2],
  timeout: Uint8Array | undefined,
): WaitPlan {
  return {
    type: list,
    most: 1,
    keys: [from!],
    timeoutMs: timeoutOf(timeout),
    take: (key) => moving(key, to!, sides),
    toReply: (_, reply) => movedElement(reply),
  };
}

export const waitingCommands: readonly RespCommand[] = define('list', [
  popping('blpop', 'Removes the first element, and waits if there is none.', list, false),
  popping('brpop', 'Removes the last element, and waits if there is none.', list, true),
  popping('bzpopmin', 'Removes the member with the lowest score, and waits if there is none.', sortedSet, false),
  popping('bzpopmax', 'Removes the member with the highest score, and waits if there is none.', sortedSet, true),
  ...poppingMany('lmpop', 'Removes elements from the first list that is not empty.', list, {
    LEFT: false,
    RIGHT: true,
  }),
  ...poppingMany('zmpop', 'Removes members from the first sorted set that is not empty.', sortedSet, {
    MIN: false,
    MAX: true,
  }),
  waiting(
    {
      syntax: 'blmove source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout',
      flags: 'write denyoom noscript blocking',
      summary: 'Does the same as LMOVE, and waits if there is nothing.',
    },
    undefined,
    (args) => movingPlan(args, [sideOf(args[3]), sideOf(args[4])], args[5]),
  ),
  waiting(
    {
      syntax: 'brpoplpush source destination timeout',
      flags: 'write denyoom noscript blocking',
      summary: 'Does the same as RPOPLPUSH, and waits if there is nothing.',
    },
    undefined,
    (args) => movingPlan(args, [-1, 0], args[3]),
  ),
]);
