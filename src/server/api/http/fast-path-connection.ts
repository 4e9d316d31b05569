import type { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import type { Caller, ConnectionCaller } from '#base';
import type { ClientResources } from '../client-resources.ts';
import type { ResponseReservation } from '../response-reservation.ts';
import { type HttpClient, type HttpExchange, type ResponseBody, type ResponseHeaders, whenClosed } from './exchange.ts';
import type { GetClient, HttpGetFastPath, OpenView } from './get-fast-path.ts';
import type { HeaderLines, PlainRequest, PlainRequestParser } from './plain-request.ts';
import { ResponseWriter, stallTimeoutMs } from './response-writer.ts';
import { closeEnding, formatResponseHead, formatWriteResponse } from './responses.ts';
import type { HttpSetFastPath, SetClient } from './set-fast-path.ts';

export interface HttpFastPathOptions {
  /** Responds to a request. Never rejects. */
  readonly serve: (exchange: HttpExchange) => Promise<void>;
  /**
   * Takes over a connection that the fast path cannot serve. The socket is paused. `unparsedBytes` have already
   * been pushed back into the socket. `heldMs` is how long the fast path has waited for the rest of that request.
   */
  readonly transferSocket: (socket: Socket, unparsedBytes: Buffer | undefined, heldMs: number) => void;
  /** Closes a connection whose client stopped sending in the middle of a request. */
  readonly rejectTruncated: (socket: Socket) => void;
  /** Returns whether the fast path should serve a request. If not, the request is handed over. Default: always true. */
  readonly shouldServe?: (request: PlainRequest) => boolean;
  /** A request with a longer body is handed over. */
  readonly maxBodyBytes: number;
  readonly resources: ClientResources;
  /** Time after which an idle connection is closed, in milliseconds. */
  readonly idleMs: number;
  /** Handles most reads without calling `serve`. */
  readonly gets?: HttpGetFastPath | undefined;
  /** Handles most writes without calling `serve`. */
  readonly sets?: HttpSetFastPath | undefined;
}

/** The state shared by all fast path connections. */
export interface FastPathHost {
  readonly options: HttpFastPathOptions;
  readonly parser: PlainRequestParser;
  /** Connections with an incomplete request, and when each started waiting. */
  readonly waiting: Map<Pick<FastPathConnection, 'transferSocket'>, number>;
  /** Whether the node is shutting down, so that connections close after their response. */
  readonly isLeaving: boolean;
  /** The final header lines of a keep-alive response. */
  readonly keepAliveEnding: string;
  /** Number of idle checks after which a connection is closed. */
  readonly maxIdleChecks: number;
  /** Stops tracking a connection that has closed or been handed over. */
  forget(connection: FastPathConnection): void;
}

/** Interval of the check for idle connections, in milliseconds. */
export const idleCheckMs = 5_000;
/** An incomplete request larger than this is handed over. */
const maxPartialRequestBytes = 65_536;
/** Maximum number of chunks in which a request may arrive. Each chunk makes the parser start again. */
const maxRequestChunks = 32;
/** Maximum number of connections that may be waiting for the rest of a request. Any others are handed over. */
const maxWaiting = 256;
/** Input of this size can contain thousands of requests, so the connection may yield to other clients afterwards. */
const largeChunkBytes = 32_768;
/** The connection is handed over if more than this many consecutive pipelined reads need the general path (`serve`). */
const maxSlowReads = 8;
const noBytes = Buffer.alloc(0);

/**
 * A fast path connection, which also acts as the `HttpExchange` for its current request.
 *
 * Pipelined requests are served in order, and small responses that are ready immediately are sent together. Waiting
 * requests stay in the socket, because bytes cannot be pushed back once the socket has emitted `end`.
 */
export class FastPathConnection implements HttpExchange, GetClient, SetClient {
  heldMs = 0;
  readonly #socket: Socket;
  readonly #host: FastPathHost;
  readonly #writer: ResponseWriter;
  readonly #caller: ConnectionCaller;
  /** The bytes of an incomplete request. `#transferFrom` also passes unprocessed bytes to `transferSocket` here. */
  #partialRequest: Buffer | undefined;
  /** Number of chunks in `#partialRequest`. */
  #chunkCount = 0;
  #request: PlainRequest | undefined;
  /** The buffer that contains `#request`, while it is being served. */
  #requestBuffer: Buffer = noBytes;
  /** The header lines of the last request. */
  #lastHeaderLines: HeaderLines | undefined;
  /** Whether the handler has started the response to `#request`. */
  #hasResponded = false;
  /** Whether `#request` is still being served, so that later requests must wait. */
  #isServing = false;
  /** Whether the handler has finished, but parts of its response are still unwritten. */
  #hasUnsentParts = false;
  /** Set during `settle`: the store view that the waiting GET obtained, which requests pipelined with it can reuse. */
  #view: OpenView | undefined;
  /** Number of bytes that had arrived behind `#request` when it started. Only requests within them may use `#view`. */
  #pipelinedBytes = 0;
  /** The number of consecutive pipelined reads that needed the general path. */
  #slowReadCount = 0;
  /** Whether this connection is paused to let other clients run. */
  #isYielding = false;
  /** The number of idle checks since the last request. */
  #idleChecks = 0;
  /** Whether the client has finished sending. */
  #isHalfClosed = false;
  /** Whether the final response has been sent. Further input is ignored. */
  #isClosing = false;
  /** Whether the client should move to another node after its pending responses. */
  #isDismissed = false;
  /** Whether the connection has been handed over. */
  #isTransferred = false;
  readonly #onData = (chunk: Buffer): void => this.#receive(chunk);
  readonly #onDrain = (): void => {
    if (!this.#writer.onDrain()) return;
    if (this.#hasUnsentParts) this.#finishResponse();
    else this.#resumeReading();
  };
  readonly #onEnd = (): void => this.#onHalfClose();
  readonly #onTimeout = (): void => void this.#socket.destroy();
  readonly #onError = (): void => void this.#socket.destroy();
  readonly #onClose = (): void => this.#host.forget(this);

  constructor(socket: Socket, host: FastPathHost) {
    this.#socket = socket;
    this.#host = host;
    this.#caller = host.options.resources.callerOf(socket);
    this.#writer = new ResponseWriter(socket, host.options.resources);
    socket.on('data', this.#onData).on('drain', this.#onDrain).on('end', this.#onEnd);
    socket.on('timeout', this.#onTimeout).on('error', this.#onError).on('close', this.#onClose);
    socket.resume();
  }

  get method(): string {
    return this.#request!.method;
  }

  get target(): string {
    return this.#request!.target;
  }

  get headers(): PlainRequest['headers'] {
    return this.#request!.headers;
  }

  get connection(): object {
    return this.#socket;
  }

  get client(): HttpClient {
    return { address: this.#socket.remoteAddress, port: this.#socket.remotePort };
  }

  onClose(listener: () => void, includesHalfClose: boolean): () => void {
    return whenClosed(this.#socket, listener, includesHalfClose);
  }

  beginWrite(): Caller {
    this.#caller.beginWait();
    return this.#caller;
  }

  dismiss(minAgeMs: number): void {
    this.#isDismissed = this.#host.options.resources.ageOf(this.#socket) > minAgeMs;
  }

  get isComplete(): boolean {
    return true;
  }

  get hasResponded(): boolean {
    return this.#hasResponded;
  }

  get reservation(): ResponseReservation {
    return this.#writer.reservation;
  }

  readBody(): Uint8Array {
    const { bodyStart, end } = this.#request!;
    return this.#requestBuffer.subarray(bodyStart, end);
  }

  /** Does nothing, because the whole body has already been read. */
  dropBody(): void {}

  respond(status: number, headers: ResponseHeaders, body?: ResponseBody): void {
    const head = formatResponseHead(status, headers, this.#decideEnding());
    this.#hasResponded = true;
    this.#writer.send(head, body);
  }

  stream(status: number, headers: ResponseHeaders): Writable {
    this.#isClosing = true;
    this.#hasResponded = true;
    this.#socket.write(formatResponseHead(status, headers, closeEnding), 'latin1');
    return this.#socket;
  }

  abort(): void {
    this.#socket.destroy();
  }

  /** Completes a fast path write that succeeded. See `SetClient`. */
  onWritten(revision: number): void {
    this.#writer.add(formatWriteResponse(revision, this.#decideEnding()));
    this.#writer.flush();
    this.#finishResponse();
  }

  /** Completes a fast path write that failed. See `SetClient`. */
  onFailed(sendError: (exchange: HttpExchange) => void): void {
    this.#hasResponded = false;
    sendError(this);
    this.#finishResponse();
  }

  /** Completes a GET that had to wait for the read barrier. See `GetClient`. */
  settle(response: string | undefined, view: OpenView | undefined): void {
    if (response === undefined || this.#host.isLeaving) {
      this.#serveOnGeneralPath();
      return;
    }
    this.#writer.add(response);
    this.#slowReadCount = 0;
    this.#isServing = false;
    if (this.#pipelinedBytes > 0) {
      this.#view = view;
      // This emits `data` for the requests buffered in the socket.
      this.#socket.read();
      this.#view = undefined;
    }
    this.#writer.flush();
    // One of the pipelined requests may now be in progress.
    if (!this.#isServing) this.#finishResponse();
  }

  /** Called every `idleCheckMs`. Closes the connection once it has been idle for too many checks. */
  countIdleCheck(): void {
    // Skip a connection that is serving a request, or is paused. A paused connection has its own timer.
    if (this.#isServing || this.#socket.isPaused()) return;
    const overdueChecks = ++this.#idleChecks - this.#host.maxIdleChecks;
    if (overdueChecks === 1) this.closeIfIdle();
    // The connection is still open, so the client has not read its last small response.
    else if (overdueChecks > stallTimeoutMs / idleCheckMs) this.#socket.destroy();
  }

  closeIfIdle(): void {
    if (!this.#isServing && !this.#hasBufferedRequests) this.#socket.destroySoon();
  }

  /** Hands the connection and all unprocessed bytes to `node:http`. */
  transferSocket(): void {
    const socket = this.#socket;
    const unparsedBytes = this.#partialRequest;
    this.#partialRequest = undefined;
    this.#isTransferred = true;
    const heldMs = this.#measureWait();
    this.#writer.flush();
    this.#host.forget(this);
    socket.off('data', this.#onData).off('drain', this.#onDrain).off('end', this.#onEnd);
    socket.off('timeout', this.#onTimeout).off('error', this.#onError).off('close', this.#onClose);
    socket.setTimeout(0);
    if (socket.destroyed) return;
    this.#writer.releaseLater();
    socket.pause();
    if (unparsedBytes !== undefined) socket.unshift(unparsedBytes);
    this.#host.options.transferSocket(socket, unparsedBytes, heldMs);
  }

  /** Returns how long the incomplete request has been waiting for its rest, or 0 if there is none. */
  #measureWait(): number {
    const sinceMs = this.#host.waiting.get(this);
    return sinceMs === undefined ? 0 : performance.now() - sinceMs;
  }

  /** Whether more requests are buffered in the socket. */
  get #hasBufferedRequests(): boolean {
    return this.#socket.readableLength > 0;
  }

  /**
   * Decides whether the connection closes after the next response, and returns that response's final header lines.
   * During shutdown, it closes after its last request.
   */
  #decideEnding(): string {
    this.#isClosing = (this.#host.isLeaving || this.#isDismissed) && !this.#hasBufferedRequests;
    return this.#isClosing ? closeEnding : this.#host.keepAliveEnding;
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosing) return;
    this.#idleChecks = 0;
    if (this.#isServing) {
      this.#unshift(chunk, 0);
      return;
    }
    this.#serveAll(this.#partialRequest === undefined ? chunk : Buffer.concat([this.#partialRequest, chunk]));
    if (chunk.length >= largeChunkBytes) this.#yieldIfOutOfTime();
  }

  /** If there are bytes from offset `at` onward, pauses the socket and pushes them back into it. */
  #unshift(bytes: Buffer, at: number): void {
    if (at === bytes.length) return;
    this.#socket.pause();
    this.#socket.unshift(bytes.subarray(at));
  }

  /** Serves the requests in `bytes`, until one of them has to wait. */
  #serveAll(bytes: Buffer): void {
    let at = 0;
    while (at < bytes.length && !this.#writer.isFull) at = this.#serveNext(bytes, at);
    this.#unshift(bytes, at);
    this.#writer.flush();
  }

  /** Serves the request at `at`. Returns where the next one begins, or the end of `bytes` if it has to wait. */
  #serveNext(bytes: Buffer, at: number): number {
    const { options, parser } = this.#host;
    const request = parser.read(bytes, at, this.#lastHeaderLines);
    if (request === 'other') return this.#transferFrom(bytes, at);
    if (request === 'more') return this.#holdIncomplete(bytes, at);
    if (request.bodyBytes > options.maxBodyBytes || options.shouldServe?.(request) === false)
      return this.#transferFrom(bytes, at);
    const { method, end } = request;
    if (end > bytes.length) return this.#holdIncomplete(bytes, at);
    this.heldMs = 0;
    if (this.#partialRequest !== undefined) {
      if (request.bodyBytes > 0) this.heldMs = this.#measureWait();
      this.#partialRequest = undefined;
      this.#host.waiting.delete(this);
    }
    this.#lastHeaderLines = request.lines;
    this.#request = request;
    const isLeaving = this.#host.isLeaving;
    let isPendingOnFastPath = false;
    if (method === 'GET' && !isLeaving) {
      const view = end <= this.#pipelinedBytes ? this.#view : undefined;
      const response = options.gets?.tryRead(request, bytes, this, view);
      if (response === 'later') isPendingOnFastPath = true;
      else if (response !== undefined) {
        this.#writer.add(response);
        this.#slowReadCount = 0;
        return end;
      }
    } else if (!isLeaving) isPendingOnFastPath = options.sets?.tryWrite(request, bytes, this) === true;
    // The response is asynchronous, so the following requests wait in the socket.
    this.#isServing = true;
    this.#requestBuffer = bytes;
    this.#pipelinedBytes = bytes.length - end;
    this.#unshift(bytes, end);
    if (!isPendingOnFastPath) this.#serveOnGeneralPath();
    return bytes.length;
  }

  /** Serves `#request` through the general path. */
  #serveOnGeneralPath(): void {
    const { method, start, end } = this.#request!;
    const { gets, serve } = this.#host.options;
    const isPipelinedRead = this.#hasBufferedRequests && (method === 'GET' || method === 'HEAD');
    if (isPipelinedRead) {
      const canUseFastPath = gets !== undefined && !this.#host.isLeaving;
      if (canUseFastPath) this.#slowReadCount++;
      // `node:http` serves reads concurrently, which is better if all of them need the general path.
      if (!canUseFastPath || this.#slowReadCount > maxSlowReads) {
        this.#transferFrom(this.#requestBuffer.subarray(0, end), start);
        return;
      }
    }
    this.#writer.flush();
    this.#hasResponded = false;
    serve(this).then(() => this.#finishResponse());
  }

  /** Buffers an incomplete request, or hands it over if it exceeds a limit. Returns the end of `bytes`. */
  #holdIncomplete(bytes: Buffer, at: number): number {
    const { waiting } = this.#host;
    const isFirstChunk = this.#partialRequest === undefined;
    this.#chunkCount = isFirstChunk ? 1 : this.#chunkCount + 1;
    if (
      bytes.length - at > maxPartialRequestBytes ||
      this.#chunkCount > maxRequestChunks ||
      (isFirstChunk && waiting.size >= maxWaiting)
    )
      return this.#transferFrom(bytes, at);
    if (isFirstChunk) waiting.set(this, performance.now());
    this.#partialRequest = bytes.subarray(at);
    return bytes.length;
  }

  /** Hands the connection over, starting with the request at `at`. Returns the end of `bytes`. */
  #transferFrom(bytes: Buffer, at: number): number {
    this.#partialRequest = bytes.subarray(at);
    this.transferSocket();
    return bytes.length;
  }

  /** Moves on to the next request, or closes. If parts of the response are unsent, `#onDrain` calls this again. */
  #finishResponse(): void {
    this.#hasUnsentParts = this.#writer.isSending;
    if (this.#hasUnsentParts) return;
    this.#writer.release();
    this.#isServing = false;
    this.#idleChecks = 0;
    this.#requestBuffer = noBytes;
    // A paused socket must resume, because unread bytes may precede the client's FIN. A socket emits no `drain` after
    // `end`, so pass `#onDrain` as the callback.
    if (this.#isHalfClosed || this.#isClosing) this.#socket.end(this.#onDrain);
    else this.#resumeReading();
  }

  #resumeReading(): void {
    if (this.#isServing || this.#writer.isFull || this.#isYielding || this.#isTransferred) return;
    if (this.#socket.isPaused()) this.#socket.resume();
  }

  #yieldIfOutOfTime(): void {
    const { slices } = this.#host.options.resources;
    if (this.#isYielding || this.#isTransferred || slices.checkTimeLeft()) return;
    this.#isYielding = true;
    this.#socket.pause();
    void slices.next().then(() => {
      this.#isYielding = false;
      this.#resumeReading();
    });
  }

  /** Handles a half-close by the client. A pending request still gets its response. */
  #onHalfClose(): void {
    this.#isHalfClosed = true;
    if (this.#isServing) return;
    if (this.#partialRequest !== undefined) this.#host.options.rejectTruncated(this.#socket);
    else this.#socket.end();
  }
}
