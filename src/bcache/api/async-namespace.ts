import type { Duration } from '../arguments/duration.ts';
import type { MemoryNamespace } from './memory-namespace.ts';
import { rejectExtraArgument } from './mistaken-calls.ts';
import type { CounterOptions } from './namespace-options.ts';

/**
 * Loads keys from the second tier into memory, unless memory already has their complete values. Returns the fresh
 * values that were read.
 */
export type Recover<V> = (keys: readonly string[]) => Promise<ReadonlyMap<string, V>>;

/**
 * Asynchronous cache methods that fall back to the second tier, so they still find a value after an eviction or
 * restart. Each method accepts the same arguments as its synchronous counterpart and returns a promise. Without a
 * `store`, the results are the same.
 *
 * ```ts
 * const session = await cache.async.get(id);
 * ```
 */
export class AsyncNamespace<V> {
  readonly #memory: MemoryNamespace<V>;
  readonly #recover: Recover<V>;

  /** @internal */
  constructor(memory: MemoryNamespace<V>, recover: Recover<V>) {
    this.#memory = memory;
    this.#recover = recover;
  }

  /** Returns the value, or undefined if the key is missing or expired. */
  async get<T extends V = V>(key: string): Promise<T | undefined> {
    const cached = this.#memory.get(key);
    if (isComplete(cached)) return cached as T;
    const tierValues = await this.#recover([key]);
    return (tierValues.has(key) ? tierValues.get(key) : cached) as T | undefined;
  }

  /** Returns a Map of keys to values. Missing keys are omitted. */
  async getMany(keys: Iterable<string>): Promise<Map<string, V>> {
    // Pass a string on unchanged, so that `getMany` rejects it instead of looking up its characters.
    const uniqueKeys = typeof keys === 'string' ? keys : [...new Set(keys)];
    const cached = this.#memory.getMany(uniqueKeys);
    const tierValues = await this.#recover([...uniqueKeys].filter((key) => !isComplete(cached.get(key))));
    const foundKeys = [...uniqueKeys].filter((key) => tierValues.has(key) || cached.has(key));
    return new Map(foundKeys.map((key) => [key, (tierValues.has(key) ? tierValues : cached).get(key)!]));
  }

  /** Returns whether the key has an unexpired value. */
  has(key: string): Promise<boolean>;
  async has(key: string, extra?: unknown, third?: unknown): Promise<boolean> {
    if (extra !== undefined) rejectExtraArgument('has', extra, third);
    return (await this.#recover([key])).has(key) || this.#memory.has(key);
  }

  /**
   * Returns the remaining TTL in milliseconds, Infinity if the value never expires, or undefined if the key is missing.
   */
  async ttl(key: string): Promise<number | undefined> {
    await this.#recover([key]);
    return this.#memory.ttl(key);
  }

  /** Sets a new TTL. Returns whether the key had an unexpired value. */
  async touch(key: string, ttl?: Duration): Promise<boolean> {
    await this.#recover([key]);
    return this.#memory.touch(key, ttl);
  }

  /** Increments a counter and returns its new value. */
  async increment(key: string, by = 1, options?: CounterOptions | Duration): Promise<number> {
    await this.#recover([key]);
    return this.#memory.increment(key, by, options);
  }
}

/**
 * Whether the in-memory value can be returned without reading the second tier. A number cannot, because it may be a
 * counter that lost some increments in an eviction.
 */
function isComplete(value: unknown): boolean {
  return value !== undefined && typeof value !== 'number';
}
