import { noBytes } from '#base';
import {
  checkReply,
  type HttpHeaders,
  httpWriteCommand,
  parseHttpRequest,
  type Reply,
  typedValue,
  type Usage,
} from '#protocol/commands';
import type { RequestSeries } from '../../observe/metrics-requests.ts';
import { type HttpExchange, usageOf } from './exchange.ts';
import type { PlainRequest } from './plain-request.ts';
import { HeaderCheckCache, parsePlainTarget, passes, plainGrant } from './plain-target.ts';
import type { HttpService, HttpServiceOptions } from './service.ts';
import { logUnitWarning } from './unit-warning.ts';

export interface HttpSetOptions
  extends Pick<HttpServiceOptions, 'handler' | 'limits' | 'authorize' | 'checkHost' | 'metrics' | 'logger'> {
  /** Sends the responses to failed writes. */
  readonly service: HttpService;
}

/**
 * The connection that is waiting for a write's result. Exactly one of the two methods is called, after `tryWrite` has
 * returned.
 */
export interface SetClient extends Pick<HttpExchange, 'beginWrite' | 'client' | 'connection' | 'heldMs'> {
  onWritten(revision: number): void;
  /** Called if the write fails. Call `sendError` to send the error response. */
  onFailed(sendError: (exchange: HttpExchange) => void): void;
}

/** Headers that change the effect of a write. */
const generalPathHeaders = [
  'if-match',
  'if-none-match',
  'idempotency-key',
  'content-range',
  'content-encoding',
  'origin',
] as const;

/**
 * Writes a value without going through `HttpService`. It handles requests whose headers, apart from the content type,
 * do not affect the write. The general path handles all others.
 */
export class HttpSetFastPath {
  readonly #options: HttpSetOptions;
  readonly #series: RequestSeries | undefined;
  readonly #headerChecks = new HeaderCheckCache((headers) => this.#isPlainWrite(headers));
  #lastQuery: { readonly text: string; readonly ttlMs: number | undefined } = { text: '', ttlMs: 0 };

  constructor(options: HttpSetOptions) {
    this.#options = options;
    this.#series = options.metrics?.seriesFor('http', 'set');
  }

  /** Starts the write in `bytes` if it qualifies, and returns whether it did. If so, `client` receives the result. */
  tryWrite(plainRequest: PlainRequest, bytes: Buffer, client: SetClient): boolean {
    const { method, target, lines, start, bodyStart, end } = plainRequest;
    const { metrics, authorize, limits, handler } = this.#options;
    if (metrics?.tracesRequests || (method !== 'POST' && method !== 'PUT') || !this.#headerChecks.isEligible(lines))
      return false;
    const startMs = metrics ? performance.now() - client.heldMs : 0;
    const parsedTarget = parsePlainTarget(target, limits.maxKeyBytes);
    if (parsedTarget === undefined) return false;
    const grant = plainGrant(plainRequest, parsedTarget, 'write', authorize);
    if (grant === undefined) return false;
    const usage = metrics && usageOf(metrics, client, grant.name);
    const contentType = lines.headers['content-type'] as string | undefined;
    const ttlMs = parsedTarget.query === '' ? 0 : this.#parseTtl(parsedTarget.query);
    if (ttlMs === undefined) return false;
    // The key begins after the method, a space and a slash.
    const keyStart = start + method.length + 2;
    const key = bytes.subarray(keyStart, keyStart + parsedTarget.keyBytes);
    const request = {
      kind: 'write',
      key,
      ttlMs,
      contentType,
      condition: undefined,
      idempotencyKey: undefined,
    } as const;
    handler.write(httpWriteCommand(request, bytes.subarray(bodyStart, end)), { caller: client.beginWrite() }).then(
      (reply) => this.#onReply(reply, client, startMs, key, usage, end - bodyStart),
      (error: unknown) => this.#onError(error, client, startMs, key, usage),
    );
    return true;
  }

  #isPlainWrite(headers: HttpHeaders): boolean {
    if (generalPathHeaders.some((name) => headers[name] !== undefined)) return false;
    const { checkHost } = this.#options;
    if (checkHost !== undefined && !passes(() => checkHost(headers['host'] as string))) return false;
    // `typedValue` throws if the content type is invalid.
    return passes(() => typedValue(headers['content-type'] as string | undefined, noBytes));
  }

  #onReply(
    reply: Reply,
    client: SetClient,
    startMs: number,
    key: Uint8Array,
    usage: Usage | undefined,
    bytes: number,
  ): void {
    let revision: number;
    try {
      revision = checkReply(reply);
    } catch (error) {
      this.#onError(error, client, startMs, key, usage);
      return;
    }
    const { metrics } = this.#options;
    const uploadMs = client.heldMs;
    if (uploadMs > 0) metrics?.recordRequest(this.#series!, startMs, { key, usage, receivedBytes: bytes, uploadMs });
    else metrics?.recordBatch(this.#series!, startMs, /* count */ 1, key, usage, bytes);
    client.onWritten(revision);
  }

  #onError(error: unknown, client: SetClient, startMs: number, key: Uint8Array, usage: Usage | undefined): void {
    client.onFailed((exchange) => this.#options.service.sendWriteError(exchange, error, startMs, key, usage));
  }

  /**
   * Parses a query that contains only a TTL, and returns undefined for any other query. Caches the last result, because
   * most queries repeat.
   */
  #parseTtl(query: string): number | undefined {
    if (this.#lastQuery.text === query) return this.#lastQuery.ttlMs;
    let ttlMs: number | undefined;
    try {
      // Reuse the general parser, with a placeholder key.
      const request = parseHttpRequest('PUT', `/k${query}`, {}, this.#options.limits);
      if (request.kind === 'write') {
        ttlMs = request.ttlMs;
        logUnitWarning(this.#options.logger, request.unitWarning);
      }
    } catch {
      // The general path reports the error.
    }
    this.#lastQuery = { text: query, ttlMs };
    return ttlMs;
  }
}
