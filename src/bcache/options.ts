import {
  ArgumentError,
  type Clock,
  checkKnownOptions,
  type Known,
  type Logger,
  looksLikeSeconds,
  type Random,
  show,
  silentLogger,
  systemClock,
  systemRandom,
  unitWarning,
} from '#base';
import { checkMethods, checkOneOf, checkWellFormed } from './arguments/argument.ts';
import { type Duration, type OnSeconds, toBytes, toSpanMs, toTimerMs } from './arguments/duration.ts';
import { type LimitOptions, resolveLimits, resolveNamespaces } from './arguments/limits.ts';
import type { Bus } from './bus/bus.ts';
import type { Limits } from './core/memory/budget.ts';
import { guardLogger } from './events/foreign.ts';
import { logOrEmitWarning } from './events/reporter.ts';
import { type EvictionName, evictionNames } from './eviction/policies.ts';
import {
  builtInDefaults,
  type DefaultOptions,
  defaultOptionNames,
  type FillDefaults,
  resolveDefaults,
} from './fill/options.ts';
import { type NetworkOptions, networkOptionNames, type ResolvedNetwork, resolveNetwork } from './net/options.ts';
import { type KeyvStore, storeMethods } from './tier/store.ts';
import { type Classes, resolveClasses, type ValueClass } from './value/classes.ts';
import { type Codec, type CopyMode, copyModes } from './value/copy.ts';

/** Options for `createCache`. With no options, the cache is local to this process. */
export interface CacheOptions extends NetworkOptions, DefaultOptions {
  /**
   * This node's ID, which must be unique among live nodes. An integer is converted to a decimal string. Defaults to the
   * host name with a random suffix.
   */
  readonly peerId?: string | number | bigint | undefined;
  /** A custom transport that replaces gossip and streams. Use it instead of `listen`. Default none. */
  readonly bus?: Bus | undefined;

  /** Maximum number of keys. Default 100,000, or unlimited if you set `maxBytes`. */
  readonly maxKeys?: number | undefined;
  /** Memory limit for keys, tags and values, in bytes or as a string such as `'64mb'`. Unlimited by default. */
  readonly maxBytes?: number | string | undefined;
  /**
   * The namespaces that have their own limits, by name: `{ sessions: { maxKeys: 50_000 } }`. Unlike limits that you pass
   * to `namespace()`, these apply before any data arrives from a peer or a file. Default none.
   */
  readonly namespaces?: Readonly<Record<string, LimitOptions>> | undefined;
  /** The eviction policy to use when the cache is full. Default `'lru'`. */
  readonly eviction?: EvictionName | undefined;
  /**
   * Controls whether readers share an object. With the default, `'clone'`, each gets its own copy. With `'freeze'`, they
   * share one frozen copy, which is much faster for large values.
   */
  readonly copy?: CopyMode | undefined;
  /**
   * Converts values to and from plain data, so that you can cache class instances. All nodes must use the same codec.
   * Default none.
   */
  readonly codec?: Codec | undefined;
  /** The classes whose instances the cache can store, by a name that is the same on all nodes. */
  readonly classes?: Readonly<Record<string, ValueClass>> | undefined;

  /** How long deletions and departed nodes are remembered. Default 100 s. */
  readonly deletionDelay?: Duration | undefined;
  /**
   * Memory limit for the history from which nodes recover missed updates. Updates that all members have confirmed are
   * freed earlier. Default `'32mb'`.
   */
  readonly historyBytes?: number | string | undefined;
  /**
   * Maximum size of the send queue per peer. If the queue overflows, the peer fetches the missed data later. Default
   * `'16mb'`.
   */
  readonly maxQueueBytes?: number | string | undefined;
  /**
   * A second tier for data that does not fit in memory: a Keyv instance or storage adapter shared by all nodes. On a
   * miss, the cache checks it before running the filler. Default none.
   */
  readonly store?: KeyvStore | undefined;
  /**
   * Whether `getOrSet` waits until the new value is saved in the store. Default false: values are saved in the
   * background (write-behind).
   */
  readonly writeThrough?: boolean | undefined;
  /** How long to wait for the store before continuing without it. Default 1 s. */
  readonly storeTimeout?: Duration | undefined;
  /** `console`, a `pino` logger, or any object with the same methods. By default, nothing is logged. */
  readonly logger?: Logger | undefined;
  /** The source of time and timers, which tests can replace. Defaults to the system clock. */
  readonly clock?: Clock | undefined;
  /** The source of random numbers, which tests can replace. Defaults to the system's generator. */
  readonly random?: Random | undefined;
}

export interface ResolvedOptions extends ResolvedNetwork {
  readonly peerId: string | undefined;
  readonly bus: Bus | undefined;
  readonly maxKeys: number;
  readonly maxBytes: number;
  readonly namespaces: ReadonlyMap<string, Limits>;
  readonly eviction: EvictionName;
  readonly copy: CopyMode;
  readonly codec: Codec | undefined;
  readonly valueClasses: Classes;
  readonly deletionDelayMs: number;
  readonly historyBytes: number;
  readonly maxQueueBytes: number;
  readonly store: KeyvStore | undefined;
  readonly writeThrough: boolean;
  readonly storeTimeoutMs: number;
  readonly fill: FillDefaults;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
}

export const optionNames: Known<CacheOptions> = {
  ...networkOptionNames,
  peerId: true,
  bus: true,
  maxKeys: true,
  maxBytes: true,
  namespaces: true,
  eviction: true,
  copy: true,
  codec: true,
  classes: true,
  deletionDelay: true,
  historyBytes: true,
  maxQueueBytes: true,
  store: true,
  writeThrough: true,
  storeTimeout: true,
  ...defaultOptionNames,
  logger: true,
  clock: true,
  random: true,
};

const defaultMaxKeys = 100_000;
const defaultStoreTimeoutMs = 1_000;
const minDeletionDelayMs = 1_000;
const maxPeerIdLength = 128;

/** Validates the options and applies defaults. Throws an `ArgumentError` that describes any invalid option. */
export function resolveOptions(options: CacheOptions = {}): ResolvedOptions {
  checkKnownOptions(options, optionNames, 'createCache');
  const { codec, bus, maxKeys, maxBytes, eviction = 'lru', copy = 'clone' } = options;
  const { deletionDelay = 100_000, historyBytes = '32mb', maxQueueBytes = '16mb' } = options;
  const { logger = silentLogger, clock = systemClock, random = systemRandom } = options;
  checkMethods('logger', logger, ['debug', 'info', 'warn', 'error']);
  checkMethods('clock', clock, ['monotonicMs', 'wallMs', 'after', 'every']);
  checkMethods('random', random, ['next', 'below']);
  if (codec !== undefined) checkMethods('codec', codec, ['encode', 'decode']);
  if (bus !== undefined) checkMethods('bus', bus, ['start', 'members', 'broadcast', 'send', 'stop', 'stats']);
  const safeLogger = guardLogger(logger);
  const onSeconds = warnOnceOfSeconds(safeLogger);
  const deletionDelayMs = toSpanMs(deletionDelay, 'deletionDelay', minDeletionDelayMs);
  if (looksLikeSeconds(deletionDelay)) onSeconds('deletionDelay', deletionDelay);
  return {
    ...resolveTier(options),
    ...resolveNetwork(options, bus !== undefined),
    peerId: resolvePeerId(options.peerId),
    bus,
    ...resolveLimits({ maxKeys, maxBytes }, { maxKeys: defaultMaxKeys, maxBytes: Number.POSITIVE_INFINITY }),
    namespaces: resolveNamespaces(options.namespaces),
    eviction: checkOneOf('eviction', eviction, evictionNames),
    copy: checkOneOf('copy', copy, copyModes),
    codec,
    valueClasses: resolveClasses(options.classes),
    deletionDelayMs,
    historyBytes: toBytes(historyBytes, 'historyBytes'),
    maxQueueBytes: toBytes(maxQueueBytes, 'maxQueueBytes'),
    fill: resolveDefaults(options, { ...builtInDefaults, onSeconds }, optionNames, 'createCache'),
    logger: safeLogger,
    clock,
    random,
  };
}

/** Returns a callback that warns, only the first time, about a duration that was probably meant in seconds. */
function warnOnceOfSeconds(logger: Logger): OnSeconds {
  let hasWarned = false;
  return (option, ms) => {
    if (hasWarned) return;
    hasWarned = true;
    logOrEmitWarning(logger, 'missing-unit', unitWarning(option, ms, "'"));
  };
}

function resolvePeerId(peerId: unknown): string | undefined {
  if (peerId === undefined) return undefined;
  const name = typeof peerId === 'bigint' || Number.isSafeInteger(peerId) ? String(peerId) : peerId;
  if (typeof name !== 'string' || !/^[^/\0]+$/.test(name) || name.length > maxPeerIdLength)
    throw new ArgumentError(
      `peerId must be 1 to ${maxPeerIdLength} characters without '/', or an integer, got ${show(peerId)}`,
    );
  checkWellFormed('peerId', name);
  return name;
}

function resolveTier({ store, writeThrough, storeTimeout }: CacheOptions): TierOptions {
  if (store !== undefined) checkMethods('store', store, storeMethods);
  // A dcache client has the same method names, but returns bytes.
  if (store !== undefined && 'getJson' in store && 'servers' in store)
    throw new ArgumentError(
      "store must not be a dcache Client. Use store: new ClientStore(client), from 'dcache/client'",
    );
  if (writeThrough !== undefined && typeof writeThrough !== 'boolean')
    throw new ArgumentError(`writeThrough must be true or false, got ${show(writeThrough)}`);
  if (store === undefined && (writeThrough !== undefined || storeTimeout !== undefined))
    throw new ArgumentError(
      `${writeThrough === undefined ? 'storeTimeout' : 'writeThrough'} requires the store option`,
    );
  return {
    store,
    writeThrough: writeThrough ?? false,
    storeTimeoutMs: toTimerMs(storeTimeout ?? defaultStoreTimeoutMs, 'storeTimeout', { minMs: 1 }),
  };
}

type TierOptions = Pick<ResolvedOptions, 'store' | 'writeThrough' | 'storeTimeoutMs'>;
