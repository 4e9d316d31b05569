import type { Known } from '@dcache/base';
import type { Namespace } from '../api/namespace.js';
import { checkInteger, checkKnown } from '../arguments/argument.js';
import { type Duration, toTimerMs } from '../arguments/duration.js';
import { RateCounters } from './counters.js';

export interface RateLimiterOptions {
  /** Limiters with the same name count together, on all nodes. */
  readonly name: string;
  /** Maximum number of requests of a key in one window. */
  readonly limit: number;
  /** Length of a window: 1 ms to 24 days. It begins with the first request of a key. */
  readonly window: Duration;
}

/** The state of a key after a request. */
export interface RateLimit {
  readonly isAllowed: boolean;
  readonly limit: number;
  /** Requests that are left in this window. */
  readonly remaining: number;
  /** Milliseconds until the next window. */
  readonly resetMs: number;
}

const names: Known<RateLimiterOptions> = { name: true, limit: true, window: true };

/**
 * Limits how often something happens, over all nodes.
 *
 * ```ts
 * const logins = new RateLimiter(cache, { name: 'login', limit: 5, window: '15m' });
 * const { isAllowed, resetMs } = await logins.take(user);
 * ```
 *
 * One node counts all requests of a key, so that exactly `limit` are allowed in a window. A node that cannot reach it
 * counts on its own, and adds the counts that it receives. Then up to `limit` are allowed on each such node.
 */
export class RateLimiter {
  readonly limit: number;
  readonly windowMs: number;
  readonly #counters: RateCounters;

  constructor(cache: Namespace<unknown>, options: RateLimiterOptions) {
    checkKnown(options, names, 'RateLimiter');
    this.limit = checkInteger('limit', options.limit, 0, Number.MAX_SAFE_INTEGER);
    this.windowMs = toTimerMs(options.window, 'window', 1, false);
    this.#counters = new RateCounters(cache, options.name);
  }

  /** Counts a request, or `cost` of them at once. A refused one is not counted. */
  async take(key: string | number, cost = 1): Promise<RateLimit> {
    const by = checkInteger('cost', cost, 1, Number.MAX_SAFE_INTEGER);
    const { total, leftMs, isCounted } = await this.#counters.take(key, this.windowMs, this.limit, by);
    const remaining = Math.max(0, this.limit - total);
    return { isAllowed: isCounted, limit: this.limit, remaining, resetMs: Math.ceil(leftMs) };
  }

  /** Forgets the requests of a key. */
  reset(key: string | number): void {
    this.#counters.reset(key);
  }
}
