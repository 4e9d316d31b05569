import { createHash } from 'node:crypto';
import { ArgumentError, show } from '#base';
import type { Namespace } from '../api/namespace.ts';
import type { Counted } from '../update/count.ts';

/** Keys longer than this are hashed, because clients may control them. */
const maxPlainKeyLength = 100;

/**
 * The counters used by `RateLimiter` and the rate limit adapters. A single node counts all requests for a given key, so
 * no two requests see the same total.
 */
export class RateCounters {
  readonly name: string;
  readonly #cache: Namespace<number>;

  /** Counters with the same name are shared across all nodes. */
  constructor(cache: Namespace<unknown>, name: string) {
    if (typeof name !== 'string' || name === '')
      throw new ArgumentError(
        `a rate limit requires a name, got ${show(name)}; limits with the same name share their counters`,
      );
    this.name = name;
    this.#cache = cache.namespace<number>('rate-limit');
  }

  /** Adds `by`, unless the total would exceed `max`. The window starts with the first request and lasts `windowMs`. */
  async take(key: string | number, windowMs: number, max: number = Number.MAX_SAFE_INTEGER, by = 1): Promise<Counted> {
    return this.#cache.count(this.#cacheKeyOf(key), { by, ttlMs: windowMs, max });
  }

  /** Refunds one request. */
  async giveBack(key: string | number): Promise<Counted> {
    // The window length is irrelevant, because a refund never creates a counter.
    const unusedWindowMs = 1;
    return this.take(key, unusedWindowMs, Number.MAX_SAFE_INTEGER, -1);
  }

  /** Returns this node's view of a key's counter. */
  get(key: string | number): Pick<Counted, 'total' | 'leftMs'> | undefined {
    const cacheKey = this.#cacheKeyOf(key);
    const total = this.#cache.peek(cacheKey);
    return total === undefined ? undefined : { total, leftMs: this.#cache.ttl(cacheKey) ?? 0 };
  }

  /** Resets the request count for a key. */
  reset(key: string | number): void {
    this.#cache.delete(this.#cacheKeyOf(key));
  }

  resetAll(): void {
    this.#cache.deletePrefix(`${this.name}:`);
  }

  #cacheKeyOf(key: unknown): string {
    if (typeof key !== 'string' && typeof key !== 'number')
      throw new ArgumentError(
        `the client key for rate limit '${this.name}' must be a string or a number, got ${show(key)}`,
      );
    const text = String(key);
    const isPlain = text.length <= maxPlainKeyLength && text.isWellFormed();
    // JSON escapes lone surrogates, which would otherwise all hash as the same replacement character.
    return `${this.name}:${isPlain ? text : `#${createHash('sha256').update(JSON.stringify(text)).digest('base64url')}`}`;
  }
}
