import { CollectionType, type Item, item, noBytes } from '#base';
import {
  type ItemsEvent,
  ItemsOperationType,
  keyWithoutDatabase,
  nullArray,
  parseAnyDouble,
  RespDouble,
  RespError,
  type RespReply,
  type UpdateCommand,
} from '#protocol/commands';
import {
  allRanks,
  collectionUpdate,
  cutOperation,
  findCollection,
  putOperation,
  unwrapItems,
} from '../command/collections.ts';
import type { Arguments, Entries, RespCommand, WaitPlan } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { textOf } from '../syntax/arguments.ts';
import { checkDecimal } from '../syntax/decimal.ts';
import { parsePopArguments } from '../syntax/pop-arguments.ts';
import { moveCommand, movedElement, parseSide } from './lists.ts';

const { list, sortedSet } = CollectionType;
/** The positions of a list's two ends. */
const leftEnd = 0;
const rightEnd = -1;
/** The null bulk string, as opposed to `nullArray`. */
const nullReply = undefined;
/** Longer timeouts are errors, as in Redis. */
const maxTimeoutMs = Number(2n ** 63n - 1n);
/** The longest delay that a timer supports: about 24 days. */
const maxTimerMs = 2 ** 31 - 1;

/**
 * Parses a timeout in seconds and returns milliseconds. Returns 0, which means no timeout, if it is too long for a
 * timer. Throws a `RespError`.
 */
function parseTimeout(argument: Uint8Array | undefined): number {
  checkDecimal(argument!, 'ERR timeout is not a float or out of range');
  const ms = Math.ceil(parseAnyDouble(textOf(argument!))! * 1_000);
  if (ms < 0) throw new RespError('ERR timeout is negative');
  if (ms > maxTimeoutMs) throw new RespError('ERR timeout is out of range');
  return ms > maxTimerMs ? 0 : ms;
}

/** How a command takes items from one of its keys. */
type PopPlanner = (keys: readonly Uint8Array[]) => Omit<WaitPlan, 'timeoutMs'>;

/**
 * Plans a pop from one end of a list or sorted set. `toReply` receives at least one item. It must return the key
 * followed by the elements, or by each member and its score, because the pop is undone from that reply if the client
 * has disconnected.
 */
function createPopPlanner(
  type: typeof list | typeof sortedSet,
  { maxCount, isReverse }: { readonly maxCount: number; readonly isReverse: boolean },
  toReply: (key: Uint8Array, items: readonly Item[]) => RespReply,
): PopPlanner {
  const events: readonly [ItemsEvent, ItemsEvent] = type === list ? ['lpop', 'rpop'] : ['zpopmin', 'zpopmax'];
  const serve: WaitPlan['serve'] = (entries, key) => {
    const operation = cutOperation(allRanks, { maxCount, isReverse, isReturned: true });
    const items = unwrapItems(entries.apply(collectionUpdate(key, type, events[isReverse ? 1 : 0], operation)), type);
    return items.length === 0 ? undefined : toReply(keyWithoutDatabase(key), items);
  };
  return (keys) => ({
    type,
    keys,
    serve,
    toRestoringWrite: (reply) => {
      const [poppedKey, ...parts] = (reply as readonly unknown[]).flat(2) as [
        Uint8Array,
        ...(Uint8Array | RespDouble)[],
      ];
      const key = keys.find((candidate) => Buffer.compare(keyWithoutDatabase(candidate), poppedKey) === 0)!;
      return buildRestoringWrite(key, type, parts, isReverse);
    },
  });
}

/** Builds the write that puts popped items back. `parts` holds elements, or alternating members and scores. */
function buildRestoringWrite(
  key: Uint8Array,
  type: typeof list | typeof sortedSet,
  parts: readonly (Uint8Array | RespDouble)[],
  isReverse: boolean,
): UpdateCommand {
  const elements = parts.filter((part) => part instanceof Uint8Array);
  const toItem = (member: Uint8Array, at: number): Item =>
    item(member, noBytes, (parts[2 * at + 1] as RespDouble).value);
  if (type === sortedSet) return collectionUpdate(key, type, 'zadd', putOperation(elements.map(toItem)));
  const operation = {
    type: ItemsOperationType.insert,
    at: isReverse ? rightEnd : leftEnd,
    // Restore the original order: the element that was popped first becomes the outermost again.
    elements: isReverse ? elements.reverse() : elements,
  } as const;
  return collectionUpdate(key, type, isReverse ? 'rpush' : 'lpush', operation);
}

/** Defines a command that blocks until a key has items. In a transaction, it returns `emptyReply` instead. */
function defineBlocking(
  spec: Pick<Definition, 'syntax' | 'flags' | 'summary' | 'group'>,
  emptyReply: RespReply,
  toPlan: (args: Arguments) => WaitPlan,
): Definition {
  return {
    ...spec,
    toPlan,
    change: (args, entries) => popWithoutBlocking(toPlan(args), entries, emptyReply),
  };
}

/** Pops from the first key that has items. */
function popWithoutBlocking(
  { type, keys, serve }: Omit<WaitPlan, 'timeoutMs'>,
  entries: Entries,
  emptyReply: RespReply,
): RespReply {
  const key = keys.find((candidate) => findCollection(entries, candidate, type));
  return key ? serve(entries, key) : emptyReply;
}

/** BLPOP, BRPOP, BZPOPMIN and BZPOPMAX: `key ... timeout`. */
function definePop(
  name: string,
  summary: string,
  type: typeof list | typeof sortedSet,
  { isReverse }: { isReverse: boolean },
): Definition {
  const isList = type === list;
  const planner = createPopPlanner(type, { maxCount: 1, isReverse }, (key, [popped]) =>
    isList ? [key, popped!.value] : [key, popped!.member, new RespDouble(popped!.score)],
  );
  const flags = `write noscript blocking${isList ? '' : ' fast'}`;
  const group = isList ? 'list' : 'sorted-set';
  return defineBlocking({ syntax: `${name} key ... timeout`, flags, summary, group }, nullArray, (args) => ({
    ...planner(args.slice(1, -1)),
    timeoutMs: parseTimeout(args.at(-1)),
  }));
}

/**
 * Defines LMPOP or ZMPOP (`numkeys key ... side [COUNT count]`). Their blocking variants, BLMPOP and BZMPOP, take a
 * timeout before these arguments. `sides` maps each keyword to whether it pops from the far end.
 */
function defineMultiPop(
  name: string,
  summary: string,
  type: typeof list | typeof sortedSet,
  sides: Readonly<Record<string, boolean>>,
): readonly Definition[] {
  const isList = type === list;
  const group = isList ? 'list' : 'sorted-set';
  const syntax = `numkeys key ... (${Object.keys(sides).join(' | ')}) [COUNT count]`;
  const parsePlan = (args: Arguments, numKeysAt: number, timeoutMs = 0): WaitPlan => {
    const request = parsePopArguments(args, numKeysAt, sides);
    const planner = createPopPlanner(type, request, (key, items) => [
      key,
      items.map((popped) => (isList ? popped.value : [popped.member, new RespDouble(popped.score)])),
    ]);
    return { ...planner(request.keys), timeoutMs };
  };
  const spec = {
    syntax: `b${name} timeout ${syntax}`,
    flags: 'write blocking movablekeys',
    summary: `Like ${name.toUpperCase()}, but blocks until an item is available.`,
    group,
  } as const;
  return [
    {
      syntax: `${name} ${syntax}`,
      flags: 'write movablekeys',
      summary,
      group,
      change: (args, entries) => popWithoutBlocking(parsePlan(args, 1), entries, nullArray),
    },
    defineBlocking(spec, nullArray, (args) => parsePlan(args, 2, parseTimeout(args[1]))),
  ];
}

/** Builds the wait plan for BLMOVE or BRPOPLPUSH. `sides` gives the source and destination ends. */
function planMove(
  [, from, to]: Arguments,
  sides: Parameters<typeof moveCommand>[2],
  timeout: Uint8Array | undefined,
): WaitPlan {
  return {
    type: list,
    keys: [from!],
    timeoutMs: parseTimeout(timeout),
    serve: (entries, key) => movedElement(entries.apply(moveCommand(key, to!, sides))),
  };
}

export const blockingCommands: readonly RespCommand[] = define('list', [
  definePop('blpop', 'Removes the first element, or blocks until one is available.', list, { isReverse: false }),
  definePop('brpop', 'Removes the last element, or blocks until one is available.', list, { isReverse: true }),
  definePop('bzpopmin', 'Removes the member with the lowest score, or blocks until one is available.', sortedSet, {
    isReverse: false,
  }),
  definePop('bzpopmax', 'Removes the member with the highest score, or blocks until one is available.', sortedSet, {
    isReverse: true,
  }),
  ...defineMultiPop('lmpop', 'Removes elements from the first list that is not empty.', list, {
    LEFT: false,
    RIGHT: true,
  }),
  ...defineMultiPop('zmpop', 'Removes members from the first sorted set that is not empty.', sortedSet, {
    MIN: false,
    MAX: true,
  }),
  defineBlocking(
    {
      syntax: 'blmove source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout',
      flags: 'write denyoom noscript blocking',
      summary: 'Like LMOVE, but blocks until an element is available.',
    },
    nullReply,
    (args) => planMove(args, [parseSide(args[3]), parseSide(args[4])], args[5]),
  ),
  defineBlocking(
    {
      syntax: 'brpoplpush source destination timeout',
      flags: 'write denyoom noscript blocking',
      summary: 'Like RPOPLPUSH, but blocks until an element is available.',
    },
    nullReply,
    (args) => planMove(args, [rightEnd, leftEnd], args[3]),
  ),
]);
