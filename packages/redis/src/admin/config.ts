import { parseSize } from '@dcache/base';
import {
  CommandType,
  type ConfigureCommand,
  checkReply,
  databaseCount,
  ok,
  RelayTopic,
  RespError,
  RespMap,
  type RespReply,
} from '@dcache/protocol/commands';
import { evictionPolicies, isEvictionPolicy } from '@dcache/store';
import type { Arguments, RespClient, RespServer } from '../command/command.js';
import { type EncodingLimits, limitName } from '../shared/encodings.js';
import { parseFlags } from '../shared/notifications.js';
import { syntaxError, textOf, word } from '../syntax/arguments.js';
import { matches } from '../syntax/glob.js';
import { blockEntries } from '../types/streams.js';
import { parsePolicy, policyOf } from './eviction-policy.js';
import { frequencySetting, setCounting } from './hot-keys.js';

/** The settings of Redis that programs use. The others do not exist. */
function configuration({ server }: RespClient): Readonly<Record<string, string>> {
  const { maxBytes } = server.data.usage.stats();
  const disk = server.disk?.();
  return {
    appendfsync: disk?.fsync ?? 'no',
    appendonly: disk ? 'yes' : 'no',
    databases: String(server.engine?.databases ?? databaseCount),
    ...(server.engine ? {} : { eviction: server.data.eviction }),
    'latency-monitor-threshold': String(server.metrics.slow.thresholdMs),
    ...limitsOf(server),
    ...(server.maxClients === undefined ? {} : { maxclients: String(server.maxClients) }),
    maxmemory: String(maxBytes),
    'maxmemory-policy': policyOf(server),
    'notify-keyspace-events': server.notifications.flags,
    'proto-max-bulk-len': String(server.limits.maxValueBytes),
    save: '',
    // The slowest requests of any duration.
    'slowlog-log-slower-than': '0',
    'slowlog-max-len': String(server.metrics.slow.maxLength),
    'stream-node-max-entries': String(blockEntries),
    timeout: '0',
    [frequencySetting]: server.metrics.frequencies.isOn ? 'yes' : 'no',
    'tracking-table-max-keys': String(server.tracking.maxKeys),
  };
}

/** Throws a `RespError`. */
function wholeNumber(text: string, form = /^\d+$/): number {
  const number = Number(text);
  if (form.test(text) && Number.isSafeInteger(number)) return number;
  throw new RespError("argument couldn't be parsed into an integer");
}

/** Changes a setting, on all nodes if it concerns them. The value has been checked. */
type Change = (client: RespClient) => Promise<void> | void;

/**
 * The settings that can be changed at runtime. Each function checks a value and returns the change, so that all values
 * are checked before the first change.
 */
const changes: Readonly<Record<string, (text: string, server: RespServer) => Change>> = {
  'maxmemory-policy': (text, server) => {
    const { eviction, counts } = parsePolicy(text, server.data.eviction);
    return async () => {
      if (eviction !== server.data.eviction) await configure(server, { only: 'eviction', eviction });
      if (counts !== undefined) setCounting(counts, server);
    };
  },
  eviction: (text, server) => {
    const eviction = text.toLowerCase();
    if (!isEvictionPolicy(eviction))
      throw new RespError(`argument(s) must be one of the following: ${evictionPolicies.join(', ')}`);
    return () => configure(server, { only: 'eviction', eviction });
  },
  [frequencySetting]: (text, server) => {
    if (!/^(yes|no)$/i.test(text)) throw new RespError("argument must be 'yes' or 'no'");
    return () => setCounting(/yes/i.test(text), server);
  },
  'notify-keyspace-events': (text) => {
    parseFlags(text);
    return ({ server }) => {
      server.notifications.flags = text;
      server.relay.send({ topic: RelayTopic.notify, parts: [Buffer.from(text)] });
    };
  },
  'tracking-table-max-keys': (text) => {
    const maxKeys = wholeNumber(text);
    return ({ server }) => {
      server.tracking.maxKeys = maxKeys;
    };
  },
  'latency-monitor-threshold': (text) => {
    const thresholdMs = wholeNumber(text);
    return ({ server }) => {
      server.metrics.slow.thresholdMs = thresholdMs;
    };
  },
  maxmemory: (text) => {
    const maxBytes = bytesOf(text);
    return ({ server }) => configure(server, { only: 'maxBytes', maxBytes });
  },
};

/** The settings that are in the log. */
const replicated: ReadonlySet<string> = new Set(['maxmemory', 'maxmemory-policy', 'eviction']);

/** Resolves when this node has applied all acknowledged changes of these settings. */
function caughtUp(server: RespServer): Promise<void> | undefined {
  return server.hasCache ? server.cache.look({ level: 'linearizable' }, () => {}) : undefined;
}

async function configure(server: RespServer, change: Partial<Omit<ConfigureCommand, 'type'>>): Promise<void> {
  const { data } = server;
  const present = { maxBytes: data.usage.stats().maxBytes, eviction: data.eviction };
  checkReply(await data.write({ type: CommandType.configure, ...present, ...change }));
  await caughtUp(server);
}

/** Returns a function that undoes all later `CONFIG SET`, except for the limits of the cache, which are in its state. */
export function keepSettings(server: RespServer): () => void {
  const { notifications, tracking, metrics, encodingLimits } = server;
  const [flags, maxKeys, thresholdMs] = [notifications.flags, tracking.maxKeys, metrics.slow.thresholdMs];
  const limits = { ...encodingLimits };
  return () => {
    notifications.flags = flags;
    tracking.maxKeys = maxKeys;
    metrics.slow.thresholdMs = thresholdMs;
    Object.assign(encodingLimits, limits);
    setCounting(false, server);
  };
}

/** Limit for all arguments together. The names of all settings of Redis fit several times. */
const maxArgumentsBytes = 16_384;

export function config(args: Arguments, client: RespClient): RespReply | Promise<RespReply> {
  if (args.reduce((bytes, one) => bytes + one.length + 1, 0) > maxArgumentsBytes)
    throw new RespError(
      `ERR the arguments of CONFIG have more than ${maxArgumentsBytes} bytes; use fewer or shorter ones`,
    );
  switch (word(args[1])) {
    case 'GET': {
      const patterns = args.slice(2).map((one) => Buffer.from(textOf(one).toLowerCase()));
      const isWanted = (name: Uint8Array): boolean => patterns.some((one) => matches(one, name));
      return new RespMap(Object.entries(configuration(client)).filter(([name]) => isWanted(Buffer.from(name))));
    }
    case 'RESETSTAT':
      client.server.commands = 0;
      client.server.accounting.reset();
      return ok;
    default:
      return set(args.slice(2), client);
  }
}

/** Changes all of the settings or none. */
async function set(args: Arguments, client: RespClient): Promise<RespReply> {
  if (args.length % 2 !== 0) throw syntaxError();
  const pairs = Array.from({ length: args.length / 2 }, (_, at) => ({
    given: textOf(args[2 * at]!),
    text: textOf(args[2 * at + 1]!),
  }));
  if (pairs.some(({ given }) => replicated.has(presentName(given)))) await caughtUp(client.server);
  const now = configuration(client);
  for (const { given } of pairs)
    if (!Object.hasOwn(now, presentName(given)))
      throw new RespError(`ERR Unknown option or number of arguments for CONFIG SET - '${given}'`);
  const seen = new Set<string>();
  const todo = pairs.map(({ given, text }) => {
    const name = presentName(given);
    try {
      if (seen.has(name)) throw new RespError('duplicate parameter');
      seen.add(name);
      // Programs often set a value that is already set.
      if (text === now[name]) return () => {};
      // The record of slow requests is that of the node.
      if (client.server.engine && name !== 'latency-monitor-threshold')
        throw new RespError('ERR this node uses an engine: change the setting there');
      const limit = limitName(name);
      if (limit) return changeLimit(limit, text);
      if (!Object.hasOwn(changes, name)) throw new RespError("can't set immutable config");
      return changes[name]!(text, client.server);
    } catch (error) {
      if (!(error instanceof RespError)) throw error;
      throw new RespError(`ERR CONFIG SET failed (possibly related to argument '${given}') - ${error.message}`);
    }
  });
  for (const change of todo) await change(client);
  return ok;
}

/** The settings for `OBJECT ENCODING`, also by the names that they had before Redis 7.0. */
function limitsOf({ encodingLimits }: RespServer): Readonly<Record<string, string>> {
  const names = Object.entries(encodingLimits).flatMap(([name, limit]) => [
    [name, String(limit)],
    [name.startsWith('set-') ? name : name.replace('listpack', 'ziplist'), String(limit)],
  ]);
  return Object.fromEntries(names);
}

/** The name of a setting in Redis 7.0. */
function presentName(given: string): string {
  const name = given.toLowerCase();
  return limitName(name) ?? name;
}

function changeLimit(name: keyof EncodingLimits, text: string): Change {
  const limit = wholeNumber(text, /^-?\d+$/);
  return ({ server }) => {
    server.encodingLimits[name] = limit;
  };
}

const minBytes = 1_048_576;

function bytesOf(text: string): number {
  const bytes = parseSize(text);
  if (bytes === undefined) throw new RespError('argument must be a memory value');
  if (bytes < minBytes) throw new RespError(`argument must be ${minBytes} or more: a cache has a limit`);
  return bytes;
}
