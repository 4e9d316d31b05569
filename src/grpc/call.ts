import { Duplex } from 'node:stream';
import type { CallMetadata } from './metadata.ts';
import type { Method } from './method.ts';
import { Status, type StatusError } from './status.ts';

/** The transport operations that a call needs. */
export interface Responder {
  /** Sends one message. Returns false if the caller should wait before sending more. */
  send(message: Buffer): boolean;
  /** Ends the call with an error, or with the status OK if it is undefined. */
  end(error: StatusError | undefined): void;
  /** Grows the flow control window, so that the client can send `bytes` more bytes. */
  consume(bytes: number): void;
  /** Changes whenever the client accepts some of the data. */
  readonly progress: number;
  /** Called when the handler has read all messages so far. */
  onAllRead(): void;
  readonly peer: string;
  /** Identifies the connection. All its calls share this object. */
  readonly connection: object;
  /** See `UnaryCall.admit`. Omitted if the transport does not limit response memory. */
  admit?(bytes: number): void;
}

/** The call that a unary handler receives. It has the same API as `ServerUnaryCall` in grpc-js. */
export class UnaryCall {
  readonly request: unknown;
  /** Whether the client cancelled the call or disconnected, or the deadline has passed. */
  cancelled = false;
  /** The client's deadline on the server's monotonic clock, or `Infinity` if there is none. */
  readonly deadlineMs: number;
  readonly metadata: CallMetadata;
  /** The size of the encoded request. */
  readonly requestBytes: number;
  /** For the application's own use. */
  context: unknown = undefined;
  readonly #responder: Responder;

  constructor(
    request: unknown,
    requestBytes: number,
    metadata: CallMetadata,
    responder: Responder,
    deadlineMs: number,
  ) {
    this.requestBytes = requestBytes;
    this.request = request;
    this.deadlineMs = deadlineMs;
    this.metadata = metadata;
    this.#responder = responder;
  }

  /** Identifies the connection. All its calls share this object. */
  get connection(): object {
    return this.#responder.connection;
  }

  getPeer(): string {
    return this.#responder.peer;
  }

  /**
   * Reserves memory for the response. Call it before building the response. Throws `ResponsePostponed` if memory is
   * short. Pass that error to the callback only if the handler has had no side effects, because it will run again.
   */
  admit(bytes: number): void {
    this.#responder.admit?.(bytes);
  }
}

/** Maximum number of unread messages. Many small messages need more memory than their size on the wire. */
const maxUnreadMessages = 1_024;

/**
 * A call with a stream of requests, of responses, or both. It is an object stream of messages, with the API of grpc-js:
 * `cancelled` is a property and an event, and `emit('error', status)` ends the call with an error.
 */
export class StreamCall extends Duplex {
  readonly metadata: CallMetadata;
  /** The request of a server-streaming call. */
  readonly request: unknown;
  cancelled = false;
  /** The client's deadline on the server's monotonic clock, or `Infinity` if there is none. */
  readonly deadlineMs: number;
  /** For the application's own use. */
  context: unknown = undefined;
  readonly #method: Method;
  readonly #responder: Responder;
  /** Completes the write that is waiting for `drained`. */
  #onWritable: (() => void) | undefined;
  #isEnded = false;
  /** Messages that the handler has not read yet, in order, with their size on the wire. Null marks the end. */
  readonly #unreadMessages: { readonly message: unknown; readonly bytes: number }[] = [];
  /** Whether the handler has asked for a message that has not been delivered yet. */
  #isReadRequested = false;

  constructor(method: Method, metadata: CallMetadata, responder: Responder, deadlineMs: number, request?: unknown) {
    // The end of the requests must not destroy the stream: the handler still has to respond.
    super({
      objectMode: true,
      readableHighWaterMark: 16,
      writableHighWaterMark: 16,
      emitClose: false,
      autoDestroy: false,
    });
    this.metadata = metadata;
    this.request = request;
    this.deadlineMs = deadlineMs;
    this.#method = method;
    this.#responder = responder;
    this.on('error', (error: StatusError) => this.finish(error));
  }

  getPeer(): string {
    return this.#responder.peer;
  }

  /**
   * A number that changes whenever the client accepts some of the data. Distinguishes a client that reads slowly from
   * one that does not read.
   */
  get progress(): number {
    return this.#responder.progress;
  }

  /** Identifies the connection: all its calls return the same object. */
  get connection(): object {
    return this.#responder.connection;
  }

  /** Ends the call with a status. Further calls have no effect. */
  finish(error?: StatusError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#responder.end(error);
  }

  /** Whether the queue of unread messages is full. */
  get isFull(): boolean {
    return this.#unreadMessages.length >= maxUnreadMessages;
  }

  /** Queues a received message for the handler. `bytes` is its size on the wire. */
  receive(message: unknown, bytes: number): void {
    this.#unreadMessages.push({ message, bytes });
    this.#deliver();
  }

  /** Signals that the client has sent all its messages. */
  receiveEnd(): void {
    this.receive(null, 0);
  }

  /** Resumes writing once all queued data has been sent. */
  drained(): void {
    const onWritable = this.#onWritable;
    this.#onWritable = undefined;
    onWritable?.();
  }

  /** Emits `cancelled`, drops the unread messages, and unblocks the handler's reads and writes. Sends no status. */
  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    this.#isEnded = true;
    this.emit('cancelled', 'the client is no longer waiting');
    this.#unreadMessages.length = 0;
    this.receiveEnd();
    this.drained();
  }

  override _read(): void {
    this.#isReadRequested = true;
    this.#deliver();
  }

  /** Passes the next message to a waiting handler. Only this reopens the client's window, which bounds the queue. */
  #deliver(): void {
    if (!this.#isReadRequested) return;
    const next = this.#unreadMessages.shift();
    if (!next) return;
    this.#isReadRequested = false;
    if (next.bytes > 0) this.#responder.consume(next.bytes);
    this.push(next.message);
    if (this.#unreadMessages.length === 0) this.#responder.onAllRead();
  }

  override _write(message: unknown, _encoding: string, done: (error?: Error | null) => void): void {
    if (this.#isEnded) return done();
    let bytes: Buffer;
    try {
      bytes = this.#method.responseSerialize(message);
    } catch (error) {
      this.finish({
        code: Status.internal,
        fault: 'handler-failed',
        details: `failed to encode a response: ${(error as Error).message}`,
      });
      return done();
    }
    if (this.#responder.send(bytes)) done();
    else this.#onWritable = done;
  }

  override _final(done: (error?: Error | null) => void): void {
    this.finish();
    done();
  }
}
