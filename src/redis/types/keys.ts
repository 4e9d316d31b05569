import { concatBytes, finish, hostLimits, objectBytes } from '#base';
import {
  type Command,
  CommandType,
  ExpireOnly,
  type Expiry,
  keyIn,
  keyWithoutDatabase,
  ok,
  ReplyType,
  RespError,
  type RespReply,
  RespSimple,
  UpdateType,
} from '#protocol/commands';
import type { ScannedPage } from '#state';
import { typeName } from '../command/collections.ts';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { forEachKey } from '../command/each-key.ts';
import type { Steps } from '../command/item-replies.ts';
import { Allowance } from '../node/allowance.ts';
import { keywordOf, requireInteger, textOf, throwIfRejected } from '../syntax/arguments.ts';
import { expireConditions, expiryFromAmount, noExpiry } from '../syntax/expiry-arguments.ts';
import { checkPattern, literalsOf, matches } from '../syntax/glob.ts';
import { parseCursor, parseScanOptions } from '../syntax/scan-arguments.ts';
import { updateCommand } from './strings.ts';

/** KEYS is rejected in a database with more keys than this, because it returns all matches in one reply. */
const maxScannedKeys = 1_000_000;
const maxReturnedKeys = hostLimits().request.listedKeys;

/** A SCAN page ends once its keys total this many bytes. */
const maxScannedBytes = 1_048_576;
/** The number of keys that SCAN reads first, to estimate their size. */
const scanSampleSize = 100;
/** The number of keys that KEYS reads between yields. */
const keysPerStep = 1_000;

/** KEYS yields after testing a key if the key length times the pattern length exceeds this. */
const costlyMatchSteps = 16_384;

/** The sample size for RANDOMKEY. */
const randomKeySampleSize = 64;

function defineDelete(name: string, flags: string): Definition {
  return {
    syntax: `${name} key ...`,
    flags,
    summary: 'Deletes keys.',
    divide: (args) => ({ from: 1, to: args.length }),
    toCommand: ([, ...keys]): Command =>
      keys.length === 1
        ? { type: CommandType.delete, key: keys[0]! }
        : { type: CommandType.transaction, checks: [], writes: keys.map((key) => ({ type: CommandType.delete, key })) },
    toReply: (reply) => {
      const results = reply!.results ?? [reply!];
      return results.filter(({ type }) => type === ReplyType.ok).length;
    },
  };
}

/** Counts existing keys. A key that is named twice counts twice. */
function defineCount(name: string, summary: string): Definition {
  return {
    syntax: `${name} key ...`,
    flags: 'readonly fast',
    summary,
    read: ([, ...keys], { find }) => keys.filter((key) => find(key) !== undefined).length,
    *runInSteps(args, { find }) {
      let count = 0;
      yield* forEachKey(args, (key) => {
        if (find(key) !== undefined) count++;
      });
      return count;
    },
  };
}

function parseExpireCondition(args: Arguments): ExpireOnly {
  if (args.length === 3) return ExpireOnly.always;
  const options = args.slice(3).map((arg) => {
    if (!expireConditions.has(keywordOf(arg))) throw new RespError(`ERR Unsupported option ${textOf(arg)}`);
    return keywordOf(arg);
  });
  const has = (option: string): boolean => options.includes(option);
  if (has('NX') && (has('XX') || has('GT') || has('LT')))
    throw new RespError('ERR NX and XX, GT or LT options at the same time are not compatible');
  if (has('GT') && has('LT')) throw new RespError('ERR GT and LT options at the same time are not compatible');
  // GT implies XX, because a key without a TTL counts as expiring last. `expireIfHasTtl` handles XX with LT.
  const first = options.find((option) => option !== 'XX') ?? options[0];
  return first === undefined ? ExpireOnly.always : expireConditions.get(first)!;
}

function defineExpire(
  name: string,
  timeSyntax: string,
  summary: string,
  unit: 'EX' | 'PX' | 'EXAT' | 'PXAT',
): Definition {
  const toCommand = (args: Arguments, { nowMs }: Pick<Entries, 'nowMs'>): Command => {
    const only = parseExpireCondition(args);
    const expiry: Expiry = expiryFromAmount(name, unit, requireInteger(args[2]), nowMs);
    return updateCommand(args[1]!, { type: UpdateType.expire, expiry, only });
  };
  /** Handles XX combined with LT, because a logged expiry supports only one condition. */
  const expireIfHasTtl = (args: Arguments, entries: Entries): RespReply => {
    const command = toCommand(args, entries);
    if (!entries.find(args[1]!)?.expiresAtMs) return 0;
    return entries.apply(command).count ?? 0;
  };
  return {
    syntax: `${name} key ${timeSyntax} [NX | XX | GT | LT]`,
    flags: 'write fast',
    summary,
    toCommand,
    toReply: (reply) => reply!.count ?? 0,
    fallbackFor: (args) => {
      if (args.length < 5) return undefined;
      const options = new Set(args.slice(3).map(keywordOf));
      return options.has('XX') && options.has('LT') ? expireIfHasTtl : undefined;
    },
  };
}

const roundToSeconds = (ms: number): number => Math.floor((ms + 500) / 1_000);

/** Defines a command that reports a key's expiry. It replies -2 for a missing key, and -1 if there is no TTL. */
function defineTtl(
  name: string,
  summary: string,
  toNumber: (expiresAtMs: number, nowMs: number) => number,
): Definition {
  return {
    syntax: `${name} key`,
    flags: 'readonly fast',
    summary,
    read: ([, key], { find, nowMs }) => {
      const found = find(key!);
      if (!found) return -2;
      return found.expiresAtMs === 0 ? -1 : Math.max(0, toNumber(found.expiresAtMs, nowMs));
    },
  };
}

/**
 * Copies an entry to another key, with its TTL and media type, overwriting any existing value. The log represents a
 * copy as a move that `keeps` its source.
 */
export function copyEntry(entries: Entries, from: Uint8Array, to: Uint8Array): void {
  throwIfRejected(entries.apply(updateCommand(from, { type: UpdateType.move, to, isCareful: false, keeps: true })));
}

/** Renames an entry, keeping its TTL. Overwrites the target, which `isCareful` would prevent. */
export function moveEntry(entries: Entries, from: Uint8Array, to: Uint8Array): void {
  throwIfRejected(entries.apply(updateCommand(from, { type: UpdateType.move, to, isCareful: false })));
}

function defineRename(name: string, flags: string, summary: string, { requiresNewKey = false } = {}): Definition {
  return {
    syntax: `${name} key newkey`,
    flags,
    summary,
    change: ([, from, to], entries) => {
      if (!entries.find(from!)) throw new RespError('ERR no such key');
      if (requiresNewKey && entries.find(to!)) return 0;
      if (Buffer.compare(from!, to!) !== 0) moveEntry(entries, from!, to!);
      return requiresNewKey ? 1 : ok;
    },
  };
}

/** `SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]`. */
function scan(args: Arguments, entries: Pick<Entries, 'scan'>, database: number): RespReply {
  const cursor = parseCursor(args[1]!);
  const { isMatch, count: limit, type } = parseScanOptions(args, 2, 'TYPE');
  const keys: Uint8Array[] = [];
  let next = cursor;
  let remaining = limit;
  let scannedBytes = 0;
  // Sample a small page to estimate the key size, then use large pages, because each page has a fixed cost.
  for (let count = Math.min(remaining, scanSampleSize); count > 0;) {
    const page = entries.scan(next, count, database);
    for (const { key, flags } of page.entries) {
      scannedBytes += key.length;
      const name = keyWithoutDatabase(key);
      if ((type === undefined || type === typeName(flags)) && (!isMatch || isMatch(name))) keys.push(name);
    }
    next = page.next;
    if (next === 0 || scannedBytes >= maxScannedBytes) break;
    remaining -= count;
    const estimatedKeyBytes = scannedBytes / Math.max(1, page.entries.length);
    count = Math.min(remaining, Math.ceil(maxScannedBytes / estimatedKeyBytes));
  }
  return [String(next), keys];
}

/** Implements KEYS in steps. Throws a `RespError` if the database or the result has too many keys. */
function* matchingKeys(pattern: Uint8Array, entries: Pick<Entries, 'scan' | 'sizeOf'>, database: number): Steps {
  checkPattern(pattern);
  const size = entries.sizeOf(database);
  if (size > maxScannedKeys)
    throw new RespError(`ERR KEYS can scan at most ${maxScannedKeys} keys, but the database has ${size}; use SCAN`);
  const found: Uint8Array[] = [];
  // If the pattern starts with literal text, the scan can skip keys without that prefix.
  const [firstLiteral] = literalsOf(pattern);
  const [literalStart, literalEnd] = firstLiteral ?? [0, 0];
  const prefixLength = literalStart === 0 ? literalEnd : 0;
  const prefix = concatBytes([keyIn(database, new Uint8Array()), pattern.subarray(0, prefixLength)]);
  let cursor = 0;
  do {
    const page = entries.scan(cursor, keysPerStep, database, prefix);
    for (const key of page.entries.map((entry) => keyWithoutDatabase(entry.key))) {
      if (matches(pattern, key)) {
        // Reporting the copy triggers a check of free heap memory, which concurrent KEYS commands could exhaust.
        Allowance.current?.chargeTemporary(key.length + objectBytes);
        found.push(key);
      }
      if (key.length * pattern.length > costlyMatchSteps) yield;
    }
    if (found.length > maxReturnedKeys)
      throw new RespError(
        `ERR KEYS matched more than ${maxReturnedKeys} keys, the limit for this node's memory; use SCAN`,
      );
    cursor = page.next;
    yield;
  } while (cursor !== 0);
  return found;
}

export const keyCommands: readonly RespCommand[] = define('generic', [
  defineDelete('del', 'write'),
  defineDelete('unlink', 'write fast'),
  defineCount('exists', 'Counts the keys that exist.'),
  defineCount('touch', 'Counts the keys that exist, and marks them as used.'),
  {
    syntax: 'type key',
    flags: 'readonly fast',
    summary: 'Returns the type of a value.',
    read: ([, key], { find }) => {
      const found = find(key!);
      return new RespSimple(found ? typeName(found.flags) : 'none');
    },
  },
  {
    syntax: 'keys pattern',
    categories: ['@dangerous'],
    summary: 'Returns the keys that match a pattern.',
    read: ([, pattern], entries, database) => finish(matchingKeys(pattern!, entries, database)),
    runInSteps: ([, pattern], entries, database) => matchingKeys(pattern!, entries, database),
  },
  {
    syntax: 'scan cursor [MATCH pattern] [COUNT count] [TYPE type]',
    summary: 'Returns the keys page by page.',
    isLong: true,
    read: scan,
  },
  {
    syntax: 'randomkey',
    summary: 'Returns a random key.',
    read: (_, entries, database) => {
      if (entries.sizeOf(database) === 0) return undefined;
      const pick = ({ entries: candidates }: ScannedPage): Uint8Array =>
        keyWithoutDatabase(candidates[Math.floor(Math.random() * candidates.length)]!.key);
      // In a small database, pick uniformly. Otherwise, pick from the page at a random cursor.
      const first = entries.scan(0, randomKeySampleSize, database);
      if (first.next === 0 && first.entries.length > 0) return pick(first);
      let cursor = Math.floor(Math.random() * 2 ** 32);
      // A page can be empty, so keep scanning, and wrap around after the last page.
      // After the second wrap, every page has been visited.
      let wrapCount = 0;
      while (wrapCount < 2) {
        const page = entries.scan(cursor, randomKeySampleSize, database);
        if (page.entries.length > 0) return pick(page);
        cursor = page.next;
        if (cursor === 0) wrapCount++;
      }
      return undefined;
    },
  },
  defineRename('rename', 'write', 'Renames a key.'),
  defineRename('renamenx', 'write fast', 'Renames a key unless the new name exists.', { requiresNewKey: true }),
  defineExpire('expire', 'seconds', 'Sets the TTL of a key in seconds.', 'EX'),
  defineExpire('pexpire', 'milliseconds', 'Sets the TTL of a key in milliseconds.', 'PX'),
  defineExpire('expireat', 'unix-time-seconds', 'Sets the expiry of a key as a Unix time in seconds.', 'EXAT'),
  defineExpire(
    'pexpireat',
    'unix-time-milliseconds',
    'Sets the expiry of a key as a Unix time in milliseconds.',
    'PXAT',
  ),
  defineTtl('ttl', 'Returns the TTL in seconds.', (atMs, nowMs) => roundToSeconds(atMs - nowMs)),
  defineTtl('pttl', 'Returns the TTL in milliseconds.', (atMs, nowMs) => atMs - nowMs),
  defineTtl('expiretime', 'Returns the expiry of a key as a Unix time in seconds.', roundToSeconds),
  defineTtl('pexpiretime', 'Returns the expiry of a key as a Unix time in milliseconds.', (atMs) => atMs),
  {
    syntax: 'persist key',
    flags: 'write fast',
    summary: 'Removes the TTL of a key.',
    toCommand: ([, key]) => updateCommand(key!, { type: UpdateType.expire, expiry: noExpiry, only: ExpireOnly.ifSome }),
    toReply: (reply) => reply!.count ?? 0,
  },
]);
