import { equalBytes, TextMap, times, utf8, valueLength, valuePart, valueToSend } from '#base';
import {
  atTime,
  type Command,
  CommandType,
  type Condition,
  contentTypeOf,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  type Found,
  ifAbsent,
  isInteger64,
  keepExpiry,
  ok,
  parseInteger,
  type Reply,
  ReplyType,
  RespError,
  type RespReply,
  type SetManyCommand,
  typedValue,
  type Update,
  UpdateType,
} from '#protocol/commands';
import { nameOf } from '#state';
import { checkAccepted } from '../command/collections.ts';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { forEachKey } from '../command/each-key.ts';
import {
  keywordOf,
  parseCount,
  requireInteger,
  syntaxError,
  textOf,
  throwIfRejected,
  wrongArity,
  wrongType,
} from '../syntax/arguments.ts';
import { addDecimals } from '../syntax/decimal.ts';
import { isExpiryWord, noExpiry, parseExpiry } from '../syntax/expiry-arguments.ts';
import { matchesComparison, parseSetOptions } from '../syntax/set-arguments.ts';
import { lcs } from './lcs.ts';

/**
 * Builds the log command that writes a value. Uses the compact `set` for a relative TTL or none, and otherwise
 * `update`.
 */
export function setCommand(
  key: Uint8Array,
  value: Uint8Array,
  expiry: Expiry = noExpiry,
  condition?: Condition,
): Command {
  const { type, ms } = expiry;
  if (type !== ExpiryType.never && type !== ExpiryType.after)
    return updateCommand(key, { type: UpdateType.replace, value, flags: 0, expiry }, condition);
  const ttlMs = type === ExpiryType.after ? ms : 0;
  return { type: CommandType.set, key, value, ttlMs, flags: 0, condition, session: undefined, idempotency: undefined };
}

export function updateCommand(key: Uint8Array, update: Update, condition?: Condition): Command {
  return { type: CommandType.update, key, update, condition, session: undefined, idempotency: undefined };
}

/** The index of SET's first option, after the key and value. */
const firstSetOptionAt = 3;

/** Whether SET has any of `options`. Only names of up to four letters work, as longer arguments are not decoded. */
function hasSetOption(args: Arguments, ...options: readonly string[]): boolean {
  for (let at = firstSetOptionAt; at < args.length; at++)
    if (args[at]!.length <= 4 && options.includes(keywordOf(args[at]))) return true;
  return false;
}

/**
 * The read-then-write form of SET. It is used if SET needs the old value, or replaces a collection with an expiry that
 * one log command cannot express.
 */
function setAfterRead(args: Arguments, entries: Entries): RespReply {
  const { expiry, condition, comparison, wantsOld } = parseSetOptions('set', args, firstSetOptionAt, entries.nowMs);
  const [, key, value] = args;
  const found = entries.find(key!);
  if ((wantsOld || comparison) && found?.collection) throw wrongType();
  const old = wantsOld || comparison ? found?.value : undefined;
  const meetsCondition = !condition || (condition === ifAbsent ? found === undefined : found !== undefined);
  const shouldWrite = meetsCondition && (!comparison || matchesComparison(comparison, old));
  if (shouldWrite) overwriteWithString(entries, key!, value!, expiry);
  if (wantsOld) return old;
  return shouldWrite ? ok : undefined;
}

/** Overwrites a key of any type with a string. */
export function overwriteWithString(entries: Entries, key: Uint8Array, value: Uint8Array, expiry: Expiry): void {
  const found = entries.find(key);
  const newExpiry = expiry === keepExpiry && found ? atTime(found.expiresAtMs) : expiry;
  // Only a plain `set` can replace a collection, and it cannot carry an absolute expiry time.
  const needsTwoWrites = found?.collection !== undefined && newExpiry.type === ExpiryType.at;
  throwIfRejected(entries.apply(setCommand(key, value, needsTwoWrites ? noExpiry : newExpiry)));
  if (needsTwoWrites)
    entries.apply(updateCommand(key, { type: UpdateType.expire, expiry: newExpiry, only: ExpireOnly.always }));
}

/** Returns OK, or a null reply if the write's condition failed. Throws a `RespError` if the write was rejected. */
export function okIfWritten(reply: Reply | undefined): RespReply {
  return !reply || checkAccepted(reply).type === ReplyType.ok ? ok : undefined;
}

/** Writes a value computed from the old value, preserving the media type and TTL. */
function rewrite(
  entries: Entries,
  key: Uint8Array,
  old: Found | undefined,
  bytes: Uint8Array,
  event: 'append' | 'incrbyfloat',
): void {
  const { value, flags } = typedValue(old && (old.contentType ?? contentTypeOf(old.flags)), bytes);
  const update = { type: UpdateType.replace, value, flags, expiry: keepExpiry, event } as const;
  throwIfRejected(entries.apply(updateCommand(key, update)));
}

/** Handles an empty APPEND by rewriting the value. Redis counts it as a change, but the log's append does not. */
function appendNothing([, key]: Arguments, entries: Entries): RespReply {
  const found = entries.find(key!);
  const value = found?.value ?? new Uint8Array();
  rewrite(entries, key!, found, value, 'append');
  return value.length;
}

function defineIncrement(
  name: string,
  syntax: string,
  summary: string,
  amountOf: (args: Arguments) => bigint,
): Definition {
  return {
    syntax: `${name} ${syntax}`,
    flags: 'write denyoom fast',
    summary,
    toCommand: (args) => updateCommand(args[1]!, { type: UpdateType.add, amount: amountOf(args), expiry: keepExpiry }),
    toReply: (reply) => parseInteger(checkAccepted(reply).value!),
  };
}

function defineSetWithTtl(name: string, summary: string, unit: 'EX' | 'PX'): Definition {
  return {
    syntax: `${name} key ${unit === 'EX' ? 'seconds' : 'milliseconds'} value`,
    flags: 'write denyoom',
    summary,
    toCommand: ([, key, time, value], { nowMs }) => setCommand(key!, value!, parseExpiry(name, unit, time!, nowMs)),
    toReply: okIfWritten,
    replaceCollection: ([commandName, key, time, value], entries) =>
      setAfterRead([commandName!, key!, value!, utf8(unit), time!], entries),
  };
}

/** Defines a command that returns the substring from `start` to `end`. Negative positions count from the end. */
function defineGetRange(name: string): Definition {
  return {
    syntax: `${name} key start end`,
    summary: 'Returns a substring of a value.',
    read: ([, key, first, last], { find }) => {
      const from = Number(requireInteger(first));
      const to = Number(requireInteger(last));
      const found = find(key!);
      const length = valueLength(found);
      if (from < 0 && to < 0 && from > to) return new Uint8Array();
      const start = Math.max(0, from < 0 ? length + from : from);
      // As in Redis, an end position before the first byte is clamped to the first byte.
      const end = Math.min(length - 1, Math.max(0, to < 0 ? length + to : to));
      return valuePart(found, start, Math.max(start, end + 1));
    },
  };
}

/** Builds the write for MSET. If a key is repeated, its last value wins. */
export function setManyCommand(args: Arguments, condition?: Condition, ttlMs = 0): Command {
  if (args.length % 2 === 0) throw wrongArity(textOf(args[0]!).toLowerCase());
  let sets = times(args.length >> 1, (at) => {
    return { key: args[2 * at + 1]!, value: args[2 * at + 2]!, ttlMs, flags: 0, condition };
  });
  if (mayHaveDuplicateKeys(sets)) sets = [...new TextMap(sets.map((set) => [nameOf(set.key), set])).values()];
  return { type: CommandType.setMany, sets, session: undefined };
}

/** For this many keys or fewer, pairwise comparison finds duplicates faster than a map. */
const maxPairwiseKeys = 16;

/** Returns false only if all keys are distinct. Compares last bytes first, where similar keys usually differ. */
function mayHaveDuplicateKeys(sets: SetManyCommand['sets']): boolean {
  if (sets.length > maxPairwiseKeys) return true;
  for (let at = 1; at < sets.length; at++) {
    const { key } = sets[at]!;
    for (let before = 0; before < at; before++) {
      const other = sets[before]!.key;
      if (other[other.length - 1] === key[key.length - 1] && equalBytes(other, key)) return true;
    }
  }
  return false;
}

/** As in Redis, MGET returns null for a key of another type. */
function stringOf(found: Found | undefined): RespReply {
  return found?.collection ? undefined : valueToSend(found);
}

export const stringCommands: readonly RespCommand[] = define('string', [
  {
    syntax: 'get key',
    flags: 'readonly fast',
    summary: 'Returns the value of a key.',
    read: ([, key], { find }) => valueToSend(find(key!)),
  },
  {
    syntax:
      'set key value [NX | XX | IFEQ ifeq-value | IFNE ifne-value] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]',
    flags: 'write denyoom',
    summary: 'Sets the value of a key.',
    toCommand: (args, entries) => {
      if (args.length === firstSetOptionAt) return setCommand(args[1]!, args[2]!);
      const { expiry, condition, wantsOld } = parseSetOptions('set', args, firstSetOptionAt, entries.nowMs);
      const [, key, value] = args;
      if (!wantsOld) return setCommand(key!, value!, expiry, condition);
      return updateCommand(key!, { type: UpdateType.replace, value: value!, flags: 0, expiry }, condition);
    },
    toReply: (reply, args) => (hasSetOption(args, 'GET') ? checkAccepted(reply).value : okIfWritten(reply)),
    // These options need a read: the log cannot compare values, or return the old value when a condition fails.
    fallbackFor: (args) =>
      hasSetOption(args, 'IFEQ', 'IFNE') || (hasSetOption(args, 'GET') && hasSetOption(args, 'NX'))
        ? setAfterRead
        : undefined,
    replaceCollection: setAfterRead,
  },
  {
    syntax: 'setnx key value',
    flags: 'write denyoom fast',
    summary: 'Sets a key if it does not exist.',
    toCommand: ([, key, value]) => setCommand(key!, value!, noExpiry, ifAbsent),
    toReply: (reply) => Number(okIfWritten(reply) === ok),
  },
  defineSetWithTtl('setex', 'Sets the value of a key and its TTL in seconds.', 'EX'),
  defineSetWithTtl('psetex', 'Sets the value of a key and its TTL in milliseconds.', 'PX'),
  {
    syntax: 'getset key value',
    flags: 'write denyoom fast',
    summary: 'Sets a key and returns its old value.',
    toCommand: ([, key, value]) =>
      updateCommand(key!, { type: UpdateType.replace, value: value!, flags: 0, expiry: noExpiry }),
    toReply: (reply) => checkAccepted(reply).value,
  },
  {
    syntax: 'getdel key',
    flags: 'write fast',
    summary: 'Returns the value of a key and deletes it.',
    change: ([, key], entries) => {
      const value = valueToSend(entries.find(key!));
      if (value) entries.apply({ type: CommandType.delete, key: key! });
      return value;
    },
  },
  {
    syntax: 'getex key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]',
    flags: 'write fast',
    summary: 'Returns the value of a key and changes its expiry.',
    change: (args, entries) => {
      const option = keywordOf(args[2]);
      const isPersist = option === 'PERSIST';
      // An option may be repeated, and the last one wins.
      for (let at = 2; at < args.length; at += isPersist ? 1 : 2) {
        const isValid = isPersist || (isExpiryWord(option) && at + 1 < args.length);
        if (keywordOf(args[at]) !== option || !isValid) throw syntaxError();
      }
      const value = valueToSend(entries.find(args[1]!));
      // As in Redis, the time is only checked if the key exists.
      if (!value || args.length === 2) return value;
      const expiry = isPersist ? noExpiry : parseExpiry('getex', option, args.at(-1)!, entries.nowMs);
      const only = isPersist ? ExpireOnly.ifSome : ExpireOnly.always;
      entries.apply(updateCommand(args[1]!, { type: UpdateType.expire, expiry, only }));
      return value;
    },
  },
  {
    syntax: 'mget key ...',
    flags: 'readonly fast',
    summary: 'Returns the values of several keys.',
    read: ([, ...keys], { find }) => keys.map((key) => stringOf(find(key))),
    *runInSteps(args, { find }) {
      const values: RespReply[] = [];
      yield* forEachKey(args, (key) => values.push(stringOf(find(key))));
      return values;
    },
  },
  {
    syntax: 'mset (key value) ...',
    flags: 'write denyoom',
    summary: 'Sets several keys atomically.',
    toCommand: (args) => setManyCommand(args),
    toReply: okIfWritten,
  },
  {
    syntax: 'msetnx (key value) ...',
    flags: 'write denyoom',
    summary: 'Sets several keys if none of them exists.',
    toCommand: (args) => setManyCommand(args, ifAbsent),
    toReply: (reply) => Number(okIfWritten(reply) === ok),
  },
  {
    syntax: 'append key value',
    flags: 'write denyoom fast',
    summary: 'Appends to the value of a key.',
    toCommand: ([, key, bytes], { maxValueBytes }) =>
      updateCommand(key!, { type: UpdateType.append, bytes: bytes!, maxBytes: maxValueBytes }),
    fallbackFor: ([, , bytes]) => (bytes!.length === 0 ? appendNothing : undefined),
  },
  {
    syntax: 'strlen key',
    flags: 'readonly fast',
    summary: 'Returns the length of a value.',
    read: ([, key], { find }) => valueLength(find(key!)),
  },
  defineGetRange('getrange'),
  defineGetRange('substr'),
  {
    syntax: 'setrange key offset value',
    flags: 'write denyoom',
    summary: 'Overwrites part of a value.',
    toCommand: ([, key, at, bytes], { maxValueBytes }) => {
      const offset = parseCount(at);
      if (offset < 0) throw new RespError('ERR offset is out of range');
      return updateCommand(key!, { type: UpdateType.setRange, offset, bytes: bytes!, maxBytes: maxValueBytes });
    },
  },
  defineIncrement('incr', 'key', 'Increments an integer value by one.', () => 1n),
  defineIncrement('decr', 'key', 'Decrements an integer value by one.', () => -1n),
  defineIncrement('incrby', 'key increment', 'Increments an integer value by the given amount.', (args) =>
    requireInteger(args[2]),
  ),
  defineIncrement('decrby', 'key decrement', 'Decrements an integer value by the given amount.', (args) => {
    const amount = -requireInteger(args[2]);
    if (!isInteger64(amount)) throw new RespError('ERR decrement would overflow');
    return amount;
  }),
  {
    syntax: 'incrbyfloat key increment',
    flags: 'write denyoom fast',
    summary: 'Increments a value by a floating-point amount.',
    change: ([, key, amount], entries) => {
      const found = entries.find(key!);
      const sum = utf8(addDecimals(textOf(found?.value ?? utf8('0')), textOf(amount!)));
      rewrite(entries, key!, found, sum, 'incrbyfloat');
      return sum;
    },
  },
  {
    syntax: 'lcs key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]',
    summary: 'Finds the longest common subsequence.',
    isLong: true,
    read: lcs,
  },
]);
