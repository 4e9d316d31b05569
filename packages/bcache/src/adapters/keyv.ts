import { EventEmitter } from 'node:events';
import { ArgumentError, show } from '@dcache/base';
import type { Namespace } from '../api/namespace.js';
import { exactMs } from '../arguments/duration.js';

/** The type of a value that a store returns to Keyv. */
type Stored<T> = T | undefined;

/**
 * A store for Keyv 5 and 6, which cache-manager, NestJS and cacheable use. For a Keyv with a namespace, a key in the
 * cache is `namespace:key`, and `clear` deletes only the keys of this namespace.
 *
 * ```ts
 * const keyv = new Keyv({ store: new KeyvBcache(cache), namespace: 'users' });
 * ```
 */
export class KeyvBcache extends EventEmitter {
  /** Keyv 5 only iterates over stores whose url has a scheme that it knows. */
  readonly opts: { readonly dialect: string; readonly url: string } = { dialect: 'bcache', url: 'bcache:like-redis' };
  /** Set by Keyv. */
  namespace: string | undefined = undefined;
  readonly #cache: Namespace<unknown>;
  #isVersion6 = false;
  /**
   * Whether the store must add the namespace to keys. Keyv 6 requires this, and Keyv 5 only with `useKeyPrefix: false`. Its
   * keys then have no prefix.
   */
  #prefixes = false;

  constructor(cache: Namespace<unknown>) {
    super();
    if (typeof (cache as Partial<Namespace<unknown>> | undefined)?.getOrSet !== 'function') {
      const got = cache instanceof Promise ? 'a promise: await createCache first' : show(cache);
      throw new ArgumentError(`KeyvBcache takes a cache or one of its namespaces, got ${got}`);
    }
    this.#cache = cache;
  }

  /**
   * Only Keyv 6 reads this property, before anything else. So the getter detects the version. Undefined means that
   * times to live are relative.
   */
  get capabilities(): undefined {
    this.#isVersion6 = true;
    this.#prefixes = true;
    return undefined;
  }

  async get<T>(key: string): Promise<Stored<T>> {
    return (await this.#cache.async.get(this.#keyOf(key))) as Stored<T>;
  }

  async getMany<T>(keys: readonly string[]): Promise<Stored<T>[]> {
    const names = keys.map((key) => this.#keyOf(key));
    const found = await this.#cache.async.getMany(names);
    return names.map((name) => found.get(name) as Stored<T>);
  }

  /** `ttl` is in milliseconds. Without it, the value never expires. */
  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    this.#cache.set(this.#keyOf(key), value, ttl === undefined ? {} : { ttl: exactMs(ttl) });
    return true;
  }

  async setMany(entries: readonly { key: string; value: unknown; ttl?: number }[]): Promise<void> {
    for (const { key, value, ttl } of entries) await this.set(key, value, ttl);
  }

  async has(key: string): Promise<boolean> {
    return this.#cache.async.has(this.#keyOf(key));
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  async delete(key: string): Promise<boolean> {
    return this.#cache.delete(this.#keyOf(key));
  }

  /** Returns whether this node held the keys: for Keyv 6 each of them, for Keyv 5 any. */
  async deleteMany(keys: readonly string[]): Promise<boolean | boolean[]> {
    const deleted = keys.map((key) => this.#cache.delete(this.#keyOf(key)));
    return this.#isVersion6 ? deleted : deleted.includes(true);
  }

  async clear(): Promise<void> {
    if (this.namespace === undefined) this.#cache.clear();
    else this.#cache.deletePrefix(`${this.namespace}:`);
  }

  /** Returns the keys without the prefix that the store adds, with their values. */
  async *iterator(): AsyncGenerator<[key: string, value: unknown]> {
    const start = this.#prefixes && this.namespace !== undefined ? this.namespace.length + 1 : 0;
    for (const key of this.#keys()) {
      const value = this.#cache.peek(key);
      if (value !== undefined) yield [key.slice(start), value];
    }
  }

  /** Does nothing, because the cache belongs to the program. */
  async disconnect(): Promise<void> {}

  *#keys(): Generator<string> {
    const prefix = this.namespace === undefined ? '' : `${this.namespace}:`;
    for (const key of this.#cache.keys()) if (key.startsWith(prefix)) yield key;
  }

  #keyOf(key: string): string {
    if (this.namespace === undefined) return key;
    const prefix = `${this.namespace}:`;
    if (!key.startsWith(prefix)) this.#prefixes = true;
    return this.#prefixes ? prefix + key : key;
  }
}
