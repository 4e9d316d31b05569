import { ArgumentError, isDuration, redactKey, show } from '#base';
import { checkOneOf, checkWellFormed, kindOf } from '../arguments/argument.ts';
import type { Duration } from '../arguments/duration.ts';
import { noLimits, resolveLimits } from '../arguments/limits.ts';
import { versionSuffix } from '../arguments/version-mark.ts';
import type { ManyFiller } from '../fill/batch.ts';
import {
  type Filler,
  type FillOptions,
  fillOptionNames,
  resolveDefaults,
  resolveFill,
  type SureFiller,
} from '../fill/options.ts';
import { type WrapOptions, type Wrapped, type WrapTarget, wrapFunction } from '../fill/wrap.ts';
import type { Count, Counted } from '../update/count.ts';
import { type SureUpdater, type UpdateOptions, type Updater, updateOptionNames } from '../update/options.ts';
import { detachedCopy } from '../value/own-text.ts';
import { AsyncNamespace } from './async-namespace.ts';
import { MemoryNamespace } from './memory-namespace.ts';
import { afterOptionsError } from './mistaken-calls.ts';
import {
  checkIterable,
  type Filled,
  maxKeyLength,
  type NamespaceOptions,
  namespaceOptionNames,
  toFillOptions,
} from './namespace-options.ts';

const maxNameLength = 1024;

/**
 * A named set of keys and values. Methods that return a promise may wait for fillers, other nodes or the second tier.
 * Synchronous methods never wait for the network.
 *
 * An invalid argument or option causes an `ArgumentError`. After `close`, every method throws or rejects with a
 * `CacheError` with code `closed`.
 */
export class Namespace<V = unknown> extends MemoryNamespace<V> {
  #async: AsyncNamespace<V> | undefined;

  /**
   * Asynchronous methods that also find values stored only in the second tier. As a rule, synchronous methods see only
   * this process's memory, while methods that return a promise also check the second tier.
   */
  get async(): AsyncNamespace<V> {
    this.#async ??= new AsyncNamespace(this, async (keys) => {
      for (const key of keys) this.check(key);
      return this.driver.parts.loader.recoverMany<V>(this.space, keys);
    });
    return this.#async;
  }

  /**
   * Performs a read-modify-write and returns the new value. Concurrent updates from different nodes are not lost: the
   * updaters run one at a time, and each receives the previous result. `updater` receives a mutable copy of the value,
   * or undefined if the key is missing. Return undefined to delete the key.
   *
   * The value keeps its `ttl`, `grace` and `tags` unless you override them in `options`. If `updater` throws, the call
   * rejects with that error and the value is unchanged. `updater` may run again if a node fails during the update.
   */
  update<T extends V = V>(key: string, updater: SureUpdater<T>, options?: UpdateOptions | Duration): Promise<T>;
  update<T extends V = V>(key: string, updater: Updater<T>, options?: UpdateOptions | Duration): Promise<T | undefined>;
  async update(
    key: string,
    updater: Updater<V>,
    optionsOrTtl: UpdateOptions | Duration = {},
    extra?: unknown,
  ): Promise<V | undefined> {
    if (extra !== undefined) throw afterOptionsError('update');
    this.check(key);
    if (typeof updater !== 'function')
      throw new ArgumentError(`updater must be a function that returns the new value, got ${kindOf(updater)}`);
    this.checkReplicated('update');
    const options =
      typeof optionsOrTtl === 'object' && !isDuration(optionsOrTtl) ? optionsOrTtl : { ttl: optionsOrTtl };
    const { ttlMs, graceMs, tags, hardTimeoutMs } = resolveFill(options, this.defaults, updateOptionNames, 'update');
    const overrides = {
      ...(options.ttl === undefined ? {} : { ttlMs }),
      ...(options.grace === undefined ? {} : { graceMs }),
      ...(options.tags === undefined ? {} : { tags }),
    };
    this.driver.replica.store.requireRoomFor(this.space);
    const update = { space: this.space, key, updater, given: overrides, defaults: this.defaults };
    return this.driver.parts.updates.update(update, hardTimeoutMs, options.signal);
  }

  /** @internal Changes a rate limit counter through the node that coordinates its key. */
  async count(key: string, change: Count): Promise<Counted> {
    this.check(key);
    this.checkReplicated('a rate limit');
    this.driver.advance();
    const result = await this.driver.parts.coordinator.count(this.name, key, change);
    if (result === undefined)
      throw new ArgumentError(
        `a rate limit key must hold a number, but '${redactKey(key)}' holds ${kindOf(this.peek(key))}`,
      );
    return result;
  }

  /**
   * Returns the cached value. On a miss, calls `filler` and stores its result (read-through caching).
   *
   * Concurrent callers share one filler call (single-flight), which prevents a cache stampede. This applies across the
   * whole cluster as long as the nodes agree on which members are alive. During a network partition, one filler runs on
   * each side. If a peer fails, this node runs the filler itself.
   *
   * If the filler fails, the call rejects with its error, unless a stale value is still within its grace period. It can
   * also reject with `fill-timeout`, `closed`, or the abort reason of `signal`.
   *
   * You can pass a TTL instead of an options object. Options are validated only if there is no fresh value. In an
   * untyped cache, the result has the filler's return type.
   */
  getOrSet<T extends V>(key: string, filler: SureFiller<T>, options?: FillOptions | Duration): Promise<Filled<V, T>>;
  getOrSet<T extends V>(
    key: string,
    filler: Filler<T>,
    options?: FillOptions | Duration,
  ): Promise<Filled<V, T> | undefined>;
  getOrSet(
    key: string,
    filler: Filler<V>,
    optionsOrTtl?: FillOptions | Duration,
    extra?: unknown,
  ): Promise<V | undefined> {
    if (extra !== undefined) return Promise.reject(afterOptionsError('getOrSet'));
    // Read the options together and before any call, so that V8 checks the object's shape only once.
    let refreshAhead: number | boolean = this.defaults.refreshAhead;
    let isObserved = false;
    if (typeof optionsOrTtl === 'object' && optionsOrTtl !== null) {
      // A `Temporal.Duration` has none of these properties.
      const options = optionsOrTtl as FillOptions;
      if (options.forceRefresh) return this.#getOrSet(key, undefined, filler, options);
      refreshAhead = options.refreshAhead ?? refreshAhead;
      isObserved = options.onOutcome !== undefined;
    }
    let value: V | undefined;
    try {
      value = this.get(key);
    } catch (error) {
      return Promise.reject(error);
    }
    // An invalid filler takes the slow path even on a hit, so that it is reported.
    const isHit = value !== undefined && typeof filler === 'function';
    if (isHit && refreshAhead === 0 && !isObserved) return Promise.resolve(value);
    return this.#getOrSet(key, value, filler, toFillOptions(optionsOrTtl));
  }

  /**
   * The batch version of `getOrSet`. Calls `filler` once with the missing keys, excluding any that another caller or
   * node is already filling. The result contains every key that has a value, including keys filled elsewhere. `options`
   * are the same as for `getOrSet` and apply to each value.
   */
  getOrSetMany<T extends V = V>(
    keys: Iterable<string>,
    filler: ManyFiller<T>,
    options?: FillOptions | Duration,
  ): Promise<Map<string, Filled<V, T>>>;
  async getOrSetMany(
    keys: Iterable<string>,
    filler: ManyFiller<V>,
    optionsOrTtl?: FillOptions | Duration,
    extra?: unknown,
  ): Promise<Map<string, V>> {
    if (extra !== undefined) throw afterOptionsError('getOrSetMany');
    const options = toFillOptions(optionsOrTtl);
    const uniqueKeys = [...new Set(checkIterable('getOrSetMany', 'keys', keys))];
    for (const key of uniqueKeys) this.check(key);
    if (typeof filler !== 'function')
      throw new ArgumentError(`the getOrSetMany filler must be a function, got ${kindOf(filler)}`);
    const fill = resolveFill(options, this.defaults, fillOptionNames, 'getOrSetMany');
    const values = options?.forceRefresh ? new Map<string, V>() : this.getMany(uniqueKeys);
    if (options?.onOutcome !== undefined) for (const key of values.keys()) options.onOutcome('hit', key);
    const missingKeys = uniqueKeys.filter((key) => !values.has(key));
    if (fill.refreshAhead > 0) this.driver.parts.loader.refreshManyAhead(this.space, [...values.keys()], filler, fill);
    if (missingKeys.length === 0) return values;
    const loadedValues = await this.driver.parts.loader.loadMany(this.space, missingKeys, filler, fill, options);
    for (const [index, key] of missingKeys.entries())
      if (loadedValues[index] !== undefined) values.set(key, loadedValues[index]);
    // Restore the order of the requested keys.
    return new Map(uniqueKeys.flatMap((key) => (values.has(key) ? [[key, values.get(key)!]] : [])));
  }

  /** Like `getOrSet`, but the result always has the cache's value type. */
  getWithFiller(key: string, filler: SureFiller<V>, options?: FillOptions | Duration): Promise<V>;
  getWithFiller(key: string, filler: Filler<V>, options?: FillOptions | Duration): Promise<V | undefined>;
  getWithFiller(key: string, filler: Filler<V>, options?: FillOptions | Duration): Promise<V | undefined> {
    return this.getOrSet(key, filler, options);
  }

  /**
   * Memoizes `load`: returns a function that caches its results. By default, the cache key is built from the function's
   * name, a hash of its source code, and its arguments. Set `name` to replace the name and hash, and `key` to replace
   * the arguments.
   *
   * You must set `name` if you set `key`, if the function is anonymous or bound, or if two functions have the same
   * source. You must set `key` if an argument is a function or an object that hides its data.
   *
   * To invalidate a result, call `delete` on the returned function with the same arguments.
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
    options: WrapOptions<A, V | undefined> | Duration = {},
    extra?: unknown,
  ): Wrapped<A, V | undefined> {
    if (extra !== undefined) throw afterOptionsError('wrap');
    const target: WrapTarget<V> = {
      wrapped: this.driver.wrappedIn(this.name),
      getOrSet: (key, filler, fill) => this.getOrSet(key, filler, fill),
      delete: (key) => this.delete(key),
      check: (fill) => void resolveFill(fill, this.defaults, fillOptionNames, 'wrap'),
    };
    return wrapFunction(target, load, toFillOptions(options)!);
  }

  /**
   * Returns a namespace: a separate set of keys in the same cache. Use the same options for a given name on all nodes.
   */
  namespace<T = V>(name: string, options: NamespaceOptions = {}): Namespace<T> {
    if (typeof name !== 'string' || name === '' || name.length > maxNameLength)
      throw new ArgumentError(`namespace name must be 1 to ${maxNameLength} characters, got ${show(name)}`);
    checkWellFormed('namespace', name);
    this.checkOpen();
    const defaults = resolveDefaults(options, this.defaults, namespaceOptionNames, 'namespace');
    const mode = options.mode === undefined ? undefined : checkOneOf('mode', options.mode, ['replicate', 'invalidate']);
    const { maxKeys, maxBytes, version } = options;
    const versionedName = `${name}${versionSuffix(version)}`;
    const fullName = detachedCopy(this.name === '' ? versionedName : `${this.name}:${versionedName}`);
    if (fullName.length > maxKeyLength)
      throw new ArgumentError(
        `the name of a nested namespace must be at most ${maxKeyLength} characters including its parents, got ${fullName.length}`,
      );
    const limits =
      maxKeys === undefined && maxBytes === undefined ? undefined : resolveLimits({ maxKeys, maxBytes }, noLimits);
    const namespace = new Namespace<T>(this.driver, fullName, defaults, mode);
    if (limits !== undefined) this.driver.limit(fullName, limits);
    return namespace;
  }

  /** The slow path of `getOrSet`. It is not async, because that would delay the result by three microtasks. */
  #getOrSet(
    key: string,
    value: V | undefined,
    filler: Filler<V>,
    options: FillOptions | undefined,
  ): Promise<V | undefined> {
    try {
      this.check(key);
      if (typeof filler !== 'function')
        throw new ArgumentError(`the getOrSet filler must be a function, got ${kindOf(filler)}`);
      const fill = resolveFill(options, this.defaults, fillOptionNames, 'getOrSet');
      if (value === undefined) return this.driver.parts.loader.load(this.space, key, filler, fill, options);
      if (fill.refreshAhead > 0) this.driver.parts.loader.refreshAhead(this.space, key, filler, fill);
      options?.onOutcome?.('hit', key);
      return Promise.resolve(value);
    } catch (error) {
      return Promise.reject(error);
    }
  }
}
