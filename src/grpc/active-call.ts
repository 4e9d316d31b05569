import type { Share, SharedBudget } from '#base';
import { StreamCall, UnaryCall } from './call.ts';
import {
  deadlineBeforeStart,
  deadlineWhileRunning,
  decodeFailure,
  encodeFailure,
  faultStatus,
  handlerFailure,
  secondMessage,
  truncatedMessage,
} from './call-faults.ts';
import type { CallHost, StreamOwner } from './call-host.ts';
import { sendMessage, sendStatus } from './call-response.ts';
import { decompress, maxDecompressedBytes } from './compression.ts';
import { u32 } from './core/frame.ts';
import type { Stream } from './core/stream.ts';
import { afterDueTimers, type HasDeadline } from './deadlines.ts';
import { type Message, prefixBytes } from './message-reader.ts';
import type { CallMetadata } from './metadata.ts';
import { RequestReader } from './request-reader.ts';
import { RequestStream, type RequestStreamHost } from './request-stream.ts';
import { type PostponedCall, ResponsePostponed } from './response-budget.ts';
import type { Route } from './service.ts';
import type { StatusError } from './status.ts';

/**
 * A stream's initial flow control window. This is the default of RFC 9113 §6.9.2, which clients use until they receive
 * our SETTINGS.
 */
export const initialWindow = 65_535;

/** Extra flow control window for client-streaming calls, in bytes. Brings the total to about 1 MiB. */
const extraStreamWindow = 983_040;

/** Checks a message prefix, which is a compression flag followed by a 32-bit length, against the bytes available. */
function isOneUncompressedMessage(chunk: Buffer, start: number, length: number): boolean {
  return length >= prefixBytes && chunk[start] === 0 && u32(chunk, start + 1) === length - prefixBytes;
}

/**
 * One server-side call, from its headers to its status. It decodes the messages, calls the handler and sends the
 * response. It also handles cancellation and the deadline.
 *
 * The call limits its memory in both directions. A large request waits for its client's `RequestBudget`. If a response
 * does not fit in the `ResponseBudget` and the method is repeatable, the call is postponed, which means that its
 * handler runs again once there is room.
 */
export class ActiveCall implements HasDeadline, StreamOwner, PostponedCall, RequestStreamHost {
  /** The deadline on the server's monotonic clock, or `Infinity` if the client set none. */
  readonly deadlineMs: number;
  readonly #host: CallHost;
  readonly #stream: Stream<StreamOwner>;
  readonly #route: Route;
  readonly #metadata: CallMetadata;
  /** The request's `grpc-encoding` header, which names the algorithm of its compressed messages. */
  readonly encoding: string | undefined;
  #reader: RequestReader | undefined;
  /** The request, if the method expects a single one. */
  #request: Message | undefined;
  /** Memory reserved for the decompressed request, whose size flow control does not limit. */
  #decompressedShare: Share | undefined;
  /** The number of bytes that this request has charged to its client's request budget. 0 until it is admitted. */
  #chargedRequestBytes = 0;
  /** Whether a large request is waiting for its client's request budget. Its window does not grow during that time. */
  #isWaitingForBudget = false;
  #unaryCall: UnaryCall | undefined;
  /** Called when the handler has responded or failed. */
  #onSettled: (() => void) | undefined;
  /** Memory reserved for the response while the handler is producing it. */
  #reservedResponseBytes = 0;
  #streamCall: StreamCall | undefined;
  /** Set if the method has a stream of requests. */
  #requestStream: RequestStream | undefined;
  /** Whether the response has already been postponed for lack of memory. If so, the next attempt is always sent. */
  #wasPostponed = false;
  #hasResponded = false;
  #isOver = false;

  constructor(
    host: CallHost,
    stream: Stream<StreamOwner>,
    route: Route,
    metadata: CallMetadata,
    encoding: string | undefined,
    deadlineMs: number,
  ) {
    this.deadlineMs = deadlineMs;
    this.#host = host;
    this.#stream = stream;
    this.#route = route;
    this.#metadata = metadata;
    this.encoding = encoding;
    if (route.method.requestStream) this.#startStreaming();
  }

  get peer(): string {
    return this.#host.peer;
  }

  /** Identifies the connection. All its calls return the same object. */
  get connection(): object {
    return this.#host;
  }

  /**
   * A progress counter: bytes passed by flow control, plus bytes that the OS has accepted if the stream is not blocked.
   */
  get progress(): number {
    const { waitingBytes, sentBytes } = this.#stream;
    return waitingBytes > 0 ? sentBytes : sentBytes + this.#host.acceptedBytes;
  }

  /** Whether the call has ended and released its resources. */
  get isOver(): boolean {
    return this.#isOver;
  }

  onData(chunk: Buffer, start: number, end: number, isEnd: boolean): void {
    if (this.#isOver) return;
    const length = end - start;
    // Fast path: one complete, uncompressed message that ends the body. Nearly every call is like this.
    const isWholeBody = isEnd && !this.#reader && !this.#requestStream;
    if (
      isWholeBody &&
      isOneUncompressedMessage(chunk, start, length) &&
      length - prefixBytes <= this.#host.maxMessageBytes
    )
      return this.#dispatch(chunk.subarray(start + prefixBytes, end));
    const bytes = chunk.subarray(start, end);
    if (this.#requestStream) return this.#requestStream.push(bytes, isEnd);
    const messages = this.read(bytes);
    if (!messages) return;
    this.#grantWindow(length);
    // Reject even a partial second message, because a large one would wait forever for flow control.
    const hasSecond = messages.length + Number(this.#request !== undefined) > 1;
    this.#request ??= messages[0];
    if (hasSecond || (this.#request && this.#reader?.hasPartialMessage)) return this.end(secondMessage);
    if (!isEnd) return;
    if (this.#reader?.hasPartialMessage || !this.#request) return this.end(truncatedMessage);
    const { bytes: request, isCompressed } = this.#request;
    if (!isCompressed) return this.#dispatch(request);
    // Wait for the request budget before decompressing, while the message is still small.
    this.#acquireBudget(maxDecompressedBytes(request, this.#host.maxMessageBytes), request.length, () =>
      this.#decompress(request),
    );
  }

  #decompress(request: Buffer): void {
    const { budget, maxMessageBytes } = this.#host;
    this.#decompressedShare = budget.open(() => this.fail(faultStatus('no-room', maxMessageBytes)));
    decompress(request, this.encoding, maxMessageBytes, this.#decompressedShare).then(
      (decompressed) => {
        if (decompressed) this.#dispatch(decompressed);
      },
      (error: StatusError) => this.end(error),
    );
  }

  /**
   * Allows the client to send more of the request. Small requests fit in the initial window. A large request must be
   * admitted by its client's request budget before its window grows.
   */
  #grantWindow(bytes: number): void {
    const { connection, requests } = this.#host;
    const reader = this.#reader!;
    const messageBytes = reader.neededBytes ?? 0;
    if (messageBytes <= initialWindow) return connection.consume(this.#stream, bytes);
    // Once admitted, the request gets enough window for the whole message.
    if (this.#chargedRequestBytes > 0 || this.#isWaitingForBudget) return;
    const start = (): void => {
      this.#chargedRequestBytes = messageBytes;
      reader.reserve(() => connection.consume(this.#stream, messageBytes));
    };
    if (requests.tryAcquire(messageBytes)) return start();
    this.#isWaitingForBudget = true;
    reader.isPaused = true;
    requests.wait(messageBytes, /* heldBytes */ 0, () => {
      this.#isWaitingForBudget = false;
      if (this.#isOver) return false;
      reader.isPaused = false;
      start();
      return true;
    });
  }

  /** Called when the client cancels the call or disconnects. */
  cancel(): void {
    if (this.#isOver) return;
    this.#reader?.release();
    if (this.#unaryCall) {
      // The handler continues, and the call counts towards the limit until it responds.
      this.#unaryCall.cancelled = true;
      return;
    }
    this.#releaseResources();
    this.#streamCall?.cancel();
  }

  /** Sends a deadline error to the client and cancels the call, as gRPC's guide to deadlines specifies. */
  expire(): void {
    if (this.#isOver) return;
    if (!this.#unaryCall) {
      this.end(this.#streamCall ? deadlineWhileRunning : deadlineBeforeStart);
      this.#streamCall?.cancel();
      return;
    }
    // A handler that observes the deadline itself may give a more precise error: let it respond first.
    const unary = this.#unaryCall;
    afterDueTimers(() => {
      if (this.#isOver || unary.cancelled) return;
      // As for a cancelled call, the handler counts towards the limit until it responds. Its response is ignored.
      unary.cancelled = true;
      sendStatus(this.#host, this.#stream, this.#failureHeaders(deadlineWhileRunning), /* hasMessage */ false);
    });
  }

  drained(): void {
    this.#streamCall?.drained();
  }

  /** Lets the client send `bytes` more bytes, as soon as there is memory for them. */
  consume(bytes: number): void {
    const run = (): void => this.#host.connection.consume(this.#stream, bytes);
    if (this.#reader) this.#reader.whenMemoryAvailable(run);
    else run();
  }

  /** Sends a response message. Returns false if the sender should wait for `drained`. */
  send(message: Buffer): boolean {
    if (this.#isOver) return true;
    const isFirst = !this.#hasResponded;
    this.#hasResponded = true;
    return sendMessage(this.#host, this.#stream, message, isFirst) && !this.#host.waitForDrainIfFull(this);
  }

  /** Sends the final status, which is OK if `error` is undefined. */
  end(error: StatusError | undefined): void {
    if (this.#isOver) return;
    this.#releaseResources();
    sendStatus(this.#host, this.#stream, error && this.#failureHeaders(error), this.#hasResponded);
  }

  #failureHeaders(error: StatusError): readonly string[] {
    return this.#host.grpcErrorHeaders(error, this.#route.method.path);
  }

  get budget(): SharedBudget {
    return this.#host.budget;
  }

  get maxMessageBytes(): number {
    return this.#host.maxMessageBytes;
  }

  get hasPartialMessage(): boolean {
    return this.#reader?.hasPartialMessage ?? false;
  }

  /** Returns the messages that these bytes complete, or undefined if they are invalid and the call has failed. */
  read(bytes: Buffer): readonly Message[] | undefined {
    const { maxMessageBytes, budget } = this.#host;
    this.#reader ??= new RequestReader(maxMessageBytes, budget, () =>
      this.fail(faultStatus('no-room', maxMessageBytes)),
    );
    const messages = this.#reader.read(bytes);
    if (typeof messages !== 'string') return messages;
    this.fail(faultStatus(messages, maxMessageBytes));
    return undefined;
  }

  /** Serves a complete request, as soon as its client's request budget admits it. */
  #dispatch(bytes: Buffer): void {
    if (this.#isOver) return;
    this.#reader?.release();
    if (this.#chargedRequestBytes > 0) return this.#serve(bytes);
    // Equivalent to `#acquireBudget`, but allocates no closures in the common case.
    if (this.#host.requests.tryAcquire(bytes.length)) {
      this.#chargedRequestBytes = bytes.length;
      this.#serve(bytes);
    } else this.#acquireBudget(bytes.length, bytes.length, () => this.#serve(bytes));
  }

  /** Calls `run` once the client's budget has room for `bytes`. `heldBytes` is the memory used while waiting. */
  #acquireBudget(bytes: number, heldBytes: number, run: () => void): void {
    if (this.#chargedRequestBytes > 0) return run();
    const start = (): boolean => {
      if (this.#isOver) return false;
      this.#chargedRequestBytes = bytes;
      run();
      return true;
    };
    if (this.#host.requests.tryAcquire(bytes)) start();
    else this.#host.requests.wait(bytes, heldBytes, start);
  }

  /** Decodes the request and runs the handler, or postpones the handler if its response might not fit in memory. */
  #serve(bytes: Buffer): void {
    const { method } = this.#route;
    const request = this.decode(bytes);
    if (request === undefined) return;
    if (method.responseStream) {
      this.#decompressedShare?.close();
      return this.#startStreaming(request);
    }
    // The client is now waiting for the handler, so it must not be evicted as stalled.
    if (this.#decompressedShare) this.#decompressedShare.isPaused = true;
    const call = new UnaryCall(request, bytes.length, this.#metadata, this, this.deadlineMs);
    this.#unaryCall = call;
    const { responses } = this.#host;
    // Only a method that is safe to run twice can be postponed, so other methods reserve nothing.
    const reservedBytes = this.#route.isRepeatable ? responses.reserveEstimate() : 0;
    if (reservedBytes === undefined) {
      responses.postpone(this);
      return;
    }
    this.#reservedResponseBytes = reservedBytes;
    this.#runHandler();
  }

  /** Reserves memory for a response of this size. Throws `ResponsePostponed` if there is not enough. */
  admit(bytes: number): void {
    const moreBytes = bytes - this.#reservedResponseBytes;
    // A retried call already has memory reserved for its response.
    if (this.#wasPostponed || moreBytes <= 0) return;
    if (!this.#host.responses.tryReserve(moreBytes)) throw new ResponsePostponed(bytes);
    this.#reservedResponseBytes = bytes;
  }

  /** Runs the handler. `onSettled` is called once, when the handler responds or fails. */
  #runHandler(onSettled?: () => void): void {
    this.#onSettled = onSettled;
    const { responses } = this.#host;
    try {
      this.#route.handler(this.#unaryCall!, (error, response) => {
        this.#settle();
        if (error instanceof ResponsePostponed) {
          this.#wasPostponed = true;
          responses.postpone(this, error.bytes);
          return false;
        }
        const isFinal = this.#respond(error, response, this.#wasPostponed);
        responses.poll();
        return isFinal;
      });
    } catch (error) {
      this.#onHandlerError(error);
      this.#settle();
    }
  }

  /** Releases the memory reserved for the response, once the handler has responded or failed. */
  #settle(): void {
    const onSettled = this.#onSettled;
    this.#onSettled = undefined;
    onSettled?.();
    if (this.#reservedResponseBytes > 0) this.#host.responses.release(this.#reservedResponseBytes);
    this.#reservedResponseBytes = 0;
  }

  /** Whether the client has stopped waiting for the response. */
  get isCancelled(): boolean {
    return this.#unaryCall?.cancelled ?? true;
  }

  /** Runs the handler again, now that there is memory for the postponed response. */
  retry(onSettled: () => void): void {
    const call = this.#unaryCall!;
    if (call.cancelled) {
      onSettled();
      this.end(undefined);
      return;
    }
    this.#runHandler(onSettled);
  }

  /** Decodes a request. Returns undefined if it is invalid and the call has failed. */
  decode(bytes: Buffer): unknown {
    if (this.#isOver) return undefined;
    try {
      return this.#route.method.requestDeserialize(bytes) as unknown;
    } catch (error) {
      this.fail(decodeFailure(error as Error));
      return undefined;
    }
  }

  /**
   * Sends a single response. Returns false if the handler must produce it again later, which happens at most once.
   * `hasMemory` skips the check of the response budget.
   */
  #respond(error: StatusError | null | undefined, response: unknown, hasMemory: boolean): boolean {
    const { responses } = this.#host;
    if (error || this.#isOver || this.#unaryCall?.cancelled) {
      if (error) responses.updateEstimate(0);
      this.end(error ?? undefined);
      return true;
    }
    const { method } = this.#route;
    let bytes: Buffer;
    try {
      bytes = method.responseSerialize(response);
    } catch (thrown) {
      this.end(encodeFailure(thrown as Error));
      return true;
    }
    responses.updateEstimate(bytes.length);
    if (this.#unaryCall && !hasMemory && !responses.fits(bytes.length) && this.#route.isRepeatable) {
      this.#wasPostponed = true;
      responses.postpone(this, bytes.length);
      return false;
    }
    this.send(bytes);
    this.end(undefined);
    return true;
  }

  /** Runs a streaming handler. `request` is set if only the response is a stream. */
  #startStreaming(request?: unknown): void {
    const { method, handler } = this.#route;
    const call = new StreamCall(method, this.#metadata, this, this.deadlineMs, request);
    this.#streamCall = call;
    if (method.requestStream) {
      this.#requestStream = new RequestStream(this, call);
      this.#host.connection.consume(this.#stream, extraStreamWindow);
    }
    if (request !== undefined) call.receiveEnd();
    try {
      handler(call, (error, response) => this.#respond(error, response, /* hasMemory */ true));
    } catch (error) {
      this.#onHandlerError(error);
    }
  }

  #onHandlerError(error: unknown): void {
    this.end(handlerFailure(error as Error));
    this.#host.logHandlerError(error, this.#route.method.path);
  }

  /** Called when the handler has read all messages so far. */
  onAllRead(): void {
    this.#requestStream?.poll();
  }

  /** Ends the call with an error, and cancels the handler. */
  fail(error: StatusError): void {
    this.end(error);
    this.#streamCall?.cancel();
  }

  /** Marks the call as over, returns its memory to the budgets, and tells the session. */
  #releaseResources(): void {
    this.#isOver = true;
    this.#requestStream?.close();
    this.#reader?.release();
    this.#decompressedShare?.close();
    if (this.#chargedRequestBytes > 0) this.#host.requests.release(this.#chargedRequestBytes);
    this.#host.onCallEnd(this);
  }
}
