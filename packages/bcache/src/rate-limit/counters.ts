import { createHash } from 'node:crypto';
import { ArgumentError, show } from '@dcache/base';
import type { Namespace } from '../api/namespace.js';
import type { Counted } from '../update/count.js';

/** Clients choose some keys. A longer one is stored as its hash. */
const maxCharacters = 100;

/**
 * The counters behind `RateLimiter` and the stores for other libraries. One node counts all requests of a key, so that no
 * two requests get the same total.
 */
export class RateCounters {
  readonly name: string;
  readonly #cache: Namespace<number>;

  /** Counters with the same name are the same on all nodes. */
  constructor(cache: Namespace<unknown>, name: string) {
    if (typeof name !== 'string' || name === '')
      throw new ArgumentError(`a rate limit takes a name, got ${show(name)}; limits with the same name count together`);
    this.name = name;
    this.#cache = cache.namespace<number>('rate-limit');
  }

  /** Adds `by`, unless the total would exceed `max`. `windowMs` begins with the first request. */
  async take(key: string | number, windowMs: number, max: number = Number.MAX_SAFE_INTEGER, by = 1): Promise<Counted> {
    return this.#cache.count(this.#nameOf(key), { by, ttlMs: windowMs, max });
  }

  /** Takes one request back. */
  async giveBack(key: string | number): Promise<Counted> {
    return this.take(key, 1, Number.MAX_SAFE_INTEGER, -1);
  }

  /** Returns the state of a key as this node knows it. */
  get(key: string | number): Pick<Counted, 'total' | 'leftMs'> | undefined {
    const name = this.#nameOf(key);
    const total = this.#cache.peek(name);
    return total === undefined ? undefined : { total, leftMs: this.#cache.ttl(name) ?? 0 };
  }

  /** Forgets the requests of a key. */
  reset(key: string | number): void {
    this.#cache.delete(this.#nameOf(key));
  }

  resetAll(): void {
    this.#cache.deletePrefix(`${this.name}:`);
  }

  #nameOf(key: unknown): string {
    if (typeof key !== 'string' && typeof key !== 'number')
      throw new ArgumentError(
        `the rate limit '${this.name}' takes a string or a number as the key of a client, got ${show(key)}`,
      );
    const text = String(key);
    const isPlain = text.length <= maxCharacters && text.isWellFormed();
    return `${this.name}:${isPlain ? text : `#${createHash('sha256').update(JSON.stringify(text)).digest('base64url')}`}`;
  }
}
