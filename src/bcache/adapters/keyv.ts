import { EventEmitter } from 'node:events';
import { ArgumentError } from '#base';
import type { Namespace } from '../api/namespace.ts';
import { exactMs } from '../arguments/duration.ts';
import { checkCache } from './check-cache.ts';

/** The type of a value that a store returns to Keyv. */
type Stored<T> = T | undefined;

/**
 * A storage adapter for Keyv 5 and 6, and therefore for cache-manager, NestJS and cacheable. If the Keyv instance has a
 * namespace, keys are stored as `namespace:key`, and `clear` deletes only the keys in that namespace.
 *
 * ```ts
 * const keyv = new Keyv({ store: new KeyvBcache(cache), namespace: 'users' });
 * ```
 */
export class KeyvBcache extends EventEmitter {
  /** Keyv 5 enables iteration only for stores whose URL scheme it recognizes. */
  readonly opts: { readonly dialect: string; readonly url: string } = { dialect: 'bcache', url: 'bcache:like-redis' };
  /** Set by Keyv. */
  namespace: string | undefined = undefined;
  readonly #cache: Namespace<unknown>;
  #isVersion6 = false;
  /**
   * Whether this store must prefix keys with the namespace. Keyv passes unprefixed keys in version 6, and in version 5
   * with `useKeyPrefix: false`.
   */
  #addsPrefix = false;

  constructor(cache: Namespace<unknown>);
  constructor(cache: Namespace<unknown>, extra?: unknown) {
    super();
    if (extra !== undefined) throw new ArgumentError('KeyvBcache takes no options; pass namespace and ttl to new Keyv');
    checkCache('KeyvBcache', cache);
    this.#cache = cache;
  }

  /**
   * Only Keyv 6 reads this property, and it does so first, which lets the getter detect the Keyv version. Returning
   * undefined tells Keyv that TTLs are relative.
   */
  get capabilities(): undefined {
    this.#isVersion6 = true;
    this.#addsPrefix = true;
    return undefined;
  }

  async get<T>(key: string): Promise<Stored<T>> {
    return (await this.#cache.async.get(this.#resolveKey(key))) as Stored<T>;
  }

  async getMany<T>(keys: readonly string[]): Promise<Stored<T>[]> {
    const cacheKeys = keys.map((key) => this.#resolveKey(key));
    const values = await this.#cache.async.getMany(cacheKeys);
    return cacheKeys.map((cacheKey) => values.get(cacheKey) as Stored<T>);
  }

  /** Stores a value. `ttl` is in milliseconds; if you omit it, the value never expires. */
  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    this.#cache.set(this.#resolveKey(key), value, ttl === undefined ? {} : { ttl: exactMs(ttl) });
    return true;
  }

  async setMany(entries: readonly { key: string; value: unknown; ttl?: number }[]): Promise<void> {
    for (const { key, value, ttl } of entries) await this.set(key, value, ttl);
  }

  async has(key: string): Promise<boolean> {
    return this.#cache.async.has(this.#resolveKey(key));
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  async delete(key: string): Promise<boolean> {
    return this.#cache.delete(this.#resolveKey(key));
  }

  /**
   * Deletes the keys. With Keyv 6, reports for each key whether this node held it. With Keyv 5, reports whether it held
   * any.
   */
  async deleteMany(keys: readonly string[]): Promise<boolean | boolean[]> {
    const results = keys.map((key) => this.#cache.delete(this.#resolveKey(key)));
    return this.#isVersion6 ? results : results.includes(true);
  }

  async clear(): Promise<void> {
    if (this.namespace === undefined) this.#cache.clear();
    else this.#cache.deletePrefix(`${this.namespace}:`);
  }

  /** Iterates over key-value pairs. Keys do not include the prefix that this store adds. */
  async *iterator(): AsyncGenerator<[key: string, value: unknown]> {
    const start = this.#addsPrefix && this.namespace !== undefined ? this.namespace.length + 1 : 0;
    for (const key of this.#keys()) {
      const value = this.#cache.peek(key);
      if (value !== undefined) yield [key.slice(start), value];
    }
  }

  /** Does nothing. Your application owns the cache and is responsible for closing it. */
  async disconnect(): Promise<void> {}

  *#keys(): Generator<string> {
    const prefix = this.namespace === undefined ? '' : `${this.namespace}:`;
    for (const key of this.#cache.keys()) if (key.startsWith(prefix)) yield key;
  }

  /** Returns the cache key. The first key without the namespace prefix turns on prefixing for all later keys. */
  #resolveKey(key: string): string {
    if (this.namespace === undefined) return key;
    const prefix = `${this.namespace}:`;
    if (!key.startsWith(prefix)) this.#addsPrefix = true;
    return this.#addsPrefix ? prefix + key : key;
  }
}
