/** Redis 8 and Valkey commands that conditionally set or delete strings. */

import { CommandType, ExpiryType, ifAbsent, ok, parseInteger, RespError, type RespReply } from '#protocol/commands';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { ifValid, keywordOf, wrongArity, wrongType } from '../syntax/arguments.ts';
import { matchesComparison, parseSetOptions, type SetOptions } from '../syntax/set-arguments.ts';
import { okIfWritten, overwriteWithString, setManyCommand } from './strings.ts';

function deleteIf(entries: Entries, key: Uint8Array, shouldDelete: boolean): RespReply {
  if (shouldDelete) entries.apply({ type: CommandType.delete, key });
  return Number(shouldDelete);
}

/** Implements DELEX. The condition is validated only if the key exists. */
function compareAndDelete(args: Arguments, entries: Entries): RespReply {
  const [, key, option, value] = args;
  if (args.length !== 2 && args.length !== 4) throw wrongArity('delex');
  const found = entries.find(key!);
  if (!found || !value) return deleteIf(entries, key!, found !== undefined);
  if (found.collection) throw new RespError('ERR Key should be of string type if conditions are specified');
  if (keywordOf(option) !== 'IFEQ' && keywordOf(option) !== 'IFNE')
    throw new RespError('ERR Invalid condition. Use IFEQ or IFNE');
  return deleteIf(entries, key!, matchesComparison({ value, isEqual: keywordOf(option) === 'IFEQ' }, found.value));
}

/** Parses MSETEX. `pairs` has MSET's layout: one ignored argument, followed by keys and values. */
function parseMsetex(args: Arguments, nowMs: number): SetOptions & { readonly pairs: Arguments } {
  const count = parseInteger(args[1]!) ?? 0n;
  if (count < 1n || count >= 2n ** 31n) throw new RespError('ERR invalid numkeys value');
  const end = 2 + 2 * Number(count);
  if (end > args.length) throw new RespError('ERR wrong number of key-value pairs');
  return { ...parseSetOptions('msetex', args, end, nowMs), pairs: args.slice(1, end) };
}

/** Whether MSETEX fits in one log command, which requires a relative TTL or none. Huge TTLs become absolute times. */
function fitsOneLogCommand(args: Arguments): boolean {
  // The current time is unknown here. Assume a very late time, so that a TTL that could overflow is not accepted.
  const type = ifValid(() => parseMsetex(args, Number.MAX_SAFE_INTEGER / 2))?.expiry.type;
  return type === ExpiryType.after || type === ExpiryType.never;
}

/** Runs MSETEX key by key, when `fitsOneLogCommand` is false. */
function setEach(args: Arguments, entries: Entries): RespReply {
  const { pairs, expiry, condition } = parseMsetex(args, entries.nowMs);
  if (condition) {
    const mustExist = condition !== ifAbsent;
    for (let at = 1; at < pairs.length; at += 2) {
      const exists = entries.find(pairs[at]!) !== undefined;
      if (exists !== mustExist) return 0;
    }
  }
  for (let at = 1; at < pairs.length; at += 2) overwriteWithString(entries, pairs[at]!, pairs[at + 1]!, expiry);
  return 1;
}

export const conditionalCommands: readonly RespCommand[] = define('string', [
  {
    syntax: 'delex key [IFEQ ifeq-value | IFNE ifne-value]',
    flags: 'write fast',
    summary: 'Deletes a key, optionally depending on its value.',
    change: compareAndDelete,
  },
  {
    syntax: 'delifeq key value',
    flags: 'write fast',
    summary: 'Deletes a key if it has the given value.',
    change: ([, key, value], entries) => {
      const found = entries.find(key!);
      if (found?.collection) throw wrongType();
      return deleteIf(entries, key!, matchesComparison({ value: value!, isEqual: true }, found?.value));
    },
  },
  {
    syntax:
      'msetex numkeys (key value) ... [NX | XX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]',
    flags: 'write denyoom movablekeys',
    summary: 'Sets several keys atomically, with one expiry.',
    toCommand: (args, { nowMs }) => {
      const { pairs, expiry, condition } = parseMsetex(args, nowMs);
      return setManyCommand(pairs, condition, expiry.ms);
    },
    toReply: (reply) => Number(okIfWritten(reply) === ok),
    fallbackFor: (args) => (fitsOneLogCommand(args) ? undefined : setEach),
  },
]);
