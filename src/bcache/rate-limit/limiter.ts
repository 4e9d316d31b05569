import type { Known } from '#base';
import { checkKnownOptions } from '#base';
import type { Namespace } from '../api/namespace.ts';
import { checkInteger } from '../arguments/argument.ts';
import { type Duration, toTimerMs } from '../arguments/duration.ts';
import { RateCounters } from './counters.ts';

export interface RateLimiterOptions {
  /** Limiters with the same name share their counts across all nodes. */
  readonly name: string;
  /** Maximum number of requests per key per window. */
  readonly limit: number;
  /** Window length, from 1 ms to 24 days. A key's window starts with its first request. */
  readonly window: Duration;
}

/** The state of a key after a request. */
export interface RateLimit {
  readonly isAllowed: boolean;
  readonly limit: number;
  /** Number of requests remaining in this window. */
  readonly remaining: number;
  /** Milliseconds until the next window. */
  readonly resetMs: number;
}

const optionNames: Known<RateLimiterOptions> = { name: true, limit: true, window: true };

/**
 * A cluster-wide, fixed-window rate limiter.
 *
 * ```ts
 * const logins = new RateLimiter(cache, { name: 'login', limit: 5, window: '15m' });
 * const { isAllowed, resetMs } = await logins.take(user);
 * ```
 *
 * A single node counts all requests for a given key, so exactly `limit` requests are allowed per window. Any node that
 * cannot reach the counting node falls back to counting locally, and adds the counts it receives from peers. Each such
 * node may then allow up to `limit` requests.
 */
export class RateLimiter {
  readonly limit: number;
  readonly windowMs: number;
  readonly #counters: RateCounters;

  constructor(cache: Namespace<unknown>, options: RateLimiterOptions) {
    checkKnownOptions(options, optionNames, 'RateLimiter');
    this.limit = checkInteger('limit', options.limit, 0, Number.MAX_SAFE_INTEGER);
    this.windowMs = toTimerMs(options.window, 'window', { minMs: 1 });
    this.#counters = new RateCounters(cache, options.name);
  }

  /** Counts one request, or `cost` requests. Rejected requests are not counted. */
  async take(key: string | number, cost = 1): Promise<RateLimit> {
    const by = checkInteger('cost', cost, 1, Number.MAX_SAFE_INTEGER);
    const { total, leftMs, isCounted } = await this.#counters.take(key, this.windowMs, this.limit, by);
    const remaining = Math.max(0, this.limit - total);
    return { isAllowed: isCounted, limit: this.limit, remaining, resetMs: Math.ceil(leftMs) };
  }

  /** Resets the request count for a key. */
  reset(key: string | number): void {
    this.#counters.reset(key);
  }
}
