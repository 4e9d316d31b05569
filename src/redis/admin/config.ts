import { inTime, parseSize } from '#base';
import {
  CommandType,
  type ConfigureCommand,
  checkReply,
  databaseCount,
  minMemoryLimitBytes,
  ok,
  RespError,
  RespMap,
  type RespReply,
} from '#protocol/commands';
import { evictionPolicies, isEvictionPolicy } from '#store';
import type { Arguments, RespClient, RespServer } from '../command/command.ts';
import { limitName } from '../shared/encodings.ts';
import { keywordOf, syntaxError, textOf } from '../syntax/arguments.ts';
import { matches } from '../syntax/glob.ts';
import { blockEntries } from '../types/streams.ts';
import { parsePolicy, redisPolicyName } from './eviction-policy.ts';
import { frequencySetting, setFrequencyTracking } from './hot-keys.ts';
import { prepareSetting, storeSettings } from './stored-settings.ts';

/** Returns the supported Redis settings, which are those that applications use. */
function currentSettings(server: RespServer): Readonly<Record<string, string>> {
  const { maxBytes } = server.data.usage.stats();
  const disk = server.disk?.();
  return {
    appendfsync: disk?.fsync ?? 'no',
    appendonly: disk ? 'yes' : 'no',
    databases: String(server.engine?.databases ?? databaseCount),
    ...(server.engine ? {} : { eviction: server.data.eviction }),
    'latency-monitor-threshold': String(server.metrics.slow.thresholdMs),
    ...encodingSettings(server),
    ...(server.maxClients === undefined ? {} : { maxclients: String(server.maxClients) }),
    maxmemory: String(maxBytes),
    'maxmemory-policy': redisPolicyName(server),
    'notify-keyspace-events': server.notifications.flags,
    'proto-max-bulk-len': String(server.limits.maxValueBytes),
    save: '',
    // The slow log keeps the slowest requests, with no minimum duration.
    'slowlog-log-slower-than': '0',
    'slowlog-max-len': String(server.metrics.slow.maxLength),
    'stream-node-max-entries': String(blockEntries),
    timeout: '0',
    [frequencySetting]: server.metrics.frequencies.isOn ? 'yes' : 'no',
    'tracking-table-max-keys': String(server.tracking.maxKeys),
  };
}

/** The cluster-wide effect of a CONFIG SET: a change to the cache limits, a stored setting, or both. */
interface Change {
  readonly limit?: Partial<Omit<ConfigureCommand, 'type'>>;
  readonly stored?: readonly [name: string, text: string];
}

/** Validates a setting without applying it, so that all can be validated first. Throws a `RespError`. */
function parseChange(name: string, text: string, server: RespServer): Change {
  switch (name) {
    case 'maxmemory':
      return { limit: { only: 'maxBytes', maxBytes: parseMaxMemory(text) } };
    case 'maxmemory-policy': {
      const { eviction, tracksFrequencies = server.metrics.frequencies.isOn } = parsePolicy(text, server.data.eviction);
      return {
        ...(eviction !== server.data.eviction && { limit: { only: 'eviction', eviction } }),
        ...(tracksFrequencies !== server.metrics.frequencies.isOn && {
          stored: [frequencySetting, tracksFrequencies ? 'yes' : 'no'],
        }),
      };
    }
    case 'eviction': {
      const eviction = text.toLowerCase();
      if (isEvictionPolicy(eviction)) return { limit: { only: 'eviction', eviction } };
      throw new RespError(`argument(s) must be one of the following: ${evictionPolicies.join(', ')}`);
    }
    default:
      if (!prepareSetting(name, text, server)) throw new RespError("can't set immutable config");
      return { stored: [name, text] };
  }
}

/**
 * Settings that also have command-line flags. Nodes may have been started with different values, so CONFIG SET stores
 * these even if this node already has the requested value.
 */
const settingsWithFlags: ReadonlySet<string> = new Set(['notify-keyspace-events', 'latency-monitor-threshold']);
/** How long CONFIG GET waits for a leader before replying with local values. */
const catchUpTimeoutMs = 250;

/** Resolves once this node has applied all acknowledged setting changes. */
function catchUp(server: RespServer): Promise<void> | undefined {
  return server.hasCache ? server.cache.readStore({ level: 'linearizable' }, () => {}) : undefined;
}

/** Replicates a new memory limit or eviction policy, and resolves once this node has applied it. */
async function writeCacheLimits(server: RespServer, change: Partial<Omit<ConfigureCommand, 'type'>>): Promise<void> {
  const { data } = server;
  const current = { maxBytes: data.usage.stats().maxBytes, eviction: data.eviction };
  checkReply(await data.write({ type: CommandType.configure, ...current, ...change }));
  await catchUp(server);
}

/**
 * Returns a function that restores the current settings and turns key frequency tracking off. That function leaves the
 * cache limits alone, because they are replicated state.
 */
export function captureSettings(server: RespServer): () => void {
  const { notifications, tracking, metrics, encodingLimits } = server;
  const flags = notifications.flags;
  const maxKeys = tracking.maxKeys;
  const thresholdMs = metrics.slow.thresholdMs;
  const limits = { ...encodingLimits };
  return () => {
    notifications.flags = flags;
    tracking.maxKeys = maxKeys;
    metrics.slow.thresholdMs = thresholdMs;
    Object.assign(encodingLimits, limits);
    setFrequencyTracking(false, server);
  };
}

/** Maximum total size of the arguments, ample for the names of all Redis settings. */
const maxArgumentsBytes = 16_384;

export function runConfig(args: Arguments, client: RespClient): RespReply | Promise<RespReply> {
  if (args.reduce((bytes, arg) => bytes + arg.length + 1, 0) > maxArgumentsBytes)
    throw new RespError(
      `ERR the CONFIG arguments total more than ${maxArgumentsBytes} bytes; use fewer or shorter arguments`,
    );
  switch (keywordOf(args[1])) {
    case 'GET':
      return getConfig(args.slice(2), client);
    case 'RESETSTAT':
      client.server.commands = 0;
      client.server.accounting.reset();
      return ok;
    default:
      // SET is the only remaining subcommand.
      return setConfig(args.slice(2), client);
  }
}

/** Implements CONFIG GET. Waits briefly for changes made through other nodes, but replies even if that fails. */
function getConfig(args: Arguments, { server }: RespClient): RespReply | Promise<RespReply> {
  const patterns = args.map((arg) => Buffer.from(textOf(arg).toLowerCase()));
  const matchesAnyPattern = (name: Uint8Array): boolean => patterns.some((pattern) => matches(pattern, name));
  const reply = (): RespReply =>
    new RespMap(Object.entries(currentSettings(server)).filter(([name]) => matchesAnyPattern(Buffer.from(name))));
  const hasPeers = Boolean(server.relay.links?.others().length);
  const barrier = hasPeers ? catchUp(server) : undefined;
  if (!barrier) return reply();
  return inTime(server.clock, catchUpTimeoutMs, barrier, () => new Error('late')).then(reply, reply);
}

/** Implements CONFIG SET. If any setting is invalid, none is changed. */
async function setConfig(args: Arguments, { server }: RespClient): Promise<RespReply> {
  if (args.length % 2 !== 0) throw syntaxError();
  const pairs = Array.from({ length: args.length / 2 }, (_, at) => ({
    rawName: textOf(args[2 * at]!),
    text: textOf(args[2 * at + 1]!),
  }));
  await catchUp(server);
  const currentValues = currentSettings(server);
  for (const { rawName } of pairs)
    if (!Object.hasOwn(currentValues, canonicalName(rawName)))
      throw new RespError(`ERR Unknown option or number of arguments for CONFIG SET - '${rawName}'`);
  const seen = new Set<string>();
  const changes = pairs.map(({ rawName, text }): Change => {
    const name = canonicalName(rawName);
    try {
      if (seen.has(name)) throw new RespError('duplicate parameter');
      seen.add(name);
      // Skip unchanged values, which applications often send.
      if (text === currentValues[name] && (server.engine || !settingsWithFlags.has(name))) return {};
      // With an engine (an external Valkey or Redis that holds the data), only the slow log belongs to this node.
      if (server.engine && name !== 'latency-monitor-threshold')
        throw new RespError('this setting cannot be changed with --engine; change it in the external server');
      return parseChange(name, text, server);
    } catch (error) {
      if (!(error instanceof RespError)) throw error;
      throw new RespError(`ERR CONFIG SET failed (possibly related to argument '${rawName}') - ${error.message}`);
    }
  });
  for (const { limit } of changes) if (limit) await writeCacheLimits(server, limit);
  await storeSettings(
    changes.flatMap(({ stored }) => (stored ? [stored] : [])),
    server,
  );
  return ok;
}

/** Returns the `OBJECT ENCODING` settings under both their current names and their names from before Redis 7.0. */
function encodingSettings({ encodingLimits }: RespServer): Readonly<Record<string, string>> {
  const entries = Object.entries(encodingLimits).flatMap(([name, limit]) => [
    [name, String(limit)],
    // Sets never had a ziplist encoding.
    [name.startsWith('set-') ? name : name.replace('listpack', 'ziplist'), String(limit)],
  ]);
  return Object.fromEntries(entries);
}

/** Lowercases a setting's name, and translates names from before Redis 7.0. */
function canonicalName(rawName: string): string {
  const name = rawName.toLowerCase();
  return limitName(name) ?? name;
}

function parseMaxMemory(text: string): number {
  const bytes = parseSize(text);
  if (bytes === undefined) throw new RespError('argument must be a memory value');
  if (bytes < minMemoryLimitBytes)
    throw new RespError(`argument must be ${minMemoryLimitBytes} or more; the memory limit cannot be disabled`);
  return bytes;
}
