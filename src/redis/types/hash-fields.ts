/** The commands for hash field expiry. */

import { CollectionType, equalBytes, item, TextSet, times } from '#base';
import {
  atTime,
  type Command,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  FieldOutcome,
  ItemsOperationType,
  type Reply,
  type RespReply,
} from '#protocol/commands';
import { nameOf } from '#state';
import { checkAccepted, collectionFinder, collectionUpdate, unwrapItems } from '../command/collections.ts';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { memberLookup } from '../execution/look-ups.ts';
import { ifValid } from '../syntax/arguments.ts';
import { noExpiry } from '../syntax/expiry-arguments.ts';
import {
  type FieldOptions,
  parseExpireOptions,
  parseFieldExpiry,
  parseFieldOptions,
  parseFields,
} from '../syntax/field-arguments.ts';

const { hash } = CollectionType;
const findHash = collectionFinder(hash);

const fieldListSyntax = 'FIELDS (numfields field ...)';
const timeOptions = 'EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds';

/** Redis's reply codes for a missing field and for a field without a TTL. */
const missingFieldCode = -2;
const noExpiryCode = -1;
/** Redis's reply code for a field whose NX, XX, GT or LT condition is not met. */
const conditionFailedCode = 0;

function expireCommand(
  key: Uint8Array,
  members: Arguments,
  expiry: Expiry,
  only: ExpireOnly,
  { returnsValues = false } = {},
): Command {
  return collectionUpdate(key, hash, 'hexpire', {
    type: ItemsOperationType.expire,
    members,
    expiry,
    only,
    isReturned: returnsValues,
  });
}

/** Converts per-field outcomes to Redis's codes. `unchangedCode` is the code for a field whose condition failed. */
function outcomesOf(reply: Reply | undefined, unchangedCode: number): RespReply {
  return Array.from(checkAccepted(reply).value!, (outcome) => {
    if (outcome === FieldOutcome.missing) return missingFieldCode;
    return outcome === FieldOutcome.unchanged ? unchangedCode : outcome;
  });
}

/** Defines HEXPIRE or a variant. `unit` is the option that describes its time: `EX`, `PX`, `EXAT` or `PXAT`. */
function defineExpire(name: string, unit: string, timeSyntax: string, summary: string): Definition {
  return {
    syntax: `${name} key ${timeSyntax} [NX | XX | GT | LT] ${fieldListSyntax}`,
    flags: 'write fast',
    summary,
    toCommand: (args, { nowMs }) => {
      const expiry = parseFieldExpiry(name, unit, args[2], nowMs);
      const { fields, only } = parseExpireOptions(args);
      return expireCommand(args[1]!, fields, expiry, only);
    },
    toReply: (reply) => outcomesOf(reply, conditionFailedCode),
  };
}

/** Defines a command that returns field TTLs or expiry times. As in Redis, seconds are rounded up. */
function defineTtl(name: string, unitMs: number, form: 'relative' | 'absolute', summary: string): Definition {
  const isAbsolute = form === 'absolute';
  return {
    syntax: `${name} key ${fieldListSyntax}`,
    flags: 'readonly fast',
    summary,
    ...memberLookup(
      hash,
      (found, field, { nowMs }) => {
        const atMs = found?.expiryOf(field) ?? 0;
        if (atMs === 0) return found?.has(field) ? noExpiryCode : missingFieldCode;
        return Math.ceil(Math.max(0, atMs - (isAbsolute ? 0 : Math.floor(nowMs))) / unitMs);
      },
      parseFields,
    ),
  };
}

/** Maps the returned items to the requested fields. A repeated field gets its value only the first time. */
function valuesOf(reply: Reply | undefined, fields: Arguments): RespReply {
  const found = unwrapItems(reply, hash);
  let next = 0;
  // The items are in the same order as the fields.
  return fields.map((field) =>
    found[next] && equalBytes(found[next]!.member, field) ? found[next++]!.value : undefined,
  );
}

/**
 * Runs HGETEX as a read followed by a write, so that every copy of a value counts toward the request's memory limit.
 */
function readThenExpire(args: Arguments, entries: Entries): RespReply {
  const key = args[1]!;
  const found = findHash(entries, key);
  const { fields, expiry } = parseFieldOptions('hgetex', args, entries.nowMs);
  const values = fields.map((field) => found?.find(field)?.value);
  if (!expiry) return values;
  const reply = checkAccepted(entries.apply(expireCommand(key, fields, expiry, conditionFor(expiry))));
  // If a field is listed twice, its first occurrence may already have deleted it.
  return values.map((value, at) => (reply.value![at] === FieldOutcome.missing ? undefined : value));
}

/** PERSIST applies only to fields that have a TTL. */
const conditionFor = ({ type }: Expiry): ExpireOnly =>
  type === ExpiryType.never ? ExpireOnly.ifSome : ExpireOnly.always;

/** Parses HGETEX's options without regard to the current time. Returns undefined if they are invalid. */
function tryParseHgetex(args: Arguments): FieldOptions | undefined {
  return ifValid(() => parseFieldOptions('hgetex', args, 0));
}

export const hashFieldCommands: readonly RespCommand[] = define('hash', [
  defineExpire('hexpire', 'EX', 'seconds', 'Sets the TTL of fields in seconds.'),
  defineExpire('hpexpire', 'PX', 'milliseconds', 'Sets the TTL of fields in milliseconds.'),
  defineExpire('hexpireat', 'EXAT', 'unix-time-seconds', 'Sets the expiry time of fields in seconds.'),
  defineExpire('hpexpireat', 'PXAT', 'unix-time-milliseconds', 'Sets the expiry time of fields in milliseconds.'),
  defineTtl('httl', 1_000, 'relative', 'Returns the TTL of fields in seconds.'),
  defineTtl('hpttl', 1, 'relative', 'Returns the TTL of fields in milliseconds.'),
  defineTtl('hexpiretime', 1_000, 'absolute', 'Returns the expiry time of fields in seconds.'),
  defineTtl('hpexpiretime', 1, 'absolute', 'Returns the expiry time of fields in milliseconds.'),
  {
    syntax: `hpersist key ${fieldListSyntax}`,
    flags: 'write fast',
    summary: 'Removes the TTL of fields.',
    toCommand: (args) => expireCommand(args[1]!, parseFields(args), noExpiry, ExpireOnly.ifSome),
    toReply: (reply) => outcomesOf(reply, noExpiryCode),
  },
  {
    syntax: `hgetdel key ${fieldListSyntax}`,
    flags: 'write fast',
    summary: 'Returns the values of fields and deletes them.',
    // An expiry time in the past deletes the fields.
    toCommand: (args) =>
      expireCommand(args[1]!, parseFields(args), atTime(1), ExpireOnly.always, { returnsValues: true }),
    toReply: (reply, args) => valuesOf(reply, parseFields(args)),
  },
  {
    syntax: `hgetex key [${timeOptions} | PERSIST] ${fieldListSyntax}`,
    flags: 'write fast',
    summary: 'Returns the values of fields and changes their expiry.',
    toCommand: (args, { nowMs }) => {
      const { fields, expiry } = parseFieldOptions('hgetex', args, nowMs);
      return expireCommand(args[1]!, fields, expiry!, conditionFor(expiry!), { returnsValues: true });
    },
    toReply: (reply, args) => valuesOf(reply, tryParseHgetex(args)!.fields),
    divide: (args) => {
      const fields = tryParseHgetex(args)?.fields;
      if (!fields) return undefined;
      // `fields` holds the same objects as `args`, so the first field can be found by identity.
      const from = args.indexOf(fields[0]!, 3);
      return { from, to: from + fields.length, isCounted: true };
    },
    fallbackFor: (args) => {
      const options = tryParseHgetex(args);
      // Without a valid expiry option, there is no write to log.
      if (!options?.expiry) return readThenExpire;
      // A logged write returns each value only once, so that its reply never exceeds the hash's size.
      const hasRepeatedFields = new TextSet(options.fields.map(nameOf)).size !== options.fields.length;
      return hasRepeatedFields ? readThenExpire : undefined;
    },
  },
  {
    syntax: `hsetex key [FNX | FXX] [${timeOptions} | KEEPTTL] FIELDS (numfields (field value) ...)`,
    flags: 'write denyoom fast',
    summary: 'Sets fields with their expiry.',
    toCommand: (args, { nowMs }) => {
      const { fields, expiry = noExpiry, rules } = parseFieldOptions('hsetex', args, nowMs);
      const items = times(fields.length / 2, (at) => item(fields[2 * at]!, fields[2 * at + 1]!));
      return collectionUpdate(args[1]!, hash, 'hset', { type: ItemsOperationType.putTimed, items, rules, expiry });
    },
  },
]);
