import type { ClientConnection } from '../core/client-connection.ts';
import type { HeaderList } from '../core/header-decoder.ts';
import type { FixedHeader } from '../core/header-encoder.ts';
import { ErrorCode, errorName } from '../core/http2-error.ts';
import type { Stream } from '../core/stream.ts';
import { formatTimeout } from '../core/timeout.ts';
import type { HasDeadline } from '../deadlines.ts';
import { Status } from '../status.ts';
import { CallError, headerValue, httpError, statusError } from './call-error.ts';
import { ResponseReader } from './response-reader.ts';

/** The session operations that a call needs. */
export interface ClientCallHost {
  readonly connection: ClientConnection<ClientCall>;
  readonly maxMessageBytes: number;
  /** Whether the socket is full. If so, `call.onDrain()` is called when it has room again. */
  waitForDrainIfFull(call: ClientCall): boolean;
  onCallEnd(call: ClientCall): void;
}

export interface CallListener {
  /** Called with each response message. You may retain `bytes`. If this throws, the call fails. */
  message(bytes: Buffer): void;
  /** Called exactly once, after all other callbacks. */
  end(error: CallError | undefined): void;
  /** Called when there is room again after `send` returned false. */
  drained?(): void;
}

export interface CallLimits {
  /** The deadline in `Clock.monotonicMs` time. Defaults to none. */
  readonly deadlineMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Additional headers for this call only, as alternating names and values. */
  readonly metadata?: HeaderList | undefined;
  /** Whether the call could be repeated on another server. See `ClientSession.movableCalls`. */
  readonly isMovable?: boolean | undefined;
  /** If set, `move` calls this instead of ending the call, which then continues until it ends or is cancelled. */
  readonly onMove?: ((cancel: () => void) => void) | undefined;
  /** Whether the call changes data. It is only reported by `ClientSession.movableCalls`. */
  readonly isWrite?: boolean | undefined;
  /** Whether an earlier attempt was moved away from another server. See `UploadRate.estimateMs`. */
  readonly hasMoved?: boolean | undefined;
}

/** A scratch buffer for the message prefix: a compression flag, which stays 0, and the 32-bit length. */
const prefix = new Uint8Array(5);
const noHeaders: readonly string[] = [];
const grpcType = /^application\/grpc\b/i;

/** A unary or streaming client call. It exchanges serialized messages and ends with a status (gRPC over HTTP/2). */
export class ClientCall implements HasDeadline {
  readonly deadlineMs: number;
  isMovable: boolean;
  readonly isWrite: boolean;
  readonly hasMoved: boolean;
  /** The total size of the messages that were passed to the stream. */
  requestBytes = 0;
  /** When the stream was opened, in `Clock.monotonicMs` time. */
  openedAtMs = 0;
  /** Whether the call has ended with the status OK. */
  isSuccess = false;
  readonly #host: ClientCallHost;
  readonly #headers: readonly FixedHeader[];
  readonly #metadata: HeaderList | undefined;
  readonly #listener: CallListener;
  readonly #signal: AbortSignal | undefined;
  readonly #onMove: CallLimits['onMove'];
  readonly #onAbort: (() => void) | undefined;
  /** The call's HTTP/2 stream. Undefined while the call is queued and nothing has been sent. */
  #stream: Stream<ClientCall> | undefined;
  #queuedMessages: Uint8Array[] | undefined;
  #isRequestEnded = false;
  #contentType: string | undefined;
  #reader: ResponseReader | undefined;
  #isPaused = false;
  /** Number of bytes received while paused. `resume` returns them to the flow control window. */
  #unconsumedBytes = 0;
  #isOver = false;

  constructor(host: ClientCallHost, headers: readonly FixedHeader[], limits: CallLimits, listener: CallListener) {
    this.deadlineMs = limits.deadlineMs ?? Number.POSITIVE_INFINITY;
    this.isMovable = limits.isMovable === true;
    this.isWrite = limits.isWrite === true;
    this.hasMoved = limits.hasMoved === true;
    this.#host = host;
    this.#headers = headers;
    this.#metadata = limits.metadata;
    this.#listener = listener;
    this.#onMove = limits.onMove;
    this.#signal = limits.signal;
    if (this.#signal) {
      this.#onAbort = () => this.cancel();
      this.#signal.addEventListener('abort', this.#onAbort, { once: true });
    }
  }

  /** Sends a message, whose bytes must not change afterwards. Returns false if the sender should wait for `drained`. */
  send(message: Uint8Array, isLast = false): boolean {
    if (this.#isOver) return true;
    this.#isRequestEnded ||= isLast;
    if (!this.#stream) {
      this.#queuedMessages ??= [];
      this.#queuedMessages.push(message);
      return false;
    }
    const { length } = message;
    this.requestBytes += length;
    prefix[1] = length >>> 24;
    prefix[2] = length >>> 16;
    prefix[3] = length >>> 8;
    prefix[4] = length;
    const isSent = this.#host.connection.sendPrefixed(this.#stream, prefix, message, isLast);
    if (!isSent) return false;
    return isLast || !this.#host.waitForDrainIfFull(this);
  }

  /** Ends the request after its messages. */
  endRequest(): void {
    this.#isRequestEnded = true;
    if (this.#stream) this.#host.connection.end(this.#stream);
  }

  /** Stops replenishing the stream's flow control window until `resume` is called. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#stream) this.#host.connection.consume(this.#stream, this.#unconsumedBytes);
    this.#unconsumedBytes = 0;
  }

  /** Cancels the call, unless it has already ended. */
  cancel(): void {
    this.fail(Status.cancelled, 'the call was cancelled');
  }

  /** Tells the caller to continue on another server. Ends the call, unless the caller still wants its response. */
  move(): void {
    if (!this.#onMove || !this.#stream) return this.expire();
    this.isMovable = false;
    this.#onMove(() => this.cancel());
  }

  expire(): void {
    this.fail(Status.deadlineExceeded, 'the deadline of the call has passed');
  }

  /**
   * Ends the call from this side. If no stream was opened, the error says that the server has not processed the call.
   */
  fail(code: number, details: string): void {
    if (!this.#isOver) this.#end(new CallError(code, details, { isUnprocessed: !this.#stream }));
  }

  /** Opens a stream, and sends the headers and any queued messages. */
  open(nowMs: number): void {
    this.openedAtMs = nowMs;
    const remainingMs = this.deadlineMs - nowMs;
    const timeout = remainingMs === Number.POSITIVE_INFINITY ? noHeaders : timeoutHeader(Math.ceil(remainingMs));
    const extraHeaders = this.#metadata ? [...timeout, ...this.#metadata] : timeout;
    this.#stream = this.#host.connection.request(this, this.#headers, extraHeaders);
    const queuedMessages = this.#queuedMessages;
    this.#queuedMessages = undefined;
    if (!queuedMessages) {
      if (this.#isRequestEnded) this.endRequest();
      return;
    }
    let isWritable = true;
    for (const [at, message] of queuedMessages.entries())
      isWritable = this.send(message, this.#isRequestEnded && at === queuedMessages.length - 1);
    if (isWritable) this.onDrain();
  }

  onDrain(): void {
    if (!this.#isOver && this.#stream?.waitingBytes === 0) this.#listener.drained?.();
  }

  onResponse(status: number, headers: HeaderList, isEnd: boolean): void {
    this.#contentType = headerValue(headers, 'content-type');
    // Skip an error page's body, but look for a gRPC status. Ignore the content type, which a proxy may rewrite.
    if (isEnd || status !== 200) this.onTrailers(headers, status);
  }

  /**
   * Delivers the messages that this part of the body completes. Invalid data, or a listener that throws, fails the
   * call.
   */
  onData(bytes: Uint8Array, start: number, end: number, isEnd: boolean): void {
    const { connection, maxMessageBytes } = this.#host;
    try {
      this.#reader ??= new ResponseReader(maxMessageBytes);
      const part = Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start);
      const messages = this.#reader.read(part);
      if (typeof messages === 'string') {
        const fault = messages;
        // If the content type is not gRPC either, report a non-gRPC response instead of the fault.
        if (!grpcType.test(this.#contentType ?? '')) return this.onTrailers(noHeaders);
        if (fault === 'too-large') throw new Error(`a message is larger than ${maxMessageBytes} bytes`);
        throw new Error('the compression flag of a message is neither 0 nor 1');
      }
      for (const { bytes: message, isCompressed } of messages) {
        if (isCompressed)
          throw new Error('received a compressed message, but this client does not support compression');
        // Copy views of the input, because the socket may reuse its buffer.
        this.#listener.message(message.buffer === part.buffer ? Buffer.from(message) : message);
        if (this.#isOver) return;
      }
    } catch (error) {
      return this.fail(Status.internal, `the response is invalid: ${(error as Error).message}`);
    }
    if (isEnd) this.onTrailers(noHeaders);
    else if (this.#isPaused) this.#unconsumedBytes += end - start;
    else connection.consume(this.#stream!, end - start);
  }

  /** Ends the call with the status in `trailers`. If they have none, the call fails as a non-gRPC response. */
  onTrailers(trailers: HeaderList, httpStatus = 200): void {
    const status = headerValue(trailers, 'grpc-status');
    if (status === undefined) this.#end(httpError({ status: httpStatus, contentType: this.#contentType }));
    else if (status !== '0') this.#end(statusError(status, trailers));
    else if (this.#reader?.hasPartialMessage)
      this.fail(Status.internal, 'the response ended in the middle of a message');
    else this.#end(undefined);
  }

  /** Handles a stream reset. `fault` is set if this client reset the stream because of a protocol violation. */
  onReset(code: number, fault: string | undefined): void {
    if (fault !== undefined) this.fail(Status.internal, `the response violates HTTP/2: ${fault}`);
    else if (code === ErrorCode.refusedStream)
      this.#end(new CallError(Status.unavailable, 'the server refused the call', { isRefused: true }));
    else
      this.fail(
        code === ErrorCode.cancel ? Status.cancelled : Status.internal,
        `the server reset the stream with ${errorName(code)}`,
      );
  }

  #end(error: CallError | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.isSuccess = error === undefined;
    this.#queuedMessages = undefined;
    this.#reader = undefined;
    if (this.#onAbort) this.#signal?.removeEventListener('abort', this.#onAbort);
    // This has no effect if the stream has already closed in both directions.
    if (this.#stream) this.#host.connection.reset(this.#stream, ErrorCode.cancel);
    this.#host.onCallEnd(this);
    this.#listener.end(error);
  }
}

let lastTimeout = { ms: Number.NaN, header: noHeaders };

/**
 * Returns the timeout header. Most calls have the same timeout, and returning the same array lets the encoder reuse its
 * last header block.
 */
function timeoutHeader(ms: number): readonly string[] {
  if (ms !== lastTimeout.ms) lastTimeout = { ms, header: ['grpc-timeout', formatTimeout(ms)] };
  return lastTimeout.header;
}
