import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { Namespace } from './api/namespace.ts';
import { type NamespaceStats, statsOf } from './api/namespace-stats.ts';
import { checkOneOf } from './arguments/argument.ts';
import { type Duration, toTimerMs } from './arguments/duration.ts';
import type { BusMember, BusStats } from './bus/bus.ts';
import type { ReplicatorStats } from './core/replication/effects.ts';
import { type CacheEvents, eventNames } from './events/events.ts';
import { Driver } from './node/driver.ts';
import { type FlushOptions, flushChanges, resolveFlush } from './node/flush.ts';
import { type ReadyOptions, waitUntilReady } from './node/ready.ts';
import { type CacheOptions, resolveOptions } from './options.ts';
import { Saver } from './saved/saver.ts';

/** Totals across all namespaces, plus node-level statistics. */
export interface CacheStats extends NamespaceStats, ReplicatorStats, BusStats {
  /** Statistics per namespace, keyed by name. The root namespace is `''`. */
  readonly namespaces: Readonly<Record<string, NamespaceStats>>;
  /** Number of fills that this node has started. A fill loads a value by calling a filler. */
  readonly fills: number;
  /** Number of fills that are currently running. */
  readonly fillsInFlight: number;
  /** Number of deletions and tag invalidations that this node still remembers. */
  readonly tombstones: number;
  /** Number of updates that arrived after this node already had a newer version. */
  readonly late: number;
  /** Number of values rejected because this node may have forgotten a newer version. Each can cause a miss. */
  readonly uncertain: number;
  readonly members: number;
  /** Number of second-tier lookups that found a value. `storeMisses` counts the lookups that did not. */
  readonly storeHits: number;
  readonly storeMisses: number;
  /** Number of writes waiting to be saved to the second tier. */
  readonly storePending: number;
}

const defaultCloseTimeoutMs = 5_000;
const closeOptionNames: Known<{ readonly timeout?: Duration | undefined }> = { timeout: true };

function checkPath(method: string, path: string): string {
  if (typeof path !== 'string' || path === '' || path.includes('\0'))
    throw new ArgumentError(`${method} requires a file path, got ${show(path)}`);
  return path;
}

/** An in-process cache that is replicated to all other nodes. Create it with `createCache`. */
export class Cache<V = unknown> extends Namespace<V> {
  readonly #saver: Saver;

  /** @internal */
  constructor(driver: Driver) {
    super(driver, '', driver.options.fill, undefined);
    this.#saver = new Saver(driver);
  }

  /** @internal Starts a cache. `prepare` can add listeners before the data of the peers arrives. */
  static async open<V>(options: CacheOptions, prepare?: (cache: Cache<V>) => void): Promise<Cache<V>> {
    const driver = new Driver(resolveOptions(options));
    const cache = new Cache<V>(driver);
    prepare?.(cache);
    await driver.start();
    return cache;
  }

  /** This node's id. */
  get peerId(): string {
    return this.driver.peerId;
  }

  /** Returns the live members, starting with this node. */
  members(): readonly BusMember[] {
    return this.driver.network.members();
  }

  /**
   * Resolves once this node has the data that the cluster held when the node joined, as far as it fits the limits that
   * you have set so far. If you set `members`, also waits until it has the data from that many members. Rejects if the
   * cache closes first, or with `join-failed` after `timeout`.
   */
  ready(options?: ReadyOptions): Promise<void> {
    return options === undefined ? this.driver.ready : waitUntilReady(this.driver, options);
  }

  override stats(): CacheStats {
    const { replica, loader, tier } = this.driver.parts;
    const { store } = replica;
    const { entries } = store;
    return {
      keys: entries.size,
      bytes: entries.bytes,
      ...store.spaces.counters(),
      namespaces: Object.fromEntries(Array.from(store.spaces.all(), (space) => [space.name, statsOf(space)])),
      fills: loader.fills,
      fillsInFlight: loader.inFlight,
      tombstones: store.tombstones,
      late: store.late,
      uncertain: store.uncertain,
      members: this.members().length,
      storeHits: tier?.hits ?? 0,
      storeMisses: tier?.misses ?? 0,
      storePending: tier?.pending ?? 0,
      ...replica.replicator.stats,
      ...this.driver.network.stats(),
    };
  }

  /**
   * Sends this node's pending changes to its peers, and waits until they have reached the second tier, if there is one.
   *
   * With `peers: true`, also waits until the connected peers have applied the changes, so that their reads reflect
   * them. Returns false if a peer has not confirmed them within `timeout`, or if this node has lost contact with all
   * its peers. The changes are still delivered later in that case.
   *
   * Rejects with a `CacheError`. The code is `store-unavailable` if the store is down or keeps failing for a key, in
   * which case the writes stay queued. It is `writes-lost` if values were evicted before they could be saved.
   */
  flush(): Promise<void>;
  flush(options: FlushOptions): Promise<boolean>;
  async flush(options?: FlushOptions): Promise<unknown> {
    const timeoutMs = options === undefined ? undefined : resolveFlush(options);
    const [isConfirmed] = await Promise.all([flushChanges(this.driver, timeoutMs), this.driver.parts.tier?.flush()]);
    return options === undefined ? undefined : isConfirmed;
  }

  /**
   * Saves the cache to a file and returns the number of entries. The file contains the same data that a joining node
   * would receive, so it excludes namespaces with `mode: 'invalidate'`. An existing file is replaced only after the new
   * file is complete.
   */
  async save(path: string): Promise<number> {
    return this.#saver.save(checkPath('save', path));
  }

  /**
   * Loads a file written by `save`. A new node first waits for the cluster's data. Newer writes and deletions take
   * precedence over the file, and expired values are skipped.
   *
   * Returns the number of values loaded, or undefined if the file does not exist. If the file is invalid, loads nothing
   * and rejects with a `CacheError` with code `damaged-file`. A file that is modified in place while it is loading may
   * be partially loaded.
   */
  async load(path: string): Promise<number | undefined> {
    return this.#saver.load(checkPath('load', path));
  }

  on<E extends keyof CacheEvents>(event: E, listener: (...args: CacheEvents[E]) => void): this {
    checkOneOf('event', event, Object.keys(eventNames));
    if (typeof listener !== 'function') throw new ArgumentError(`listener must be a function, got ${show(listener)}`);
    this.driver.events.on(event, listener as never);
    return this;
  }

  off<E extends keyof CacheEvents>(event: E, listener: (...args: CacheEvents[E]) => void): this {
    this.driver.events.off(event, listener as never);
    return this;
  }

  /**
   * Shuts down gracefully: hands off this node's data, leaves the cluster and frees all memory within `timeout`
   * (default 5 s).
   *
   * As soon as you call `close`, reads and writes throw a `closed` error. Running fillers have their signal aborted,
   * and their callers receive either `closed` or a stale value within its grace period. `stats`, `members`, `ready`,
   * `on` and `off` keep working. Additional calls to `close` wait for the first call to finish.
   */
  override async close(options: { readonly timeout?: Duration | undefined } = {}): Promise<void> {
    checkKnownOptions(options, closeOptionNames, 'close');
    await this.driver.close(toTimerMs(options.timeout ?? defaultCloseTimeoutMs, 'timeout', { minMs: 0 }));
  }

  override [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Starts a cache. Resolves once it is listening and has its peers' data, or after about three seconds at most. Peer
 * discovery and a longer transfer continue in the background; await `ready()` to wait for the transfer.
 *
 * Rejects with an `ArgumentError` if an option is invalid, or with a `CacheError` with code `address-in-use` or
 * `cannot-listen`.
 */
export function createCache<V = unknown>(options: CacheOptions = {}): Promise<Cache<V>> {
  return Cache.open<V>(options);
}
