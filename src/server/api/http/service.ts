import { redactKey, returnTied } from '#base';
import {
  allowedMethods,
  anonymousGrant,
  type Command,
  CommandType,
  checkReply,
  DcacheError,
  formatEtag,
  type Grant,
  type HttpHeaders,
  type HttpRequest,
  httpWriteCommand,
  isInternalPath,
  noSuchKey,
  parseHttpRequest,
  type Reply,
  ReplyType,
  toDcacheError,
  type Usage,
} from '#protocol/commands';
import { type RequestSeries, tokenNameIn } from '../../observe/metrics-requests.ts';
import type { ApiOptions } from '../api-options.ts';
import { type HttpExchange, type ResponseHeaders, usageOf } from './exchange.ts';
import { withIdempotency } from './idempotency.ts';
import { allowedInternalMethods, type InternalResponse, isRestTarget, restPath } from './internal.ts';
import { serveKeys } from './keys.ts';
import { checkFetchSite, checkOrigin, isBrowser, sameOriginHeaders } from './origin.ts';
import { authorizeRequest, confine } from './permissions.ts';
import { readResponse } from './read-response.ts';
import { errorHeaders } from './responses.ts';
import { logUnitWarning } from './unit-warning.ts';
import { serveWatch } from './watch.ts';

export interface HttpServiceOptions extends Omit<ApiOptions, 'resources'> {
  /** Serves the internal paths under `/-/`. Returns undefined if there is no such page. */
  readonly internal: (
    path: string,
    grant: Grant,
  ) => InternalResponse | undefined | Promise<InternalResponse | undefined>;
  /** Serves `/-/redis`. Undefined if the node does not serve Redis commands. */
  readonly rest?: { readonly maxBodyBytes: number; serve(exchange: HttpExchange): Promise<void> } | undefined;
  /** Throws if `Host` is not a name of this server. Default: accepts any name. */
  readonly checkHost?: ((host: string | undefined) => void) | undefined;
}

/** The metric label for each HTTP method. */
const verbs: Readonly<Record<string, string>> = { GET: 'get', HEAD: 'head', POST: 'set', PUT: 'set', DELETE: 'delete' };

/** A request in progress. Once it has finished, this object describes it for the metrics. */
interface Progress {
  readonly id: number | undefined;
  readonly headers: HttpHeaders;
  grant: Grant;
  usage: Usage | undefined;
  key: Uint8Array | undefined;
  error: DcacheError | undefined;
  receivedBytes: number;
  sentBytes: number;
  uploadMs: number;
}

/** The web UI requests these paths by itself. They mark its token as used, but do not make it a busy caller. */
const polledPaths: ReadonlySet<string> = new Set(['/-/overview', '/-/history', '/-/memory']);

const allowAll = (): Grant => anonymousGrant;

/**
 * Parses, authorizes and executes HTTP requests, sends their responses and records their metrics. It is independent of
 * sockets and of the HTTP parser.
 */
export class HttpService {
  readonly #options: HttpServiceOptions;
  readonly #series: Readonly<Record<string, RequestSeries>>;

  constructor(options: HttpServiceOptions) {
    this.#options = options;
    const { metrics } = options;
    this.#series = metrics
      ? Object.fromEntries(
          Object.entries(verbs).map(([method, verb]) => [method, metrics.seriesFor('http', verb)] as const),
        )
      : {};
  }

  /** Serves one request. Never rejects. */
  async serve(exchange: HttpExchange): Promise<void> {
    const { metrics } = this.#options;
    const startMs = metrics ? performance.now() - exchange.heldMs : 0;
    const progress: Progress = {
      id: metrics?.nextId(),
      headers: exchange.headers,
      grant: anonymousGrant,
      usage: undefined,
      key: undefined,
      error: undefined,
      receivedBytes: 0,
      sentBytes: 0,
      uploadMs: exchange.heldMs,
    };
    let request: HttpRequest | undefined;
    try {
      if (isRestTarget(exchange.target)) await this.#serveRedisCommands(exchange);
      else {
        request = this.#parseAndAuthorize(exchange, progress);
        await this.#execute(request, exchange, progress);
      }
    } catch (thrown) {
      // Yield before responding. `node:http` marks a request without a body as complete only after its listener has
      // returned, and `sendError` closes the connection of an incomplete request.
      await undefined;
      progress.error = this.#handleError(exchange, thrown, progress.id);
    }
    const { error } = progress;
    if (!metrics || (error !== undefined && isFirstVisit(exchange, error))) return;
    // Latency is not recorded for internal pages, or for watches, which have no typical duration.
    const isUnmeasured = request
      ? request.kind === 'internal' || request.kind === 'watch'
      : isInternalPath(exchange.target);
    const series = isUnmeasured ? undefined : this.#series[exchange.method];
    progress.key = request && 'key' in request ? request.key : undefined;
    if (error) progress.usage ??= usageOf(metrics, exchange, tokenNameIn(error));
    if (series) metrics.recordRequest(series, startMs, progress);
    else if (error) metrics.failed('http', error.code, progress.usage);
  }

  /** Sends the error for a failed fast path write. `startMs` is its start time from `performance.now()`. */
  sendWriteError(exchange: HttpExchange, thrown: unknown, startMs: number, key: Uint8Array, usage?: Usage): void {
    const error = this.#handleError(exchange, thrown, /* requestId */ undefined);
    const series = this.#series[exchange.method];
    const { headers, heldMs: uploadMs } = exchange;
    if (series) this.#options.metrics!.recordRequest(series, startMs, { key, error, usage, headers, uploadMs });
  }

  /** Sends the error response, and logs the error if it is unexpected. Returns it as a `DcacheError`. */
  #handleError(exchange: HttpExchange, thrown: unknown, requestId: number | undefined): DcacheError {
    const error = toDcacheError(thrown);
    // Redact the URL, because a query can contain a token and a Redis command's path contains values.
    const url = isRestTarget(exchange.target) ? restPath : `/${redactKey(pathOf(exchange.target).slice(1))}`;
    if (error.code === 'internal') this.#options.logger.error({ err: thrown, url }, 'HTTP request failed');
    if (error.httpStatus === 503 || error.httpStatus === 504)
      exchange.dismiss(this.#options.minDismissedAgeMs?.() ?? Number.POSITIVE_INFINITY);
    sendError(exchange, error, requestId);
    return error;
  }

  #parseAndAuthorize(exchange: HttpExchange, progress: Progress): HttpRequest {
    const { method, target, headers } = exchange;
    const { limits, metrics, authorize = allowAll } = this.#options;
    const parsedRequest = parseHttpRequest(method, target, headers, limits);
    this.#checkHostAndFetchSite(headers);
    checkOrigin(headerValue(headers, 'origin'), headerValue(headers, 'host'));
    const grant = authorizeRequest(parsedRequest, headerValue(headers, 'authorization'), authorize);
    if (!grant) return parsedRequest;
    progress.grant = grant;
    progress.usage = metrics && usageOf(metrics, exchange, grant.name);
    const request = confine(parsedRequest, grant);
    // The duration of these requests is not recorded, but they show that the token is in use.
    if (progress.usage && (request.kind === 'internal' || request.kind === 'watch'))
      progress.usage.counts.requests += request.kind === 'internal' && polledPaths.has(request.path) ? 0 : 1;
    if ('unitWarning' in request) logUnitWarning(this.#options.logger, request.unitWarning);
    return request;
  }

  #checkHostAndFetchSite(headers: HttpHeaders): void {
    if (!this.#options.checkHost) return;
    this.#options.checkHost(headerValue(headers, 'host'));
    checkFetchSite(headers);
  }

  #serveRedisCommands(exchange: HttpExchange): Promise<void> {
    const { rest } = this.#options;
    this.#checkHostAndFetchSite(exchange.headers);
    if (!rest) throw new DcacheError('unsupported', 'Redis commands are disabled on this node; start it with --resp');
    return rest.serve(exchange);
  }

  async #execute(request: HttpRequest, exchange: HttpExchange, progress: Progress): Promise<void> {
    const { handler, limits } = this.#options;
    const { id: requestId, usage } = progress;
    const write = (command: Command): Promise<Reply> => handler.write(command, { caller: exchange.beginWrite() });
    switch (request.kind) {
      case 'read': {
        const { key, level, range } = request;
        const found = await exchange.reservation.read((admit) => handler.read(key, { level, admit, range }));
        usage?.countRead(found !== undefined);
        // Report a miss without throwing, which is cheaper and does not count it as an error.
        if (!found) return sendError(exchange, noSuchKey, requestId);
        const { status, headers, body } = readResponse(request, found, this.#options.nowMs());
        progress.sentBytes = body?.length ?? 0;
        const isForBrowser = this.#options.checkHost !== undefined && isBrowser(exchange.headers);
        return exchange.respond(
          status,
          withRequestId(isForBrowser ? { ...headers, ...sameOriginHeaders } : headers, requestId),
          body,
        );
      }
      case 'write': {
        const body = exchange.readBody(limits.maxValueBytes);
        // Avoid an event loop turn if the body has already arrived.
        const value = body instanceof Uint8Array ? body : await awaitUpload(body, progress);
        progress.receivedBytes = value.length;
        const command = withIdempotency(httpWriteCommand(request, value), request.idempotencyKey);
        const reply = await write(command);
        // Release the body's buffer to the pool, because the log has its own copy now. This is skipped after a failure,
        // when the write may still be queued.
        returnTied(value);
        return sendWriteResponse(exchange, command, reply, requestId);
      }
      case 'delete': {
        exchange.dropBody();
        const command: Command = { type: CommandType.delete, key: request.key, condition: request.condition };
        const stampedCommand = withIdempotency(command, request.idempotencyKey);
        return sendWriteResponse(exchange, stampedCommand, await write(stampedCommand), requestId);
      }
      case 'update': {
        exchange.dropBody();
        const { key, update, condition, idempotencyKey } = request;
        const command = withIdempotency({ type: CommandType.update, key, update, condition }, idempotencyKey);
        const reply = await write(command);
        return sendWriteResponse(exchange, command, reply, requestId, reply.value);
      }
      case 'values':
      case 'keys':
      case 'delete-keys': {
        exchange.dropBody();
        const content = await serveKeys(request, exchange, this.#options, usage);
        progress.sentBytes = content.length;
        return sendInternal(exchange, { status: 200, content }, request.isHead, requestId);
      }
      case 'watch': {
        exchange.dropBody();
        const authorization = headerValue(exchange.headers, 'authorization');
        // Ends the watch if its token is revoked.
        const release = this.#options.hold?.(authorization, 'read', () => exchange.abort());
        return serveWatch(request, this.#options.watches, exchange).finally(release);
      }
      case 'internal': {
        const { method } = exchange;
        const allowed = allowedInternalMethods(request.path);
        if (!allowed.split(', ').includes(method))
          throw new DcacheError('method-not-allowed', `${method} is not supported here; use ${allowed}`);
        const response = await this.#options.internal(request.path, progress.grant);
        if (!response) throw new DcacheError('not-found', 'no such page');
        return sendInternal(exchange, response, method === 'HEAD', requestId);
      }
    }
  }
}

/** Waits for a request's body, and records how long that takes. */
async function awaitUpload(body: Promise<Uint8Array>, progress: Progress): Promise<Uint8Array> {
  const startMs = performance.now();
  try {
    return await body;
  } finally {
    progress.uploadMs += performance.now() - startMs;
  }
}

/**
 * Whether this is the web UI's first request, which tests whether it needs a token. That does not count as an error.
 */
function isFirstVisit({ target, headers }: HttpExchange, { code }: DcacheError): boolean {
  return code === 'unauthenticated' && target === '/-/overview' && headers['authorization'] === undefined;
}

function headerValue(headers: HttpHeaders, name: string): string | undefined {
  const value = headers[name];
  return value === undefined || typeof value === 'string' ? value : value.join();
}

/** Adds the request ID header, if the request is logged. */
function withRequestId(headers: ResponseHeaders, requestId: number | undefined): ResponseHeaders {
  return requestId === undefined ? headers : { ...headers, 'dcache-request': requestId };
}

/** Responds to a write, or throws if `reply` is an error. `text` is the body, such as a counter's new value. */
function sendWriteResponse(
  exchange: HttpExchange,
  command: Command,
  reply: Reply,
  requestId: number | undefined,
  text?: Uint8Array,
): void {
  // A missing key is a 404 regardless of any precondition (RFC 9110 §13.2.1).
  const isMissing =
    command.type === CommandType.delete && reply.type === ReplyType.preconditionFailed && reply.revision === 0;
  const revision = checkReply(isMissing ? { type: ReplyType.notFound, revision: 0 } : reply);
  const headers = { etag: formatEtag(revision), 'content-length': text?.length ?? 0 };
  exchange.respond(200, withRequestId(text ? { ...headers, 'content-type': 'text/plain' } : headers, requestId), text);
}

/** Sends an internal page or the result of a request for several keys. The content type defaults to JSON. */
function sendInternal(
  exchange: HttpExchange,
  response: InternalResponse,
  isHead: boolean,
  requestId: number | undefined,
): void {
  const content = response.content ?? `${JSON.stringify(response.body)}\n`;
  const headers = {
    'content-type': 'application/json; charset=utf-8',
    'content-length': typeof content === 'string' ? Buffer.byteLength(content) : content.length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...response.headers,
  };
  exchange.respond(response.status, withRequestId(headers, requestId), isHead ? undefined : content);
}

function pathOf(target: string): string {
  return target.split('?', 1)[0]!;
}

/** Errors after which a client can try the request again. */
const retryableCodes: ReadonlySet<string> = new Set(['busy', 'overloaded', 'no-leader', 'not-ready']);

/**
 * Sends an error as a line of text, or as JSON for Redis commands. If the request has not been received completely, the
 * connection is closed after the response. If a response has already started, aborts the exchange instead.
 */
function sendError(exchange: HttpExchange, error: DcacheError, requestId: number | undefined): void {
  if (exchange.hasResponded) {
    exchange.abort();
    return;
  }
  const { isComplete } = exchange;
  const isRest = isRestTarget(exchange.target);
  const body = `${isRest ? JSON.stringify({ error: `ERR ${error.message}` }) : error.message}\n`;
  const headers = errorHeaders(error.code, body);
  if (isRest) headers['content-type'] = 'application/json; charset=utf-8';
  if (error.code === 'unauthenticated') headers['www-authenticate'] = 'Bearer';
  if (error.code === 'method-not-allowed')
    headers['allow'] = isInternalPath(exchange.target)
      ? allowedInternalMethods(pathOf(exchange.target))
      : allowedMethods;
  if (retryableCodes.has(error.code)) headers['retry-after'] = 1;
  if (!isComplete) headers['connection'] = 'close';
  exchange.respond(error.httpStatus, withRequestId(headers, requestId), exchange.method === 'HEAD' ? undefined : body);
  if (!isComplete) exchange.dropBody();
}
