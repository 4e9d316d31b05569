import { CollectionType, finish } from '#base';
import {
  atomically,
  atTime,
  CommandType,
  type Dumped,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  ifAbsent,
  ok,
  PayloadError,
  ReplyType,
  RespError,
  type RespReply,
  readDump,
  restoring,
  type SetCommand,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';
import { hasExpired } from '#store';
import { collectionUpdate, putOperation } from '../command/collections.ts';
import type { Arguments, Entries, RespCommand, WriteCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { largeChangeBytes } from '../execution/step.ts';
import { Allowance } from '../node/allowance.ts';
import { hasShortBacklen } from '../shared/encodings.ts';
import { ifValid, keywordOf, requireInteger, syntaxError, throwIfRejected } from '../syntax/arguments.ts';
import { noExpiry } from '../syntax/expiry-arguments.ts';
import { Stream } from '../types/stream-data.ts';
import { setCommand, updateCommand } from '../types/strings.ts';
import { dumpCollection, dumpString } from './payload.ts';
import { loadDumpedStream } from './streams.ts';

interface RestoreOptions {
  readonly replaces: boolean;
  /** The `ttl` argument: a Unix time if `isAbsolute`, and a duration otherwise. 0 means no expiry. */
  readonly ttlMs: number;
  readonly isAbsolute: boolean;
}

/** The first byte of a dumped string. */
const stringType = 0;

function parseOptions(args: Arguments): RestoreOptions {
  const seenOptions = new Set<string>();
  for (let at = 4; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'REPLACE' || option === 'ABSTTL') seenOptions.add(option);
    // IDLETIME and FREQ are mutually exclusive eviction hints. They are validated, but otherwise ignored.
    else if (option === 'IDLETIME' && at + 1 < args.length && !seenOptions.has('FREQ')) {
      seenOptions.add(option);
      if (requireInteger(args[++at]) < 0n) throw new RespError('ERR Invalid IDLETIME value, must be >= 0');
    } else if (option === 'FREQ' && at + 1 < args.length && !seenOptions.has('IDLETIME')) {
      seenOptions.add(option);
      const frequency = requireInteger(args[++at]);
      if (frequency < 0n || frequency > 255n) throw new RespError('ERR Invalid FREQ value, must be >= 0 and <= 255');
    } else throw syntaxError();
  }
  const ttl = requireInteger(args[2]);
  if (ttl < 0n) throw new RespError('ERR Invalid TTL value, must be >= 0');
  const ttlMs = Math.min(Number(ttl), Number.MAX_SAFE_INTEGER);
  return { replaces: seenOptions.has('REPLACE'), ttlMs, isAbsolute: seenOptions.has('ABSTTL') };
}

const busyKeyError = (): RespError => new RespError('BUSYKEY Target key name already exists.');

function restore(args: Arguments, entries: Entries): RespReply {
  const [, key, , payload] = args;
  const { replaces, ttlMs, isAbsolute } = parseOptions(args);
  const expiresAtMs = ttlMs === 0 || isAbsolute ? ttlMs : Math.min(entries.nowMs + ttlMs, Number.MAX_SAFE_INTEGER);
  const exists = entries.find(key!) !== undefined;
  if (exists && !replaces) throw busyKeyError();
  const dump = parsePayload(payload!);
  if (!hasExpired(expiresAtMs, entries.nowMs)) writeDump(entries, key!, dump, expiresAtMs);
  else if (exists) entries.apply({ type: CommandType.delete, key: key! });
  return ok;
}

function parsePayload(payload: Uint8Array): Dumped {
  try {
    const dump = readDump(payload);
    if (dump) return dump;
  } catch (error) {
    if (!(error instanceof PayloadError || error instanceof RespError)) throw error;
    throw new RespError(`ERR Bad data format: ${error.message}`);
  }
  throw new RespError('ERR DUMP payload version or checksum are wrong');
}

/** Replaces the key without deleting it first, because Redis does not emit a `del` event here. */
function writeDump(entries: Entries, key: Uint8Array, dump: Dumped, expiresAtMs: number): void {
  if ('value' in dump) {
    const expiry = expiresAtMs === 0 ? defaultExpiry(entries, key) : atTime(expiresAtMs);
    const update = { type: UpdateType.replace, value: dump.value, flags: 0, expiry, event: 'restore' } as const;
    throwIfRejected(entries.apply(updateCommand(key, update)));
    return;
  }
  throwIfRejected(entries.apply(restoreItemsCommand(key, dump)));
  if (expiresAtMs !== 0) entries.apply(expiryCommand(key, atTime(expiresAtMs)));
}

function restoreItemsCommand(key: Uint8Array, dump: Exclude<Dumped, { readonly value: unknown }>): UpdateCommand {
  if ('items' in dump)
    return collectionUpdate(key, dump.collection, 'restore', restoring(dump.collection, dump.items), {
      replaces: true,
    });
  const stream = new Stream(undefined);
  loadDumpedStream(stream, dump.stream);
  return collectionUpdate(key, CollectionType.stream, 'restore', putOperation(stream.newItems), { replaces: true });
}

function expiryCommand(key: Uint8Array, expiry: Expiry): UpdateCommand {
  return { type: CommandType.update, key, update: { type: UpdateType.expire, expiry, only: ExpireOnly.always } };
}

/**
 * Converts a RESTORE of a large collection to a plain write, which the leader can prepare in steps. Returns undefined
 * for other values and for invalid arguments, which `restore` handles.
 */
function asWrite(args: Arguments): Pick<WriteCommand, 'toCommand' | 'toReply'> | undefined {
  const [, key, , payload] = args as [Uint8Array, Uint8Array, Uint8Array, Uint8Array];
  if (payload.length <= largeChangeBytes || payload[0] === stringType) return undefined;
  const buildItemsCommand = (): UpdateCommand | undefined => {
    const dump = parsePayload(payload);
    return 'value' in dump ? undefined : restoreItemsCommand(key, dump);
  };
  const options = ifValid(() => parseOptions(args));
  const restoreItems = options && ifValid(() => new Allowance().run(buildItemsCommand));
  if (!restoreItems) return undefined;
  const { replaces, ttlMs, isAbsolute } = options;
  const expiryWrites: UpdateCommand[] = [];
  if (ttlMs !== 0)
    expiryWrites.push(expiryCommand(key, isAbsolute ? atTime(ttlMs) : { type: ExpiryType.after, ms: ttlMs }));
  return {
    toCommand: (_, { nowMs }) => ({
      type: CommandType.transaction,
      checks: replaces ? [] : [{ key, condition: ifAbsent }],
      writes:
        isAbsolute && hasExpired(ttlMs, nowMs) ? [{ type: CommandType.delete, key }] : [restoreItems, ...expiryWrites],
      atomic: atomically,
    }),
    toReply: (reply) => {
      if (reply!.type === ReplyType.preconditionFailed) throw busyKeyError();
      throwIfRejected(reply!.results?.[0] ?? reply!);
      return ok;
    },
  };
}

/** Returns the expiry that SET would give the key under `--default-ttl`. */
function defaultExpiry({ server }: Entries, key: Uint8Array): Expiry {
  const { ttlMs } = server.cache.withDefaults(setCommand(key, new Uint8Array())) as SetCommand;
  return ttlMs === 0 ? noExpiry : { type: ExpiryType.after, ms: ttlMs };
}

export const dumpCommands: readonly RespCommand[] = define('generic', [
  {
    syntax: 'dump key',
    summary: 'Serializes a value in the Redis DUMP format.',
    read: ([, key], { find, server }) => {
      const found = find(key!);
      if (!found) return undefined;
      if (!found.collection) return dumpString(found.value);
      return finish(dumpCollection(found.collection, hasShortBacklen(server.encodingLimits)));
    },
    // Lets a large collection be dumped over several event loop turns.
    combine: ([, key], { find, server }) => {
      const found = find(key!)?.collection;
      if (!found) return undefined;
      return {
        collections: [found],
        toSteps: ([collection]) => dumpCollection(collection!, hasShortBacklen(server.encodingLimits)),
      };
    },
  },
  {
    syntax: 'restore key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]',
    flags: 'write denyoom',
    categories: ['@dangerous'],
    summary: 'Creates a key from a DUMP payload.',
    change: restore,
    asWrite,
  },
]);
