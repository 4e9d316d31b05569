import { createHash } from 'node:crypto';
import { ArgumentError } from '#base';
import type { Namespace } from '../api/namespace.ts';
import { RateCounters } from '../rate-limit/counters.ts';
import type { Counted } from '../update/count.ts';

/** Requests above the limit are not counted. With this limit, all requests are. */
const noLimit = Number.MAX_SAFE_INTEGER;

/** The options of `rateLimit` that the store reads. */
interface ExpressOptions {
  readonly windowMs: number;
  readonly limit?: unknown;
  readonly skipFailedRequests?: boolean;
  readonly skipSuccessfulRequests?: boolean;
}

interface Hits {
  readonly totalHits: number;
  readonly resetTime: Date;
}

/**
 * A store for express-rate-limit 7 and later. Request counts are shared across all nodes.
 *
 * ```ts
 * app.use(rateLimit({ store: new ExpressRateLimitStore(cache, 'api'), limit: 100, windowMs: 60_000, standardHeaders: 'draft-8' }));
 * ```
 */
export class ExpressRateLimitStore {
  /** Used by express-rate-limit to detect double-counted requests. */
  readonly prefix: string;
  /** Tells express-rate-limit that other instances share the counts. */
  readonly localKeys = false;
  readonly #counters: RateCounters;
  #windowMs = 60_000;
  #limit = noLimit;

  /** Stores with the same name share their counts. */
  constructor(cache: Namespace<unknown>, name: string) {
    this.#counters = new RateCounters(cache, name);
    this.prefix = `${name}:`;
  }

  /** Called by express-rate-limit. */
  init({ windowMs, limit, skipFailedRequests, skipSuccessfulRequests }: ExpressOptions): void {
    this.#windowMs = windowMs;
    // The library decrements the count for skipped requests, even rejected ones. In that case, rejected requests must
    // be counted too.
    const refundsRequests = skipFailedRequests === true || skipSuccessfulRequests === true;
    if (typeof limit === 'number' && !refundsRequests) this.#limit = limit;
  }

  async get(key: string): Promise<Hits | undefined> {
    const counter = this.#counters.get(key);
    return counter && toExpressHits(counter);
  }

  async increment(key: string): Promise<Hits> {
    return toExpressHits(await countRequest(this.#counters, key, this.#windowMs, this.#limit));
  }

  async decrement(key: string): Promise<void> {
    await this.#counters.giveBack(key);
  }

  async resetKey(key: string): Promise<void> {
    this.#counters.reset(key);
  }

  async resetAll(): Promise<void> {
    this.#counters.resetAll();
  }
}

/** The options of `@fastify/rate-limit` that the store reads. */
interface FastifyOptions {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly keyGenerator?: unknown;
  readonly nameSpace?: unknown;
  /** How many rejected requests lead to a ban, or -1 for no bans. */
  readonly ban?: number;
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string };
}

interface FastifyHits {
  readonly current: number;
  readonly ttl: number;
}

type Callback = (error: Error | null, hits?: FastifyHits) => void;

/** The store interface that `@fastify/rate-limit` expects. */
export interface FastifyRateLimitStore {
  incr(key: string, callback: Callback, timeWindow: number, max: number): void;
  read(key: string, callback: Callback): void;
  decr(key: string, callback: Callback): void;
  child(options: object): FastifyRateLimitStore;
}

/**
 * Returns a store for `@fastify/rate-limit` 10 and later. Request counts are shared across all nodes.
 *
 * ```ts
 * await server.register(rateLimit, { store: fastifyRateLimitStore(cache, 'api'), max: 100, timeWindow: '1 minute' });
 * ```
 */
export function fastifyRateLimitStore(
  cache: Namespace<unknown>,
  name: string,
): new (
  options: object,
) => FastifyRateLimitStore {
  // Create the counters now, so that an invalid name fails at startup.
  const globalCounters = new RateCounters(cache, name);
  return class Store implements FastifyRateLimitStore {
    readonly #counters: RateCounters;
    readonly #isBanning: boolean;

    constructor(options: FastifyOptions) {
      const { ban = -1, continueExceeding, exponentialBackoff, routeInfo } = options;
      if (continueExceeding === true || exponentialBackoff === true)
        throw new ArgumentError(
          'fastifyRateLimitStore supports only fixed-length windows; remove continueExceeding and exponentialBackoff',
        );
      this.#counters =
        routeInfo === undefined ? globalCounters : new RateCounters(cache, `${name}:${limiterName(options)}`);
      this.#isBanning = ban >= 0;
    }

    incr(key: string, callback: Callback, timeWindow: number, max: number): void {
      // A ban depends on how far a client exceeds the limit, so rejected requests must be counted too.
      const limit = this.#isBanning ? noLimit : max;
      respond(callback, () => countRequest(this.#counters, key, timeWindow, limit));
    }

    read(key: string, callback: Callback): void {
      respond(callback, async () => this.#counters.get(key) ?? { total: 0, leftMs: 0 });
    }

    decr(key: string, callback: Callback): void {
      respond(callback, () => this.#counters.giveBack(key));
    }

    child(options: object): FastifyRateLimitStore {
      return new Store(options);
    }
  };
}

/**
 * Returns a name for a limiter's counters that is the same on all nodes. Each route with its own limits is a separate
 * limiter. Limiters from `createRateLimit` share counters if their options are equal; the `nameSpace` option separates
 * them.
 */
function limiterName({ routeInfo, max, timeWindow, keyGenerator, nameSpace }: FastifyOptions): string {
  const { method, url } = routeInfo ?? {};
  if (method !== undefined || url !== undefined) return `${method ?? ''}${url ?? ''}`;
  const parts = [nameSpace, max, timeWindow, keyGenerator].map((part) => String(part));
  return createHash('sha256').update(JSON.stringify(parts)).digest('base64url').slice(0, 16);
}

/** The part of a Fastify reply that the hook uses. */
interface Reply {
  getHeader(name: string): unknown;
  header(name: string, value: string): unknown;
  removeHeader(name: string): unknown;
}

/**
 * A Fastify `onSend` hook that replaces the headers set by `@fastify/rate-limit` with the `RateLimit` and
 * `RateLimit-Policy` headers defined in draft-ietf-httpapi-ratelimit-headers-10.
 *
 * ```ts
 * server.addHook('onSend', rateLimitHeaders);
 * ```
 */
export async function rateLimitHeaders(_request: unknown, reply: Reply): Promise<void> {
  for (const prefix of ['ratelimit', 'x-ratelimit']) {
    const [limit, remaining, reset] = ['limit', 'remaining', 'reset'].map((name) =>
      reply.getHeader(`${prefix}-${name}`),
    );
    if (limit === undefined) continue;
    reply.header('RateLimit-Policy', `"default";q=${limit}`);
    reply.header('RateLimit', `"default";r=${remaining};t=${reset}`);
    for (const name of ['limit', 'remaining', 'reset']) reply.removeHeader(`${prefix}-${name}`);
  }
}

type Total = Pick<Counted, 'total' | 'leftMs'>;

/** Counts a request. If it is rejected, the total is above `limit`, as the libraries expect. */
async function countRequest(counters: RateCounters, key: string, windowMs: number, limit: number): Promise<Total> {
  const { total, leftMs, isCounted } = await counters.take(key, windowMs, limit);
  return { total: isCounted ? total : total + 1, leftMs };
}

function toExpressHits({ total, leftMs }: Total): Hits {
  return { totalHits: total, resetTime: new Date(Date.now() + leftMs) };
}

function respond(callback: Callback, count: () => Promise<Total>): void {
  // Do not use `catch` here, because an exception from the callback is not a store error.
  void (async () => count())().then(
    ({ total, leftMs }) => callback(null, { current: total, ttl: leftMs }),
    (error: Error) => callback(error),
  );
}
