import { type HttpHeaders, ReadLevel, type Usage } from '#protocol/commands';
import type { FindView } from '#state';
import { hasExpired } from '#store';
import type { RequestSeries } from '../../observe/metrics-requests.ts';
import { type HttpExchange, maxInlineBodyBytes, usageOf } from './exchange.ts';
import { isBrowser } from './origin.ts';
import type { PlainRequest } from './plain-request.ts';
import { HeaderCheckCache, parsePlainTarget, passes, plainGrant } from './plain-target.ts';
import { formatNoSuchKeyResponse, formatValueResponse } from './responses.ts';
import type { HttpServiceOptions } from './service.ts';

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

/** A connection whose GET may have to wait for the read barrier: the check that the store is current enough. */
export interface GetClient extends Pick<HttpExchange, 'client' | 'connection'> {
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
  readonly usage: Usage | undefined;
}

/** Reads with the same query string that arrived in one event loop turn. They share a read barrier. */
interface Batch {
  /** Resolves to the lookup function once the read barrier has passed. */
  readonly pendingFind: Promise<FindView>;
  readonly query: string;
  readonly waiting: WaitingRead[];
}

const levelsByQuery: Readonly<Record<string, ReadLevel | undefined>> = {
  '?consistency=local': ReadLevel.local,
  '?consistency=lease': ReadLevel.lease,
  '?consistency=linearizable': ReadLevel.linearizable,
};

/** The offset of the key in a request. */
const keyOffsetInRequest = 'GET /'.length;

const maxScratchKeyBytes = 64;
/** Reusable buffers for short keys, indexed by length. */
const scratchKeys = Array.from({ length: maxScratchKeyBytes + 1 }, (_, length) => new Uint8Array(length));

/** Returns a key that is valid until the next call. Copying a short key is cheaper than creating a view. */
function borrowKey(bytes: Buffer, at: number, length: number): Uint8Array {
  const key = scratchKeys[length];
  if (key === undefined) return bytes.subarray(at, at + length);
  for (let i = 0; i < length; i++) key[i] = bytes[at + i]!;
  return key;
}

/** Headers that affect the response to a GET. */
const generalPathHeaders = ['if-match', 'if-none-match', 'range', 'origin'] as const;

/**
 * Serves most GETs by building the response as a single string. It handles requests for small values whose headers do
 * not affect the response. The general path (`HttpService`) handles all others.
 */
export class HttpGetFastPath {
  readonly #options: HttpGetOptions;
  readonly #series: RequestSeries | undefined;
  readonly #headerChecks = new HeaderCheckCache((headers) => this.#asksOnlyForValue(headers));
  /** The most recent batch that is still waiting for its barrier. Further reads may join it. */
  #openBatch: Batch | undefined;

  constructor(options: HttpGetOptions) {
    this.#options = options;
    this.#series = options.metrics?.seriesFor('http', 'get');
  }

  /**
   * Tries to serve the GET request in `bytes`. Returns the response if it is ready, `later` if `client.settle` will be
   * called instead, or undefined if the request needs the general path. If `view` was opened for the same query string,
   * the key is read from that view without waiting.
   */
  tryRead(request: PlainRequest, bytes: Buffer, client: GetClient, view?: OpenView): string | 'later' | undefined {
    const { target, lines, start } = request;
    const { metrics, authorize, maxKeyBytes } = this.#options;
    if (metrics?.tracesRequests || !this.#headerChecks.isEligible(lines)) return undefined;
    const startMs = metrics ? performance.now() : 0;
    const parsedTarget = parsePlainTarget(target, maxKeyBytes);
    if (parsedTarget === undefined) return undefined;
    const level = parsedTarget.query === '' ? undefined : levelsByQuery[parsedTarget.query];
    if (parsedTarget.query !== '' && level === undefined) return undefined;
    const grant = plainGrant(request, parsedTarget, 'read', authorize);
    if (grant === undefined) return undefined;
    const usage = metrics && usageOf(metrics, client, grant.name);
    const findOrPromise = view?.query === parsedTarget.query ? view.find : this.#options.views(level);
    if (findOrPromise === undefined) return undefined;
    const keyAt = start + keyOffsetInRequest;
    if (typeof findOrPromise === 'function')
      return this.#buildResponse(findOrPromise, borrowKey(bytes, keyAt, parsedTarget.keyBytes), startMs, usage);
    const key = bytes.subarray(keyAt, keyAt + parsedTarget.keyBytes);
    this.#addToBatch(findOrPromise, parsedTarget.query, { client, key, startMs, usage });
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

  #addToBatch(pendingFind: Promise<FindView>, query: string, read: WaitingRead): void {
    if (this.#openBatch?.pendingFind === pendingFind && this.#openBatch.query === query) {
      this.#openBatch.waiting.push(read);
      return;
    }
    const batch: Batch = { pendingFind, query, waiting: [read] };
    this.#openBatch = batch;
    pendingFind.then(
      (find) => this.#settleBatch(batch, find),
      () => this.#settleBatch(batch, undefined),
    );
  }

  #settleBatch(batch: Batch, find: FindView | undefined): void {
    if (this.#openBatch === batch) this.#openBatch = undefined;
    const view = find && { find, query: batch.query };
    for (const { client, key, startMs, usage } of batch.waiting)
      client.settle(view && this.#buildResponse(view.find, key, startMs, usage), view);
  }

  /** Looks up the key and formats the response. Returns undefined if the read needs the general path. */
  #buildResponse(find: FindView, key: Uint8Array, startMs: number, usage: Usage | undefined): string | undefined {
    const { nowMs } = this.#options;
    const entry = find(key);
    if (entry === undefined) {
      this.#recordMetrics(undefined, startMs, key, usage);
      return formatNoSuchKeyResponse(this.#options.ending);
    }
    // `ask` means that the view cannot serve this key.
    if (entry === 'ask' || entry.length > maxInlineBodyBytes) return undefined;
    const { expiresAtMs } = entry;
    // Avoid reading the clock for an entry that never expires.
    const logTimeMs = expiresAtMs === 0 ? 0 : nowMs();
    // Expiry takes effect through the replicated log. The general path waits for that if necessary.
    if (hasExpired(expiresAtMs, logTimeMs)) return undefined;
    const response = formatValueResponse(entry, logTimeMs, this.#options.ending);
    this.#recordMetrics(entry.length, startMs, key, usage);
    return response;
  }

  /** `valueBytes` is undefined for a miss. */
  #recordMetrics(valueBytes: number | undefined, startMs: number, key: Uint8Array, usage: Usage | undefined): void {
    const { metrics } = this.#options;
    if (metrics === undefined) return;
    metrics.observeRead(valueBytes !== undefined);
    usage?.countRead(valueBytes !== undefined);
    metrics.recordBatch(this.#series!, startMs, /* count */ 1, key, usage, /* receivedBytes */ 0, valueBytes);
  }
}
