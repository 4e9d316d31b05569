import { CollectionType, type Item, item, times, utf8 } from '#base';
import {
  type ItemFormat,
  ok,
  PutRule,
  parseInteger,
  ReplyType,
  RespError,
  type RespReply,
  type RespShape,
  restoring,
} from '#protocol/commands';
import {
  checkAccepted,
  collectionFinder,
  collectionUpdate,
  putOperation,
  unwrapCount,
} from '../command/collections.ts';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { memberAndValue, memberOnly, valueOnly } from '../command/item-replies.ts';
import { createListing, defineListing } from '../execution/listing.ts';
import { memberLookup } from '../execution/look-ups.ts';
import { requireInteger, textOf, throwIfRejected, wrongArity } from '../syntax/arguments.ts';
import { addDecimals, checkDecimal } from '../syntax/decimal.ts';
import { defineCommonCommands } from './common-commands.ts';

const { hash } = CollectionType;

const findHash = collectionFinder(hash);

/** Converts the field and value arguments to items. */
function parsePairs(args: Arguments): Item[] {
  if (args.length % 2 !== 0) throw wrongArity(textOf(args[0]!).toLowerCase());
  return times(args.length / 2 - 1, (at) => item(args[2 * at + 2]!, args[2 * at + 3]!));
}

function defineSetFields(name: string, summary: string, toReply: (count: number) => RespReply): Definition {
  return {
    syntax: `${name} key (field value) ...`,
    flags: 'write denyoom fast',
    summary,
    toCommand: (args) => collectionUpdate(args[1]!, hash, 'hset', putOperation(parsePairs(args))),
    toReply: (reply) => toReply(unwrapCount(reply)),
  };
}

/** Defines a command that returns all fields, all values, or both. */
function defineListAll(name: string, summary: string, shape: RespShape, format: ItemFormat): Definition {
  return defineListing({ syntax: `${name} key`, summary }, ([, key], entries) =>
    createListing(findHash(entries, key), shape, format),
  );
}

function incrementByFloat([, key, field, amount]: Arguments, entries: Entries): RespReply {
  const isFiniteAmount = checkDecimal(amount!, 'ERR value is not a valid float');
  if (!isFiniteAmount) throw new RespError('ERR value is NaN or Infinity');
  const found = findHash(entries, key);
  const oldValue = found?.find(field!)?.value ?? utf8('0');
  checkDecimal(oldValue, 'ERR hash value is not a float');
  const sum = utf8(addDecimals(textOf(oldValue), textOf(amount!)));
  // Write the field together with its current expiry time, so that it keeps its TTL. `restoring` reads that time from
  // the item's score.
  const operation = restoring(hash, [item(field!, sum, found?.expiryOf(field!))]);
  throwIfRejected(entries.apply(collectionUpdate(key!, hash, 'hincrbyfloat', operation)));
  return sum;
}

export const hashCommands: readonly RespCommand[] = define('hash', [
  ...defineCommonCommands({
    type: hash,
    itemNoun: 'field',
    names: { size: 'hlen', remove: 'hdel', scan: 'hscan', random: 'hrandfield' },
    scanPair: memberAndValue,
    pairOption: { keyword: 'WITHVALUES', toPair: memberAndValue },
  }),
  defineSetFields('hset', 'Sets fields, and returns how many are new.', (added) => added),
  defineSetFields('hmset', 'Sets several fields.', () => ok),
  {
    syntax: 'hsetnx key field value',
    flags: 'write denyoom fast',
    summary: 'Sets a field if it does not exist.',
    toCommand: ([, key, field, value]) =>
      collectionUpdate(key!, hash, 'hset', putOperation([item(field!, value!)], PutRule.absent)),
  },
  {
    syntax: 'hget key field',
    flags: 'readonly fast',
    summary: 'Returns the value of a field.',
    read: ([, key, field], entries) => findHash(entries, key)?.find(field!)?.value,
  },
  {
    syntax: 'hmget key field ...',
    flags: 'readonly fast',
    summary: 'Returns the values of several fields.',
    ...memberLookup(hash, (found, field) => found?.find(field)?.value),
  },
  defineListAll('hgetall', 'Returns all fields with their values.', 'map', memberAndValue),
  defineListAll('hkeys', 'Returns the names of all fields.', 'array', memberOnly),
  defineListAll('hvals', 'Returns the values of all fields.', 'array', valueOnly),
  {
    syntax: 'hexists key field',
    flags: 'readonly fast',
    summary: 'Returns whether a field exists.',
    read: ([, key, field], entries) => Number(findHash(entries, key)?.has(field!) ?? false),
  },
  {
    syntax: 'hstrlen key field',
    flags: 'readonly fast',
    summary: 'Returns the length of the value of a field.',
    read: ([, key, field], entries) => findHash(entries, key)?.find(field!)?.value.length ?? 0,
  },
  {
    syntax: 'hincrby key field increment',
    flags: 'write denyoom fast',
    summary: 'Adds an integer to the value of a field.',
    toCommand: ([, key, field, amount]) =>
      collectionUpdate(
        key!,
        hash,
        'hincrby',
        putOperation([item(field!, utf8(String(requireInteger(amount))))], PutRule.add),
      ),
    toReply: (reply) => {
      // A count of 1 signals an overflow, which `checkAccepted` reports.
      if (reply?.type === ReplyType.notInteger && reply.count !== 1)
        throw new RespError('ERR hash value is not an integer');
      return parseInteger(checkAccepted(reply).value!);
    },
  },
  {
    syntax: 'hincrbyfloat key field increment',
    flags: 'write denyoom fast',
    summary: 'Adds a floating-point number to the value of a field.',
    change: incrementByFloat,
  },
]);
