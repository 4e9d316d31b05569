import type { Duration } from '../arguments/duration.js';
import type { MemoryNamespace } from './memory-namespace.js';
import type { CounterOptions } from './namespace-options.js';

/**
 * Takes keys back from the second tier into memory, unless the memory has all of their values. Returns the fresh values
 * that were read.
 */
export type Recover<V> = (keys: readonly string[]) => Promise<ReadonlyMap<string, V>>;

/**
 * The methods of a cache that also find what only the second tier has, after an eviction or a restart. Each takes the
 * same arguments as the method of the cache with the same name, and returns a promise. Without a `store`, it does the
 * same as that method.
 *
 * ```ts
 * const session = await cache.async.get(id);
 * ```
 */
export class AsyncNamespace<V> {
  readonly #held: MemoryNamespace<V>;
  readonly #recover: Recover<V>;

  /** @internal */
  constructor(held: MemoryNamespace<V>, recover: Recover<V>) {
    this.#held = held;
    this.#recover = recover;
  }

  /** Returns the fresh value, or undefined. */
  async get<T extends V = V>(key: string): Promise<T | undefined> {
    const held = this.#held.get(key);
    if (isComplete(held)) return held as T;
    const found = await this.#recover([key]);
    return (found.has(key) ? found.get(key) : held) as T | undefined;
  }

  /** Returns the values of the keys that have one. */
  async getMany(keys: Iterable<string>): Promise<Map<string, V>> {
    const all = typeof keys === 'string' ? keys : [...new Set(keys)];
    const held = this.#held.getMany(all);
    const found = await this.#recover([...all].filter((key) => !isComplete(held.get(key))));
    const present = [...all].filter((key) => found.has(key) || held.has(key));
    return new Map(present.map((key) => [key, (found.has(key) ? found : held).get(key)!]));
  }

  /** Whether there is a fresh value. */
  async has(key: string): Promise<boolean> {
    return (await this.#recover([key])).has(key) || this.#held.has(key);
  }

  /** Returns how many milliseconds the value stays fresh: Infinity without a limit, undefined without a value. */
  async ttl(key: string): Promise<number | undefined> {
    await this.#recover([key]);
    return this.#held.ttl(key);
  }

  /** Sets a new time to live for a value. Returns whether there was a fresh value. */
  async touch(key: string, ttl?: Duration): Promise<boolean> {
    await this.#recover([key]);
    return this.#held.touch(key, ttl);
  }

  /** Adds to a number and returns the sum. */
  async increment(key: string, by = 1, options?: CounterOptions | Duration): Promise<number> {
    await this.#recover([key]);
    return this.#held.increment(key, by, options);
  }
}

/** Whether the memory has the whole value. After an eviction it can have only some parts of a counter. */
function isComplete(held: unknown): boolean {
  return held !== undefined && typeof held !== 'number';
}
