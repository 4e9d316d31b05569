import type { Socket } from 'node:net';
import type { Clock, Logger, Share, SharedBudget } from '#base';
import { SocketWriter } from '#base';
import { ActiveCall, initialWindow } from './active-call.ts';
import { deadlineBeforeStart } from './call-faults.ts';
import type { CallHost, StreamOwner } from './call-host.ts';
import { acceptedEncodings, isAcceptedEncoding } from './compression.ts';
import { Connection } from './core/connection.ts';
import type { ConnectionEvents } from './core/connection-events.ts';
import { type HeaderList, tooLong } from './core/header-decoder.ts';
import { ErrorCode } from './core/http2-error.ts';
import type { Stream } from './core/stream.ts';
import { parseTimeout } from './core/timeout.ts';
import { Deadlines, type HasDeadline } from './deadlines.ts';
import { HttpRefusal, type HttpResponse, wrongContentType, wrongMethod } from './http-refusal.ts';
import type { KeepaliveWatch } from './keepalive.ts';
import { CallMetadata } from './metadata.ts';
import { RequestBudget } from './request-budget.ts';
import { ResponseBudget } from './response-budget.ts';
import type { Route, Routes } from './service.ts';
import type { SharedHeaders } from './shared-headers.ts';
import { metadataHeaders, Status, type StatusError, statusHeaders } from './status.ts';

/**
 * Decides whether a call may reach its handler. Returns the error for a rejected call, and undefined for an accepted
 * one.
 */
export type Authorize = (
  path: string,
  metadata: CallMetadata,
  connection: { readonly peer: string },
) => StatusError | undefined;

/** Returns the error to send instead of `error`. `path` is the method's path, if known. Must not throw. */
export type OnFailure = (error: StatusError, path: string | undefined) => StatusError;

/** Returns whether to ask a client to reconnect after one of its calls has failed. `ageMs` is its connection's age. */
export type ShouldDismiss = (error: StatusError, ageMs: number) => boolean;

export interface SessionOptions {
  readonly routes: Routes;
  readonly authorize: Authorize | undefined;
  readonly onFailure: OnFailure | undefined;
  readonly shouldDismiss: ShouldDismiss | undefined;
  readonly maxMessageBytes: number;
  readonly maxCalls: number;
  /** The server-wide memory for incomplete requests. */
  readonly budget: SharedBudget;
  /** The server-wide memory for unread responses. */
  readonly responseMemory: SharedBudget;
  readonly sharedHeaders: SharedHeaders;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly makeKeepalive: () => KeepaliveWatch;
  readonly onClose: (session: Session) => void;
}

/** Maximum total size of the large responses queued for one client (see `ResponseBudget`). */
const maxQueuedResponseBytes = 32 * 1_048_576;

/** Maximum total size of one client's large requests that are processed concurrently (see `RequestBudget`). */
const maxActiveRequestBytes = 16 * 1_048_576;

/** Unread output up to this size is not charged to the shared memory. */
const maxUnchargedBytes = 16_384;

const noBytes = Buffer.alloc(0);

/** How long a closing connection may take to send its remaining output, in milliseconds. */
const closeTimeoutMs = 5_000;

/** The result of evaluating the request headers. It is reused while a client repeats the same headers. */
type Target =
  | {
      readonly route: Route;
      readonly encoding: string | undefined;
      readonly timeoutMs: number;
      readonly metadata: CallMetadata;
    }
  | { readonly http: HttpResponse }
  | { readonly error: StatusError; readonly path?: string };

/**
 * A server connection, which ties together the socket, the HTTP/2 state and the calls. It routes and authorizes each
 * request, and enforces deadlines and keepalive. It stops reading from a client that has too many requests waiting or
 * does not read its responses.
 */
export class Session implements ConnectionEvents<StreamOwner>, CallHost {
  readonly connection: Connection<StreamOwner>;
  readonly requests: RequestBudget;
  readonly responses: ResponseBudget;
  readonly #options: SessionOptions;
  readonly #socket: Socket;
  readonly #writer: SocketWriter;
  readonly #keepalive: KeepaliveWatch;
  /** Number of unanswered calls. Includes cancelled ones whose handler is still running. */
  #callCount = 0;
  readonly #drainWaiters = new Set<StreamOwner>();
  readonly #deadlines: Deadlines;
  #receivedBytes = 0;
  readonly #openedAtMs: number;
  #isFlushScheduled = false;
  /** Set while the client is not reading its responses. */
  #isOutputBlocked = false;
  /** Set while too many complete requests are waiting. */
  #hasRequestBacklog = false;
  /** Memory for responses that the client has not read. */
  readonly #unreadShare: Share;
  #chargedUnreadBytes = 0;
  /** The most recent request headers. `#lastTarget` caches the result of `#targetOf` for them. */
  #lastHeaders: HeaderList | undefined;
  #lastTarget: Target | undefined;

  constructor(socket: Socket, options: SessionOptions) {
    this.#socket = socket;
    this.#writer = new SocketWriter(socket);
    this.#keepalive = options.makeKeepalive();
    this.#options = options;
    this.#openedAtMs = options.clock.monotonicMs();
    this.#deadlines = new Deadlines(options.clock);
    this.connection = new Connection(this, { maxStreams: options.maxCalls, streamWindow: initialWindow });
    this.requests = new RequestBudget(maxActiveRequestBytes, (isFull) => {
      this.#hasRequestBacklog = isFull;
      this.#readOrPause();
    });
    this.#unreadShare = options.responseMemory.open(() => socket.destroy());
    this.responses = new ResponseBudget(maxQueuedResponseBytes, () => this.#waitingBytes, this.#unreadShare);
    socket.on('data', (chunk: Buffer) => this.#onChunk(chunk));
    socket.on('drain', () => this.#onDrain());
    socket.on('error', (error) => options.logger.debug({ err: error }, 'a gRPC connection failed'));
    // A client that closes its side has finished, and nothing else would close ours.
    socket.on('end', () => socket.destroy());
    socket.on('close', () => this.#onClose());
    this.output();
    socket.resume();
  }

  get peer(): string {
    const { remoteAddress, remotePort } = this.#socket;
    return `${remoteAddress}:${remotePort}`;
  }

  get maxMessageBytes(): number {
    return this.#options.maxMessageBytes;
  }

  get budget(): SharedBudget {
    return this.#options.budget;
  }

  get sharedHeaders(): SharedHeaders {
    return this.#options.sharedHeaders;
  }

  /** Whether the socket is full. If so, `owner.drained()` is called when it has room again. */
  waitForDrainIfFull(owner: StreamOwner): boolean {
    if (!this.#isOutputBlocked) return false;
    this.#drainWaiters.add(owner);
    return true;
  }

  onCallEnd(call: HasDeadline): void {
    this.#callCount--;
    if (call.deadlineMs !== Number.POSITIVE_INFINITY) this.#deadlines.delete(call);
    // During a shutdown, the flush after the last call closes the connection.
    if (this.connection.hasLeft && this.#callCount === 0) this.output();
  }

  /** Returns the headers that report an error to the client, and sends GOAWAY if the client should move. */
  grpcErrorHeaders(error: StatusError, path: string | undefined): readonly string[] {
    const { shouldDismiss, clock } = this.#options;
    if (shouldDismiss?.(error, clock.monotonicMs() - this.#openedAtMs)) this.beginShutdown();
    return statusHeaders(this.#options.onFailure?.(error, path) ?? error);
  }

  /** Like `grpcErrorHeaders`, but without `grpc-status`, for clients that do not use gRPC. */
  httpErrorHeaders(error: StatusError): readonly string[] {
    return metadataHeaders(this.#options.onFailure?.(error, undefined) ?? error);
  }

  logHandlerError(error: unknown, path: string): void {
    this.#options.logger.error({ err: error, path }, 'a gRPC handler threw');
  }

  /** Stops accepting new calls, and closes the connection once the active calls have ended. */
  beginShutdown(): void {
    this.connection.leave();
  }

  /** Closes the connection if it has no calls. Does not wait for the client. */
  closeIfIdle(): void {
    if (this.#isIdle) this.#writer.end();
  }

  get #isIdle(): boolean {
    return this.#callCount === 0 && this.connection.size === 0;
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /** Logs an internal exception and closes the connection. */
  fail(error: unknown): void {
    this.#options.logger.error({ from: this.peer, err: error }, 'a connection failed');
    this.destroy();
  }

  /** Called periodically. Sends a PING to an idle client, and disconnects it if it does not respond. */
  tick(): void {
    switch (this.#keepalive.tick(this.#receivedBytes, this.acceptedBytes, this.#writer.waitingBytes > 0)) {
      case 'needs-ping':
        return this.connection.ping();
      case 'dead':
        return this.destroy();
      case 'alive':
        return;
    }
  }

  /** Bytes that the operating system has accepted for this client. */
  get acceptedBytes(): number {
    return this.#writer.takenBytes;
  }

  // The methods from `headers` to `output` handle the events of `connection`.

  /** Starts a call for a new request, or rejects the request. */
  headers(stream: Stream<StreamOwner>, headers: HeaderList, isEnd: boolean): void {
    if (this.#callCount >= this.#options.maxCalls) return this.connection.reset(stream, ErrorCode.refusedStream);
    if (headers !== this.#lastHeaders) {
      this.#lastTarget = this.#targetOf(headers);
      this.#lastHeaders = headers;
    }
    const target = this.#lastTarget!;
    if ('http' in target) {
      stream.owner = new HttpRefusal(this, stream, target.http);
      if (isEnd) stream.owner.onData(noBytes, 0, 0, isEnd);
      return;
    }
    if ('error' in target) return refuse(this, stream, target.error, target.path);
    const { route, encoding, timeoutMs, metadata } = target;
    const refusal = this.#options.authorize?.(route.method.path, metadata, this);
    if (refusal) return refuse(this, stream, refusal, route.method.path);
    if (timeoutMs === 0) return refuse(this, stream, deadlineBeforeStart, route.method.path);
    const hasDeadline = timeoutMs !== Number.POSITIVE_INFINITY;
    const nowMs = hasDeadline ? this.#options.clock.monotonicMs() : 0;
    this.#callCount++;
    const call = new ActiveCall(this, stream, route, metadata, encoding, nowMs + timeoutMs);
    stream.owner = call;
    // The constructor has already called the handler of a streaming method, which may have finished.
    if (hasDeadline && !call.isOver) this.#deadlines.add(call, nowMs);
    if (isEnd) call.onData(noBytes, 0, 0, isEnd);
  }

  /** Passes part of a request body to the stream's owner. A rejected request has no owner, so its body is discarded. */
  data(stream: Stream<StreamOwner>, bytes: Uint8Array, start: number, end: number, isEnd: boolean): void {
    const { owner } = stream;
    if (owner) owner.onData(asBuffer(bytes), start, end, isEnd);
    else this.connection.consume(stream, end - start);
  }

  reset(stream: Stream<StreamOwner>): void {
    stream.owner?.cancel();
  }

  drained(stream: Stream<StreamOwner>): void {
    if (stream.owner && !this.waitForDrainIfFull(stream.owner)) stream.owner.drained();
  }

  malformed(fault: string): void {
    this.#options.logger.debug({ from: this.peer }, `malformed request: ${fault}`);
  }

  /** Schedules a flush, so that all output from one event loop turn is written together. */
  output(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    process.nextTick(flushOrFail, this);
  }

  /** Validates the request headers. Returns the route and call settings, or the error to respond with. */
  #targetOf(headers: HeaderList): Target {
    if (headers === tooLong)
      return {
        error: { code: Status.resourceExhausted, fault: 'metadata-too-large', details: 'the metadata is too large' },
      };
    let method = '';
    let path = '';
    let contentType = '';
    let encoding: string | undefined;
    let timeout: string | undefined;
    for (let i = 0; i < headers.length; i += 2) {
      const value = headers[i + 1]!;
      if (headers[i] === ':method') method = value;
      else if (headers[i] === ':path') path = value;
      else if (headers[i] === 'content-type') contentType = value;
      else if (headers[i] === 'grpc-encoding') encoding = value;
      // Join repeated timeouts, so that they are rejected as invalid below.
      else if (headers[i] === 'grpc-timeout') timeout = timeout === undefined ? value : `${timeout}, ${value}`;
    }
    if (method !== 'POST') return { http: wrongMethod(method) };
    if (!/^application\/grpc($|[+;])/.test(contentType)) return { http: wrongContentType(contentType) };
    const route = this.#options.routes.get(path);
    if (!route)
      return { error: { code: Status.unimplemented, fault: 'no-method', details: `there is no method ${path}` }, path };
    if (encoding !== undefined && !isAcceptedEncoding(encoding)) {
      const metadata = { getMap: () => ({ 'grpc-accept-encoding': acceptedEncodings }) };
      return {
        error: {
          code: Status.unimplemented,
          fault: 'bad-request',
          details: `grpc-encoding must be one of ${acceptedEncodings}, got ${encoding}`,
          metadata,
        },
        path,
      };
    }
    const timeoutMs = timeout === undefined ? Number.POSITIVE_INFINITY : parseTimeout(timeout);
    // An invalid deadline is an error: ignoring it would let the call run without a limit. grpc-go uses the same
    // status.
    if (timeoutMs === undefined)
      return {
        error: {
          code: Status.internal,
          fault: 'bad-request',
          details: `grpc-timeout must be 1 to 8 digits followed by H, M, S, m, u or n, such as 500m, got ${JSON.stringify(timeout?.slice(0, 40))}`,
        },
        path,
      };
    return { route, encoding, timeoutMs, metadata: new CallMetadata(headers) };
  }

  #onChunk(chunk: Buffer): void {
    this.#receivedBytes += chunk.length;
    this.connection.receive(chunk);
    this.responses.poll();
    if (this.connection.isClosed) this.output();
  }

  /** Writes the output to the socket. Then closes a finished connection, or applies backpressure if necessary. */
  flush(): void {
    this.#isFlushScheduled = false;
    if (this.#socket.destroyed) return;
    const output = this.connection.takeOutput();
    const isWritable = output.length === 0 || this.#writer.write(output);
    if (this.connection.isClosed || (this.connection.hasLeft && this.#isIdle)) {
      this.#socket.setTimeout(closeTimeoutMs, () => this.#socket.destroy());
      this.#writer.end();
      return;
    }
    this.#chargeUnreadOutput();
    this.responses.poll();
    if (isWritable || this.#isOutputBlocked) return;
    // Stop reading from a client that does not read: each of its frames may require a response.
    this.#isOutputBlocked = true;
    this.#readOrPause();
  }

  #readOrPause(): void {
    if (this.#isOutputBlocked || this.#hasRequestBacklog) this.#socket.pause();
    else this.#socket.resume();
  }

  /** The size of all output that the operating system has not accepted yet. */
  get #waitingBytes(): number {
    return this.connection.waitingBytes + this.connection.outputBytes + this.#writer.waitingBytes;
  }

  /** Updates the shared budget to match the output that the client has not read yet. */
  #chargeUnreadOutput(): void {
    const queuedBytes = this.#waitingBytes;
    const bytes = queuedBytes > maxUnchargedBytes ? queuedBytes : 0;
    if (bytes > this.#chargedUnreadBytes) this.#unreadShare.hold(bytes - this.#chargedUnreadBytes);
    else if (bytes < this.#chargedUnreadBytes) this.#unreadShare.give(this.#chargedUnreadBytes - bytes);
    this.#chargedUnreadBytes = bytes;
  }

  #onDrain(): void {
    const isWritable = this.#isOutputBlocked && this.#writer.flush();
    this.#chargeUnreadOutput();
    if (!isWritable) return;
    this.#isOutputBlocked = false;
    this.#readOrPause();
    const waiters = [...this.#drainWaiters];
    this.#drainWaiters.clear();
    for (const call of waiters) call.drained();
    this.responses.poll();
  }

  #onClose(): void {
    this.#deadlines.close();
    this.connection.abandon();
    this.responses.close();
    this.#unreadShare.close();
    this.#options.onClose(this);
  }
}

function flushOrFail(session: Session): void {
  try {
    session.flush();
  } catch (error) {
    // An uncaught exception here would let one client crash the process.
    session.fail(error);
  }
}

/** Returns a `Buffer` view of the bytes, because frames that arrived in several parts are plain `Uint8Array`s. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Rejects a stream without creating a call. */
function refuse(host: CallHost, stream: Stream<StreamOwner>, error: StatusError, path?: string): void {
  // gRPC errors use the HTTP status 200, and carry their own status in the headers.
  host.connection.respond(
    stream,
    200,
    host.sharedHeaders.forGrpc(),
    host.grpcErrorHeaders(error, path),
    /* isEnd */ true,
  );
}
