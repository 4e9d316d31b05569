import { ArgumentError, redactKey, show } from '@dcache/base';
import { checkWellFormed, kindOf, oneOf } from '../arguments/argument.js';
import type { Duration } from '../arguments/duration.js';
import { noLimits, resolveLimits } from '../arguments/limits.js';
import { versionMark } from '../arguments/version-mark.js';
import type { ManyFiller } from '../fill/batch.js';
import {
  type Filler,
  type FillOptions,
  fillNames,
  resolveDefaults,
  resolveFill,
  type SureFiller,
} from '../fill/options.js';
import { type WrapOptions, type Wrapped, type WrapTarget, wrapFunction } from '../fill/wrap.js';
import type { Count, Counted } from '../update/count.js';
import { type SureUpdater, type UpdateOptions, type Updater, updateNames } from '../update/options.js';
import { ownText } from '../value/own-text.js';
import { AsyncNamespace } from './async-namespace.js';
import { MemoryNamespace } from './memory-namespace.js';
import { type Filled, fillOptions, iterable, type NamespaceOptions, namespaceNames } from './namespace-options.js';

/**
 * Keys and values under one name. The methods that return a promise may wait for fillers, other nodes and the second
 * tier. All others never leave the process.
 *
 * A wrong argument or option is an `ArgumentError`. After `close`, every method throws a `CacheError` `closed`, or
 * rejects with it.
 */
export class Namespace<V = unknown> extends MemoryNamespace<V> {
  #async: AsyncNamespace<V> | undefined;

  /**
   * The methods for values that may be in the second tier only. All other methods that return a value at once see the
   * memory of this process, and those that return a promise also the second tier.
   */
  get async(): AsyncNamespace<V> {
    this.#async ??= new AsyncNamespace(this, async (keys) => {
      for (const key of keys) this.check(key);
      return this.driver.parts.loader.recoverMany<V>(this.space, keys);
    });
    return this.#async;
  }

  /**
   * Changes a value and returns the new one. No change is lost if several nodes update a key at the same time: the
   * functions run one after the other, and each gets the result of the one before. `updater` gets a copy of the value
   * that it may change, or undefined for a missing key. If it returns undefined, the key is deleted.
   *
   * The value keeps its `ttl`, `grace` and `tags`, unless `options` contain others. Rejects with the error of `updater`;
   * then nothing has changed. If a node fails meanwhile, `updater` can run again.
   */
  update<T extends V = V>(key: string, updater: SureUpdater<T>, options?: UpdateOptions | Duration): Promise<T>;
  update<T extends V = V>(key: string, updater: Updater<T>, options?: UpdateOptions | Duration): Promise<T | undefined>;
  async update(key: string, updater: Updater<V>, given: UpdateOptions | Duration = {}): Promise<V | undefined> {
    this.check(key);
    if (typeof updater !== 'function')
      throw new ArgumentError(`update takes a function from the old value to the new one, got ${kindOf(updater)}`);
    this.checkReplicated('update');
    const options = typeof given === 'object' ? given : { ttl: given };
    const { ttlMs, graceMs, tags, hardTimeoutMs } = resolveFill(options, this.defaults, updateNames, 'update');
    const own = {
      ...(options.ttl === undefined ? {} : { ttlMs }),
      ...(options.grace === undefined ? {} : { graceMs }),
      ...(options.tags === undefined ? {} : { tags }),
    };
    const update = { space: this.space, key, updater, given: own, defaults: this.defaults };
    return this.driver.parts.updates.update(update, hardTimeoutMs, options.signal);
  }

  /** @internal For `RateLimiter`. */
  async count(key: string, change: Count): Promise<Counted> {
    this.check(key);
    this.checkReplicated('a rate limit');
    this.driver.advance();
    const counted = await this.driver.parts.coordinator.count(this.name, key, change);
    if (counted === undefined)
      throw new ArgumentError(
        `a rate limit needs a key that holds a number; '${redactKey(key)}' holds ${kindOf(this.peek(key))}`,
      );
    return counted;
  }

  /**
   * Returns the value, or calls `filler` and stores its result. One filler runs for all concurrent callers: in this
   * process, and in the whole cluster while its members agree on the living ones. During a partition, one runs on each
   * side.
   *
   * Rejects with the error of the filler, unless there is an expired value within its grace; with `fill-timeout`; with
   * the reason of `signal`; or with `closed`. If a peer fails, this node runs the filler itself. The options, which may be
   * a time to live alone, are checked only if there is no fresh value.
   *
   * In a cache without a type of its own, the result has the type of what the filler returns.
   */
  getOrSet<T extends V>(key: string, filler: SureFiller<T>, options?: FillOptions | Duration): Promise<Filled<V, T>>;
  getOrSet<T extends V>(
    key: string,
    filler: Filler<T>,
    options?: FillOptions | Duration,
  ): Promise<Filled<V, T> | undefined>;
  getOrSet(key: string, filler: Filler<V>, given?: FillOptions | Duration): Promise<V | undefined> {
    const options = fillOptions(given);
    let value: V | undefined;
    try {
      value = this.get(key);
    } catch (error) {
      return Promise.reject(error);
    }
    const isHit = value !== undefined && typeof filler === 'function';
    if (isHit && (options?.refreshAhead ?? this.defaults.refreshAhead) === 0) return Promise.resolve(value);
    return this.#getOrSet(key, value, filler, options);
  }

  /**
   * Returns the values of all keys that have one. `filler` is called once, with the keys that are missing and that no
   * other caller or node fills at the moment. The result also contains the values of those. `options` are those of
   * `getOrSet`, for each value.
   */
  getOrSetMany<T extends V = V>(
    keys: Iterable<string>,
    filler: ManyFiller<T>,
    options?: FillOptions | Duration,
  ): Promise<Map<string, Filled<V, T>>>;
  async getOrSetMany(
    keys: Iterable<string>,
    filler: ManyFiller<V>,
    given?: FillOptions | Duration,
  ): Promise<Map<string, V>> {
    const options = fillOptions(given);
    const all = [...new Set(iterable('getOrSetMany', 'keys', keys))];
    for (const key of all) this.check(key);
    if (typeof filler !== 'function')
      throw new ArgumentError(`getOrSetMany takes a function as its filler, got ${kindOf(filler)}`);
    const fill = resolveFill(options, this.defaults, fillNames, 'getOrSetMany');
    const found = this.getMany(all);
    const missing = all.filter((key) => !found.has(key));
    if (missing.length === 0) return found;
    const loaded = await this.driver.parts.loader.loadMany(this.space, missing, filler, fill, options?.signal);
    for (const [index, key] of missing.entries()) if (loaded[index] !== undefined) found.set(key, loaded[index]);
    return new Map(all.flatMap((key) => (found.has(key) ? [[key, found.get(key)!]] : [])));
  }

  /** The same as `getOrSet`, with a time to live instead of options. */
  getWithFiller(key: string, filler: SureFiller<V>, ttl?: Duration): Promise<V>;
  getWithFiller(key: string, filler: Filler<V>, ttl?: Duration): Promise<V | undefined>;
  getWithFiller(key: string, filler: Filler<V>, ttl?: Duration): Promise<V | undefined> {
    return this.getOrSet(key, filler, ttl === undefined ? {} : { ttl });
  }

  /**
   * Returns a function that caches the results of `load`. The default key consists of the function's name, a hash of
   * its source, and its arguments. `name` replaces the first two, and `key` all of them. One of both is required if the
   * default is ambiguous: for a function without a name, and for two functions with the same source. `key` is required
   * for arguments that are functions or hide their data.
   *
   * `delete` of the returned function takes the same arguments, and deletes their result.
   */
  wrap<A extends readonly unknown[], T extends V = V, B extends A = A>(
    load: (...args: A) => T | Promise<T>,
    options?: WrapOptions<B, T> | Duration,
  ): Wrapped<A, Filled<V, T>>;
  wrap<A extends readonly unknown[], T extends V = V, B extends A = A>(
    load: (...args: A) => T | undefined | Promise<T | undefined>,
    options?: WrapOptions<B, T | undefined> | Duration,
  ): Wrapped<A, Filled<V, T> | undefined>;
  wrap<A extends readonly unknown[]>(
    load: (...args: A) => V | undefined | Promise<V | undefined>,
    options?: WrapOptions<A, V | undefined> | Duration,
  ): Wrapped<A, V | undefined> {
    const target: WrapTarget<V> = {
      wrapped: this.driver.wrappedIn(this.name),
      getOrSet: (key, filler, fill) => this.getOrSet(key, filler, fill),
      delete: (key) => this.delete(key),
      check: (fill) => void resolveFill(fill, this.defaults, fillNames, 'wrap'),
    };
    return wrapFunction(target, load, fillOptions(options) ?? {});
  }

  /** Returns the keys under another name, in the same memory. All nodes should pass the same options for a name. */
  namespace<T = V>(name: string, options: NamespaceOptions = {}): Namespace<T> {
    if (typeof name !== 'string' || name === '' || name.length > 1024)
      throw new ArgumentError(`namespace takes a name of 1 to 1024 characters, got ${show(name)}`);
    checkWellFormed('namespace', name);
    this.checkOpen();
    const defaults = resolveDefaults(options, this.defaults, namespaceNames, 'namespace');
    const mode = options.mode === undefined ? undefined : oneOf('mode', options.mode, ['replicate', 'invalidate']);
    const { maxKeys, maxBytes, version } = options;
    const own = `${name}${versionMark(version)}`;
    const full = ownText(this.name === '' ? own : `${this.name}:${own}`);
    const limits =
      maxKeys === undefined && maxBytes === undefined ? undefined : resolveLimits({ maxKeys, maxBytes }, noLimits);
    const namespace = new Namespace<T>(this.driver, full, defaults, mode);
    if (limits !== undefined) this.driver.limit(full, limits);
    return namespace;
  }

  /** Not async: each async function would delay the result by three more promises. */
  #getOrSet(
    key: string,
    value: V | undefined,
    filler: Filler<V>,
    options: FillOptions | undefined,
  ): Promise<V | undefined> {
    try {
      this.check(key);
      if (typeof filler !== 'function')
        throw new ArgumentError(`getOrSet takes a function as its filler, got ${kindOf(filler)}`);
      const fill = resolveFill(options, this.defaults, fillNames, 'getOrSet');
      if (value === undefined) return this.driver.parts.loader.load(this.space, key, filler, fill, options?.signal);
      if (fill.refreshAhead > 0) this.driver.parts.loader.refreshAhead(this.space, key, filler, fill);
      return Promise.resolve(value);
    } catch (error) {
      return Promise.reject(error);
    }
  }
}
