import { type InspectOptions, inspect } from 'node:util';
import { ArgumentError, redactKey, show } from '@dcache/base';
import { checkWellFormed, kindOf } from '../arguments/argument.js';
import { type Duration, toTtlMs } from '../arguments/duration.js';
import type { Entries } from '../core/memory/entries.js';
import type { Space, SpaceMode } from '../core/memory/space.js';
import { CacheError } from '../errors.js';
import type { Events } from '../events/events.js';
import { checkTags, type FillDefaults, resolveFill, type SetOptions, setNames } from '../fill/options.js';
import type { Driver } from '../node/driver.js';
import type { Replica } from '../replica/replica.js';
import { warnOfExtraArgument, warnOfPattern } from './mistaken-calls.js';
import { type CounterOptions, counterNames, iterable, maxKeyLength, noKey } from './namespace-options.js';
import { type NamespaceStats, statsOf } from './namespace-stats.js';

/**
 * The methods of a namespace that see the memory of this process only. Each returns at once. Its changes reach all other
 * nodes soon.
 *
 * All fields are private, so that `JSON.stringify`, `util.inspect` and error reporters show no values: a handler that
 * returns `cache.set(…)` would otherwise send all of them to its client.
 */
export class MemoryNamespace<V> {
  readonly #name: string;
  readonly #driver: Driver;
  #space: Space;
  #isClosed = false;
  readonly #entries: Entries;
  readonly #events: Events;
  readonly #defaults: FillDefaults;

  /** @internal */
  constructor(driver: Driver, name: string, defaults: FillDefaults, mode: SpaceMode | undefined) {
    this.#driver = driver;
    this.#name = name;
    // Kept here, because the way through the driver would slow down each hit.
    this.#entries = driver.replica.store.entries;
    this.#events = driver.events;
    this.#space = driver.replica.store.space(name);
    this.#space.isOpen = true;
    if (mode !== undefined) this.#space.mode = mode;
    this.#defaults = defaults;
  }

  /** `''` for the namespace of the cache itself. */
  get name(): string {
    return this.#name;
  }

  protected get driver(): Driver {
    return this.#driver;
  }

  protected get space(): Space {
    return this.#space;
  }

  protected get defaults(): FillDefaults {
    return this.#defaults;
  }

  /** @internal What `console.log` shows. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    const { keys, bytes } = statsOf(this.#space);
    return `${this.constructor.name} ${inspect({ name: this.name, keys, bytes }, options)}`;
  }

  /**
   * Returns the fresh value, or undefined. The type `T` is not checked. The value is frozen, unless the cache has
   * another option `copy`: copy it to change it.
   */
  get<T extends V = V>(key: string): T | undefined {
    if (typeof key !== 'string') throw noKey(key);
    let value = this.#entries.get(this.#space, key) as T | undefined;
    if (value === undefined && this.#space.isFreed) {
      this.checkOpen();
      value = this.#entries.get(this.#space, key) as T | undefined;
    }
    if (this.#events.watchesReads) this.#emitRead(key, value !== undefined);
    return value;
  }

  /** The same as `get`, without an effect on statistics, events and eviction. */
  peek(key: string): V | undefined {
    const slot = this.#find(key);
    return slot < 0 ? undefined : (this.#entries.valueAt(slot) as V);
  }

  /** Whether there is a fresh value. Has no effect on statistics and eviction. */
  has(key: string): boolean;
  has(key: string, extra?: unknown, third?: unknown): boolean {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'has', third);
    return this.peek(key) !== undefined;
  }

  /**
   * Stores a value on this node at once, and on all others soon. A `ttl` of 0 or less deletes the key. Throws a
   * `CacheError` `too-large`, which also deletes the outdated value. `not-cloneable` and an `ArgumentError` change nothing.
   */
  set(key: string, value: V, options?: SetOptions | Duration): this;
  set(key: string, value: V, options?: SetOptions | Duration, extra?: unknown): this {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'set');
    this.check(key);
    if (value === undefined)
      throw new ArgumentError(`the value of '${redactKey(key)}' is undefined, which means a miss; null is a value`);
    const write = this.#writeOptions(options);
    if (typeof value === 'object' && !Object.isExtensible(value)) this.#checkChanged(key, value);
    try {
      this.#change((replica) => {
        if (write.ttlMs <= 0) replica.delete(this.#space, key);
        else replica.set(this.#space, key, value, write);
      });
    } catch (error) {
      if (error instanceof CacheError && error.code === 'too-large') this.delete(key);
      throw error;
    }
    return this;
  }

  /**
   * Adds to a number and returns the sum. Concurrent calls on several nodes add up. A key without a value starts at 0.
   * Its `ttl` starts with the first call and is not extended by later ones, as a rate limit needs it. The value is an
   * ordinary number; `set` and `delete` end the previous count.
   */
  increment(key: string, by = 1, options?: CounterOptions | Duration): number {
    this.check(key);
    if (typeof by !== 'number' || !(Math.abs(by) <= Number.MAX_SAFE_INTEGER))
      throw new ArgumentError(`increment adds a finite number, got ${show(by)}`);
    const { ttlMs } = this.#writeOptions(options, counterNames, 'increment');
    if (ttlMs <= 0) throw new ArgumentError(`increment takes a ttl above 0, got ${ttlMs} ms`);
    this.checkReplicated('increment');
    const sum = this.#change((replica) => replica.increment(this.#space, key, by, ttlMs));
    if (sum === undefined)
      throw new ArgumentError(
        `increment takes a key whose value and sum are safe numbers; '${redactKey(key)}' holds ${kindOf(this.peek(key))}`,
      );
    return sum;
  }

  /** Deletes a key on all nodes. Returns whether this node held a value. */
  delete(key: string): boolean;
  delete(key: string, extra?: unknown, third?: unknown): boolean {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'delete', third);
    this.check(key);
    return this.#change((replica) => replica.delete(this.#space, key));
  }

  /**
   * Deletes all keys that begin with `prefix`, on all nodes. Returns how many of them this node held. It visits every
   * key of the namespace. If you need it often, use a tag.
   */
  deletePrefix(prefix: string): number;
  deletePrefix(prefix: string, extra?: unknown, third?: unknown): number {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'deletePrefix', third);
    if (typeof prefix !== 'string' || prefix === '')
      throw new ArgumentError(
        `deletePrefix takes a string of one character or more, got ${show(prefix)}; clear deletes all`,
      );
    this.check(prefix);
    warnOfPattern(this.#driver.reporter, prefix);
    return this.#change((replica) => replica.deletePrefix(this.#space, prefix));
  }

  /** Returns how many milliseconds the value stays fresh: Infinity without a limit, undefined without a value. */
  ttl(key: string): number | undefined {
    const slot = this.#find(key);
    if (slot < 0 || !this.#entries.holdsValue(this.#space, key)) return undefined;
    const leftMs = this.#entries.deadlineAt(slot) - this.#driver.options.clock.monotonicMs();
    // The reads of one turn of the event loop share a time, which can be older than this one.
    return leftMs > 0 ? leftMs : undefined;
  }

  /**
   * Sets a new time to live for a value on all nodes, and changes nothing else. Default: the `ttl` of the cache. 0 or
   * less deletes the key. Returns whether there was a fresh value. Counters are refused, because their time starts with
   * the first change.
   */
  touch(key: string, ttl?: Duration): boolean {
    this.check(key);
    if (this.#driver.replica.store.counters.has(this.#entries.findFresh(this.#space, key)))
      throw new ArgumentError(
        `touch does not accept a counter, because its time starts with the first change; '${redactKey(key)}' is one`,
      );
    const ttlMs = ttl === undefined ? this.#defaults.ttlMs : toTtlMs(ttl, 'ttl', this.#defaults.onSeconds);
    return this.#change((replica) =>
      ttlMs <= 0 ? replica.delete(this.#space, key) : replica.touch(this.#space, key, ttlMs),
    );
  }

  /** Deletes all keys of this namespace on all nodes. */
  clear(): void;
  clear(extra?: unknown): void {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'clear');
    this.checkOpen();
    this.#change((replica) => replica.clear(this.#space));
  }

  /** Returns the values of the keys that have one. */
  getMany(keys: Iterable<string>): Map<string, V> {
    this.checkOpen();
    const found = new Map<string, V>();
    for (const key of iterable('getMany', 'keys', keys)) {
      const value = this.get(key);
      if (value !== undefined) found.set(key, value);
    }
    return found;
  }

  /** Calls `set` for each entry. If one throws, the entries before it stay. */
  setMany(entries: Iterable<readonly [key: string, value: V]>, options?: SetOptions | Duration): this {
    this.checkOpen();
    for (const entry of iterable('setMany', '[key, value]', entries)) {
      if (!Array.isArray(entry)) throw new ArgumentError(`setMany takes entries [key, value], got ${kindOf(entry)}`);
      this.set(entry[0], entry[1], options);
    }
    return this;
  }

  /** Returns how many of the keys this node held. */
  deleteMany(keys: Iterable<string>): number;
  deleteMany(keys: Iterable<string>, extra?: unknown, third?: unknown): number {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'deleteMany', third);
    this.checkOpen();
    let count = 0;
    for (const key of iterable('deleteMany', 'keys', keys)) if (this.delete(key)) count++;
    return count;
  }

  /** Iterates over the keys with a fresh value, in any order. */
  keys(): IterableIterator<string>;
  keys(extra?: unknown): IterableIterator<string> {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'keys');
    this.checkOpen();
    return this.#entries.keysOf(this.#space);
  }

  /** Deletes all values with one of the tags, on all nodes. Each namespace has its own tags. */
  invalidateTags(tags: string | readonly string[]): void;
  invalidateTags(tags: string | readonly string[], extra?: unknown, third?: unknown): void {
    if (extra !== undefined) warnOfExtraArgument(this.#driver.reporter, 'invalidateTags', third);
    const all = checkTags(typeof tags === 'string' ? [tags] : tags);
    this.checkOpen();
    this.#change((replica) => {
      for (const tag of all) replica.invalidate(this.#space, tag);
    });
  }

  /** The figures of this namespace on this node. */
  stats(): NamespaceStats {
    return statsOf(this.#space);
  }

  /**
   * Frees the namespace and its values on this node. After that, the methods of this object throw `closed`. The other
   * nodes keep their values. Call `clear` before it to delete them everywhere.
   */
  async close(): Promise<void> {
    if (this.#isClosed || this.#driver.isClosed) return;
    this.checkOpen();
    this.#isClosed = true;
    const space = this.#space;
    this.#space = this.#driver.replica.store.spaces.none;
    this.#driver.closeNamespace(space);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #change<T>(change: (replica: Replica) => T): T {
    this.#driver.advance();
    const result = change(this.#driver.replica);
    this.#driver.changed();
    return result;
  }

  #writeOptions(
    options: SetOptions | Duration | undefined,
    known: Readonly<Record<string, true>> = setNames,
    of = 'set',
  ): FillDefaults {
    if (options === undefined) return this.#defaults;
    if (typeof options === 'object') return resolveFill(options, this.#defaults, known, of);
    return { ...this.#defaults, ttlMs: toTtlMs(options, 'ttl', this.#defaults.onSeconds) };
  }

  /** Without strict mode, an assignment to a frozen object is ignored, so the value is stored as it was. */
  #checkChanged(key: string, value: V): void {
    const slot = this.#entries.findFresh(this.#space, key);
    if (slot >= 0 && this.#entries.storedAt(slot).value === value) this.#driver.reporter.unchanged(key);
  }

  #emitRead(key: string, isHit: boolean): void {
    // A closing cache still holds its values for other nodes.
    this.checkOpen();
    this.#events.emitNow(isHit ? 'hit' : 'miss', { namespace: this.name, key });
  }

  /** The slot of a fresh value, or -1. */
  #find(key: string): number {
    if (typeof key !== 'string') throw noKey(key);
    const slot = this.#entries.findFresh(this.#space, key);
    if (slot >= 0 && !this.#events.watchesReads) return slot;
    const { isFreed } = this.#space;
    this.checkOpen();
    return isFreed ? this.#entries.findFresh(this.#space, key) : slot;
  }

  protected checkReplicated(method: string): void {
    if (this.#space.mode !== 'replicate')
      throw new ArgumentError(`${method} needs replicated values; those of '${this.name}' stay on their node`);
  }

  /** Throws for an invalid key, and after `close`. */
  protected check(key: string): void {
    if (typeof key !== 'string') throw noKey(key);
    if (key.length > maxKeyLength)
      throw new ArgumentError(`a key has at most ${maxKeyLength} characters, got ${key.length}`);
    checkWellFormed('a key', key, redactKey);
    this.checkOpen();
  }

  /** Throws after `close`. */
  protected checkOpen(): void {
    if (this.#driver.isClosed) throw new CacheError('closed', 'the cache was closed');
    if (!this.#space.isFreed) return;
    if (this.#isClosed) throw new CacheError('closed', `the namespace ${show(this.name)} was closed`);
    // Another object with this name was closed.
    this.#space = this.#driver.replica.store.spaces.present(this.#space);
    this.#space.isOpen = true;
  }
}
