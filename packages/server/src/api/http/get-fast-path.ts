import { type HttpHeaders, ReadLevel } from '@dcache/protocol/commands';
import type { FindView } from '@dcache/state';
import { hasExpired } from '@dcache/store';
import type { RequestSeries } from '../../observe/metrics-requests.js';
import { maxInlineBodyBytes } from './exchange.js';
import { isBrowser } from './origin.js';
import type { PlainRequest } from './plain-request.js';
import { PlainLines, passes, readTarget } from './plain-target.js';
import { noSuchKeyResponse, valueResponse } from './responses.js';
import type { HttpServiceOptions } from './service.js';

/**
 * Returns a function that finds values without copying them, or a promise for it if the store may not be read yet.
 * Returns undefined if the read must take the general path.
 */
export type ValueViews = (level: ReadLevel | undefined) => FindView | Promise<FindView> | undefined;

export interface HttpGetOptions extends Pick<HttpServiceOptions, 'authorize' | 'checkHost' | 'metrics' | 'nowMs'> {
  readonly views: ValueViews;
  /** The final header lines of each response. See `keepAliveEndingOf`. */
  readonly ending: string;
  readonly maxKeyBytes: number;
}

/** A view of the store for requests with this query string. Valid only until control returns to the event loop. */
export interface OpenView {
  readonly find: FindView;
  readonly query: string;
}

/** A connection whose GET may have to wait for the read barrier. */
export interface GetClient {
  /**
   * Receives the complete response, or undefined if the request must take the general path. `view` is also valid for
   * requests that had already arrived when this read started.
   */
  settle(response: string | undefined, view: OpenView | undefined): void;
}

interface WaitingRead {
  readonly client: GetClient;
  readonly key: Uint8Array;
  readonly startMs: number;
}

/** Reads with the same query string that arrived in one event loop turn. They share a read barrier. */
interface Batch {
  readonly views: Promise<FindView>;
  readonly query: string;
  readonly waiting: WaitingRead[];
}

const levels: Readonly<Record<string, ReadLevel | undefined>> = {
  '?consistency=local': ReadLevel.local,
  '?consistency=lease': ReadLevel.lease,
  '?consistency=linearizable': ReadLevel.linearizable,
};

/** The offset of the key in a request. */
const keyStart = 'GET /'.length;

/** Reusable buffers for short keys, indexed by length. */
const shortKeys = Array.from({ length: 65 }, (_, length) => new Uint8Array(length));

/** Returns a key that is valid until the next call. Copying a short key is cheaper than creating a view. */
function temporaryKey(bytes: Buffer, at: number, length: number): Uint8Array {
  const key = shortKeys[length];
  if (key === undefined) return bytes.subarray(at, at + length);
  for (let i = 0; i < length; i++) key[i] = bytes[at + i]!;
  return key;
}

/** Headers that affect the response to a GET. */
const generalPathHeaders = ['if-match', 'if-none-match', 'origin'] as const;

/**
 * Serves most GETs by building the response as a single string. It handles requests for small values whose headers do
 * not affect the response. The general path handles all others.
 */
export class HttpGetFastPath {
  readonly #options: HttpGetOptions;
  readonly #series: RequestSeries | undefined;
  readonly #eligibleHeaders = new PlainLines((headers) => this.#asksOnlyForValue(headers));
  #batch: Batch | undefined;

  constructor(options: HttpGetOptions) {
    this.#options = options;
    this.#series = options.metrics?.of('http', 'get');
  }

  /**
   * Returns the response to a request in `bytes`, `later` if `client` will receive it, or undefined if the request
   * needs the general path. If `view` has the right consistency level, it is read without waiting.
   */
  tryRead(
    { target, lines, start }: PlainRequest,
    bytes: Buffer,
    client: GetClient,
    view?: OpenView,
  ): string | 'later' | undefined {
    const { metrics, authorize, maxKeyBytes } = this.#options;
    if (metrics?.tracesRequests || !this.#eligibleHeaders.has(lines)) return undefined;
    const startMs = metrics ? performance.now() : 0;
    const parts = readTarget(target, maxKeyBytes);
    if (parts === undefined) return undefined;
    const level = parts.query === '' ? undefined : levels[parts.query];
    if (parts.query !== '' && level === undefined) return undefined;
    const { authorization } = lines.headers;
    if (authorize !== undefined && !passes(() => authorize(authorization as string | undefined, 'read')))
      return undefined;
    const views = view?.query === parts.query ? view.find : this.#options.views(level);
    if (views === undefined) return undefined;
    const keyAt = start + keyStart;
    if (typeof views === 'function') return this.#read(views, temporaryKey(bytes, keyAt, parts.keyBytes), startMs);
    const key = bytes.subarray(keyAt, keyAt + parts.keyBytes);
    this.#wait(views, parts.query, { client, key, startMs });
    return 'later';
  }

  #asksOnlyForValue(headers: HttpHeaders): boolean {
    if (generalPathHeaders.some((name) => headers[name] !== undefined)) return false;
    const { checkHost } = this.#options;
    if (checkHost === undefined) return true;
    // Browsers need additional response headers, and their requests may be cross-origin.
    if (isBrowser(headers) || headers['sec-fetch-site'] !== undefined) return false;
    return passes(() => checkHost(headers['host'] as string));
  }

  #wait(views: Promise<FindView>, query: string, waiting: WaitingRead): void {
    if (this.#batch?.views === views && this.#batch.query === query) {
      this.#batch.waiting.push(waiting);
      return;
    }
    const batch: Batch = { views, query, waiting: [waiting] };
    this.#batch = batch;
    views.then(
      (find) => this.#settle(batch, find),
      () => this.#settle(batch, undefined),
    );
  }

  #settle(batch: Batch, find: FindView | undefined): void {
    if (this.#batch === batch) this.#batch = undefined;
    const view = find && { find, query: batch.query };
    for (const { client, key, startMs } of batch.waiting)
      client.settle(view && this.#read(view.find, key, startMs), view);
  }

  #read(find: FindView, key: Uint8Array, startMs: number): string | undefined {
    const { nowMs } = this.#options;
    const found = find(key);
    if (found === undefined) {
      this.#recordMetrics(false, startMs, key);
      return noSuchKeyResponse(this.#options.ending);
    }
    if (found === 'ask' || found.length > maxInlineBodyBytes) return undefined;
    const { expiresAtMs } = found;
    const now = expiresAtMs === 0 ? 0 : nowMs();
    // Only the log may expire an entry, and the reader may have to wait for that.
    if (hasExpired(expiresAtMs, now)) return undefined;
    const response = valueResponse(found, now, this.#options.ending);
    this.#recordMetrics(true, startMs, key);
    return response;
  }

  #recordMetrics(isHit: boolean, startMs: number, key: Uint8Array): void {
    const { metrics } = this.#options;
    if (metrics === undefined) return;
    metrics.observeRead(isHit);
    metrics.doneTogether(this.#series!, startMs, 1, key);
  }
}
