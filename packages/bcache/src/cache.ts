import { ArgumentError, type Known, show } from '@dcache/base';
import { Namespace } from './api/namespace.js';
import { type NamespaceStats, statsOf } from './api/namespace-stats.js';
import { checkKnown, oneOf } from './arguments/argument.js';
import { type Duration, toTimerMs } from './arguments/duration.js';
import type { BusMember, BusStats } from './bus/bus.js';
import type { ReplicatorStats } from './core/replication/effects.js';
import { type CacheEvents, eventNames } from './events/events.js';
import { Driver } from './node/driver.js';
import { type ReadyOptions, waitUntilReady } from './node/ready.js';
import { type CacheOptions, resolveOptions } from './options.js';
import { Saver } from './saved/saver.js';

/** The figures of all namespaces together, and those of this node. */
export interface CacheStats extends NamespaceStats, ReplicatorStats, BusStats {
  /** The figures of each namespace by its name; that of the cache itself is `''`. */
  readonly namespaces: Readonly<Record<string, NamespaceStats>>;
  readonly fills: number;
  readonly fillsInFlight: number;
  /** Deletions and invalidated tags that are remembered. */
  readonly tombstones: number;
  /** Updates that were older than what this node had. */
  readonly late: number;
  /** Values that this node has refused because it may have forgotten a newer version. Each can cause a miss. */
  readonly uncertain: number;
  readonly members: number;
  /** Values from the second tier, and keys that it did not have. */
  readonly storeHits: number;
  readonly storeMisses: number;
  /** Writes that the second tier does not have yet. */
  readonly storePending: number;
}

const closeNames: Known<{ readonly timeout?: Duration | undefined }> = { timeout: true };

function checkPath(method: string, path: string): string {
  if (typeof path !== 'string' || path === '' || path.includes('\0'))
    throw new ArgumentError(`${method} takes the path of a file, got ${show(path)}`);
  return path;
}

/** A cache that this process shares with all other nodes. Made by `createCache`. */
export class Cache<V = unknown> extends Namespace<V> {
  readonly #saver: Saver;

  /** @internal */
  constructor(driver: Driver) {
    super(driver, '', driver.options.fill, undefined);
    this.#saver = new Saver(driver);
  }

  /** This node's id. */
  get peerId(): string {
    return this.driver.peerId;
  }

  /** The living members, this node first. */
  members(): readonly BusMember[] {
    return this.driver.network.members();
  }

  /**
   * Resolves when this node has the data that the cluster had when it joined. With `members` it also waits until this
   * node has the data of that many members. Rejects if the cache is closed before, and with `join-failed` after
   * `timeout`.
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
   * Resolves when the store has all previous writes, or at once without a `store`. Rejects with a `CacheError`
   * `store-unavailable` if the store is down; the writes wait for it. Rejects with `writes-lost` if the cache has evicted
   * values before the store had taken them.
   */
  async flush(): Promise<void> {
    await this.driver.parts.tier?.flush();
  }

  /**
   * Saves the data that a new node would get to a file. An existing file is replaced when the new one is complete.
   * Returns the number of entries. Namespaces with `mode: 'invalidate'` are left out.
   */
  async save(path: string): Promise<number> {
    return this.#saver.save(checkPath('save', path));
  }

  /**
   * Loads a file of `save`, after a new node has received the data of its pool.
   * Later writes and deletions win, and expired values are left out. Returns the number of
   * loaded values, or undefined if there is no such file. Rejects with a `CacheError` `damaged-file`; then nothing was
   * loaded.
   */
  async load(path: string): Promise<number | undefined> {
    return this.#saver.load(checkPath('load', path));
  }

  on<E extends keyof CacheEvents>(event: E, listener: (...args: CacheEvents[E]) => void): this {
    oneOf('on', event, Object.keys(eventNames));
    if (typeof listener !== 'function') throw new ArgumentError(`a listener is a function, got ${show(listener)}`);
    this.driver.events.on(event, listener as never);
    return this;
  }

  off<E extends keyof CacheEvents>(event: E, listener: (...args: CacheEvents[E]) => void): this {
    this.driver.events.off(event, listener as never);
    return this;
  }

  /**
   * Passes its data on, leaves the cluster and frees all memory, within `timeout`. Default 5 s.
   *
   * From the call on, reads and writes throw `closed`. The signal of a running filler is aborted. Its callers get
   * `closed`, or an expired value within its grace. `stats`, `members`, `ready`, `on` and `off` still work. Further
   * calls return when the first one has ended.
   */
  override async close(options: { readonly timeout?: Duration | undefined } = {}): Promise<void> {
    checkKnown(options, closeNames, 'close');
    await this.driver.close(toTimerMs(options.timeout ?? 5_000, 'timeout', 0, false));
  }

  override [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Starts a cache. Resolves when it listens and a peer has answered, or after a few seconds without an answer. The
 * search for the other peers continues. Rejects with an `ArgumentError` that names a wrong option, or with a
 * `CacheError` `address-in-use` or `cannot-listen`.
 */
export async function createCache<V = unknown>(options: CacheOptions = {}): Promise<Cache<V>> {
  const driver = new Driver(resolveOptions(options));
  const cache = new Cache<V>(driver);
  await driver.start();
  return cache;
}
