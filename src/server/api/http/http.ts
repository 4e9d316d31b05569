import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { endWith } from '#base';
import { allowedMethods } from '#protocol/commands';
import type { ApiOptions } from '../api-options.ts';
import { ClientResources } from '../client-resources.ts';
import { type ParseError, refuseBrokenRequest, refuseLongTarget } from './broken-request.ts';
import { NodeExchange } from './exchange.ts';
import type { HttpFastPath } from './fast-path.ts';
import type { ValueViews } from './get-fast-path.ts';
import { findHeadFault, type HeadFault, parseAbsoluteTarget } from './head.ts';
import { isRestTarget } from './internal.ts';
import { respondEarly } from './linger.ts';
import { createFastPath } from './plain-path.ts';
import { errorHeaders, formatErrorResponse } from './responses.ts';
import { HttpService, type HttpServiceOptions } from './service.ts';

// Importing `node:http` would also load the WebSocket client, which uses 3 MiB.
const { createServer } = process.getBuiltinModule('node:http');

export interface HttpApiOptions extends HttpServiceOptions, Pick<ApiOptions, 'resources'> {
  /** Finds values for reads that do not need `handler`. Default: all reads use `handler`. */
  readonly views?: ValueViews | undefined;
  /** Time after which an idle connection is closed, in milliseconds. Default 620,000. */
  readonly idleTimeoutMs?: number;
  /** Time limits for the headers and for a whole request, in milliseconds. Default 60,000 and 300,000. */
  readonly headersTimeoutMs?: number;
  readonly requestTimeoutMs?: number;
}

/** Maximum number of unanswered requests on one connection. A client that exceeds it is disconnected. */
const maxPending = 1_000;

/**
 * Maximum number of requests served concurrently on one connection. Each may hold a value in memory until the client
 * has read the earlier responses.
 */
const maxConcurrentRequests = 16;

/** Space for a request's headers, in addition to its target. */
const maxHeaderBytes = 16_384;
/** A connection that transfers no data for this long during a request is closed. */
const socketTimeoutMs = 120_000;
const defaultHeadersTimeoutMs = 60_000;
const defaultRequestTimeoutMs = 300_000;
const defaultIdleTimeoutMs = 620_000;
const maxTimeoutCheckIntervalMs = 30_000;

/** The state of a connection. It has several pending requests only if the client pipelines them. */
interface Connection {
  readonly pending: Set<ServerResponse>;
  /** The number of pending requests that may write. */
  pendingWrites: number;
  /** Settles when all requests so far have been answered. */
  tail: Promise<unknown>;
  /** The number of unfinished requests that are running, or are waiting in `slotWaiters`. */
  activeCount: number;
  /** Callbacks that start the requests in excess of `maxConcurrentRequests`, oldest first. */
  readonly slotWaiters: (() => void)[];
  /** The response to the most recent request. */
  newest: ServerResponse | undefined;
  /** Whether the server is closing the connection, due to shutdown or too many requests. New requests are ignored. */
  isClosing: boolean;
  /** Whether a response has `Connection: close`. Earlier requests are still served, and later requests are ignored. */
  hasSentClose: boolean;
  /** Sends the error for invalid bytes. Called when all pending requests have been answered. */
  sendFinalError?: () => void;
}

function newConnection(): Connection {
  return {
    pending: new Set(),
    pendingWrites: 0,
    tail: Promise.resolve(),
    activeCount: 0,
    slotWaiters: [],
    newest: undefined,
    isClosing: false,
    hasSentClose: false,
  };
}

/**
 * Serves HTTP/1.1 on sockets that the caller has accepted. Plain requests take the fast path in `fast-path.ts`.
 * `node:http` handles all others, and all later requests on their connections. `service.ts` executes the requests.
 */
export class HttpApi {
  readonly #options: HttpApiOptions;
  readonly #server: Server;
  readonly #connections = new WeakMap<Duplex, Connection>();
  readonly #service: HttpService;
  readonly #fastPath: HttpFastPath;
  readonly #resources: ClientResources;
  /** Length of the longest key with every byte escaped. */
  readonly #maxTargetBytes: number;
  /** Connections that left the fast path in the middle of a request line. */
  readonly #socketsInRequestLine = new WeakSet<Duplex>();
  /** How long the fast path has waited for the first request of a connection that it has handed over. */
  readonly #heldMs = new WeakMap<Duplex, number>();
  /** Connections that have received their final response. */
  readonly #closingSockets = new WeakSet<Duplex>();
  /** The connections that `node:http` serves. */
  readonly #nodeHttpSockets = new Set<Socket>();
  #openCount = 0;

  constructor(options: HttpApiOptions) {
    this.#options = options;
    this.#service = new HttpService(options);
    this.#resources = options.resources ?? new ClientResources();
    this.#maxTargetBytes = options.limits.maxKeyBytes * 3;
    const maxHeaderSize = this.#maxTargetBytes + maxHeaderBytes;
    const headersTimeout = options.headersTimeoutMs ?? defaultHeadersTimeoutMs;
    const requestTimeout = options.requestTimeoutMs ?? defaultRequestTimeoutMs;
    const idleMs = options.idleTimeoutMs ?? defaultIdleTimeoutMs;
    this.#server = createServer({
      maxHeaderSize,
      headersTimeout,
      requestTimeout,
      connectionsCheckingInterval: Math.min(maxTimeoutCheckIntervalMs, headersTimeout),
      keepAliveTimeout: idleMs,
      noDelay: true,
      // `findHeadFault` checks the Host header and reports a clearer error.
      requireHostHeader: false,
    });
    // Disable this limit, above which `node:http` would silently drop headers, even preconditions. `findHeadFault`
    // enforces a limit instead.
    this.#server.maxHeadersCount = 0;
    this.#server.timeout = socketTimeoutMs;
    // Clients like `printf 'GET /k HTTP/1.1…' | nc` half-close the connection before the response.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
    // This server never listens, but `node:http` enforces its timeouts only after this event.
    this.#server.emit('listening');
    this.#listenForRequests();
    this.#fastPath = createFastPath(this.#service, {
      ...options,
      idleMs,
      resources: this.#resources,
      transferSocket: (socket, unparsedBytes, heldMs) => {
        if (heldMs > 0) this.#heldMs.set(socket, heldMs);
        if (unparsedBytes !== undefined && !unparsedBytes.includes('\n')) this.#socketsInRequestLine.add(socket);
        this.#nodeHttpSockets.add(socket);
        // Each running request can listen for the end of the connection.
        socket.setMaxListeners(socket.getMaxListeners() + maxConcurrentRequests);
        this.#server.emit('connection', socket);
        // TLS passes decrypted bytes even to a parser that has paused, which fails the connection. A `data` listener
        // makes `node:http` read through the stream instead, which buffers them.
        if ('encrypted' in socket) socket.on('data', () => {});
        socket.resume();
        // `node:http` now reads directly from the operating system. Pass it all buffered bytes in this turn and as one
        // chunk, or newer bytes could overtake them.
        if (socket.readableLength > 0) socket.read(socket.readableLength);
      },
    });
    this.#server.on('clientError', (error, socket) => this.#onBrokenRequest(error, socket));
    this.#server.on('connect', (_request, socket) => this.#onConnect(socket));
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#openCount;
  }

  accept(socket: Socket): void {
    this.#openCount++;
    socket.once('close', () => {
      this.#openCount--;
      this.#nodeHttpSockets.delete(socket);
    });
    this.#fastPath.accept(socket);
  }

  /** Makes clients reconnect to other nodes, by closing each connection after its response. */
  leave(): void {
    this.#fastPath.leave();
  }

  /** Closes connections that have no pending request. */
  closeIdle(): void {
    this.#fastPath.closeIdle();
    // Node's `closeIdleConnections` would discard a response that a slow client is still reading.
    for (const socket of this.#nodeHttpSockets) {
      // A socket without a `Connection` is not idle: `node:http` is still receiving its first request.
      if (this.#connections.get(socket)?.pending.size !== 0) continue;
      this.#nodeHttpSockets.delete(socket);
      socket.destroySoon();
    }
  }

  /** Responds with 414 to a request line that is too long, and closes the connection. */
  refuseLongTarget(socket: Socket): void {
    refuseLongTarget(socket, this.#maxTargetBytes);
  }

  /** Closes connections that have no pending request, and stops the timers. */
  close(): void {
    this.#fastPath.close();
    this.#server.close();
  }

  #listenForRequests(): void {
    const options = this.#options;
    this.#server.on('request', (request, response) => {
      if (!this.#rejectInvalidHead(request, response)) this.#enqueue(request, response);
    });
    this.#server.on('checkExpectation', (request, response) => {
      const text = 'Expect must be 100-continue';
      this.#refuse(request, response, { status: 417, code: 'bad-argument', text });
    });
    this.#server.on('checkContinue', (request, response) => {
      if (this.#rejectInvalidHead(request, response)) return;
      // Withhold `100 Continue` if the body is too large, so that the client does not send it.
      const maxBytes = (isRest(request) && options.rest?.maxBodyBytes) || options.limits.maxValueBytes;
      if (Number(request.headers['content-length'] ?? 0) <= maxBytes) response.writeContinue();
      this.#enqueue(request, response);
    });
  }

  #getOrCreateConnection(socket: Duplex): Connection {
    const connection = this.#connections.get(socket) ?? newConnection();
    this.#connections.set(socket, connection);
    return connection;
  }

  /** Rejects a request whose request line or headers are invalid. Returns whether it did. */
  #rejectInvalidHead(request: IncomingMessage, response: ServerResponse): boolean {
    const fault = findHeadFault(request);
    if (fault) this.#refuse(request, response, fault);
    return fault !== undefined;
  }

  #refuse({ socket }: IncomingMessage, response: ServerResponse, fault: HeadFault): void {
    const connection = this.#getOrCreateConnection(socket);
    if (connection.isClosing || connection.hasSentClose) return;
    connection.hasSentClose = true;
    rejectAndClose(response, fault);
  }

  /** Serves a request after those before it on its connection. Reads may run concurrently. (RFC 9112 §9.3.2) */
  #enqueue(request: IncomingMessage, response: ServerResponse): void {
    const { socket, method } = request;
    this.#socketsInRequestLine.delete(socket);
    const connection = this.#getOrCreateConnection(socket);
    // The client will not get a response, so the request must have no effect. (RFC 9112 §9.6)
    if (connection.isClosing || connection.hasSentClose) return;
    if (connection.pending.size >= maxPending) {
      // Ignore any remaining requests that the parser will find in its buffer.
      connection.isClosing = true;
      this.#options.logger.warn(
        { from: socket.remoteAddress },
        `closed an HTTP connection with more than ${maxPending} pending requests`,
      );
      socket.destroy();
      return;
    }
    const mayWrite = (method !== 'GET' && method !== 'HEAD') || isRest(request);
    const mayRunConcurrently = !mayWrite && connection.pendingWrites === 0;
    connection.newest = response;
    // During shutdown, close only after the newest request, so that every pipelined request gets a response.
    const decideClose = (hasCloseHeader: boolean, isDismissed: boolean): boolean => {
      connection.hasSentClose ||= hasCloseHeader;
      connection.isClosing ||= (this.#fastPath.isLeaving || isDismissed) && connection.newest === response;
      return connection.isClosing;
    };
    const heldMs = mayWrite ? this.#heldMs.get(socket) : 0;
    this.#heldMs.delete(socket);
    const serveNow = (): Promise<void> =>
      this.#service.serve(new NodeExchange(request, response, this.#resources, decideClose, heldMs));
    const serve = (): Promise<void> => {
      connection.activeCount++;
      if (connection.activeCount <= maxConcurrentRequests) return serveNow();
      return new Promise<void>((resolve) => connection.slotWaiters.push(resolve)).then(serveNow);
    };
    connection.pending.add(response);
    if (mayWrite) connection.pendingWrites++;
    response.once('close', () => {
      connection.pending.delete(response);
      if (mayWrite) connection.pendingWrites--;
      connection.activeCount--;
      if (!socket.destroyed) connection.slotWaiters.shift()?.();
      if (connection.pending.size === 0) connection.sendFinalError?.();
    });
    // Start immediately if no other request is pending, or if this read has no pending write before it. Otherwise, wait
    // for all earlier requests.
    if (connection.pending.size === 1) connection.tail = serve();
    else if (mayRunConcurrently) connection.tail = Promise.all([connection.tail, serve()]);
    else connection.tail = connection.tail.then(() => serve());
  }

  /**
   * Responds to unparsable input, as RFC 9112 §2.2 requires. The error follows the responses to earlier requests, so
   * that the client does not mistake it for one of them.
   */
  #onBrokenRequest(error: ParseError, socket: Duplex): void {
    // The parser reports the same error for all bytes that follow.
    if (this.#closingSockets.has(socket)) return;
    if (!socket.writable || error.code === 'ECONNRESET') {
      socket.destroy();
      return;
    }
    const refuse = (): void => {
      this.#closingSockets.add(socket);
      refuseBrokenRequest(error, socket, this.#maxTargetBytes, this.#socketsInRequestLine.has(socket));
    };
    const connection = this.#connections.get(socket);
    const pending = [...(connection?.pending ?? [])];
    // If the invalid bytes are in a body, their request is already pending. It can get the error only if its response
    // is next and has not started. Otherwise, the connection is dropped.
    const brokenResponse = pending.find(({ req }) => !req.complete);
    const isBrokenRequestNext = pending.length === 1 && brokenResponse && !brokenResponse.headersSent;
    if (!connection || pending.length === 0 || isBrokenRequestNext) refuse();
    else if (brokenResponse) socket.destroy();
    else connection.sendFinalError ??= refuse;
  }

  /** Rejects CONNECT, which only proxies support. `node:http` leaves the connection to this listener. */
  #onConnect(socket: Duplex): void {
    this.#closingSockets.add(socket);
    const text = `CONNECT is not supported; use ${allowedMethods}`;
    endWith(socket, formatErrorResponse(405, 'method-not-allowed', text, { allow: allowedMethods }));
  }
}

/** Whether a request carries Redis commands, which can write regardless of the HTTP method. */
function isRest({ url = '' }: IncomingMessage): boolean {
  return isRestTarget(parseAbsoluteTarget(url)?.path ?? url);
}

/** Rejects a request that `node:http` would accept, and closes the connection. */
function rejectAndClose(response: ServerResponse, { status, code, text }: HeadFault): void {
  const body = `${text}\n`;
  response.writeHead(status, { ...errorHeaders(code, body), connection: 'close' });
  const { req } = response;
  const content = req.method === 'HEAD' ? undefined : body;
  if (req.complete) response.end(content);
  else respondEarly(req, response, content);
}
