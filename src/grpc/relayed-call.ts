import type { Share, SharedBudget } from '#base';
import { type Responder, StreamCall, UnaryCall } from './call.ts';
import { decodeFailure, encodeFailure, handlerFailure, secondMessage, truncatedMessage } from './call-faults.ts';
import type { HeaderList } from './core/header-decoder.ts';
import { CallMetadata } from './metadata.ts';
import { ResponsePostponed, smallBytes } from './response-budget.ts';
import type { Route } from './service.ts';
import { Status, type StatusError } from './status.ts';

/** The transport side of a call whose connection is handled by another thread. */
export interface RelayedCallOrigin extends Omit<Responder, 'onAllRead'> {
  readonly headers: HeaderList;
  /** The client's deadline on the server's monotonic clock, or `Infinity` if there is none. */
  readonly deadlineMs: number;
}

/**
 * Runs a method's handler on messages relayed from the thread that owns the connection, and sends the responses back
 * through `origin`. If there is no memory for a large response, it waits and then runs the handler again.
 */
export class RelayedCall {
  readonly #route: Route;
  readonly #origin: RelayedCallOrigin;
  readonly #onEnd: (error: StatusError | undefined) => void;
  readonly #metadata: CallMetadata;
  readonly #responder: Responder;
  #streamCall: StreamCall | undefined;
  #unaryCall: UnaryCall | undefined;
  /** The request, unless the method is client-streaming. */
  #request: Buffer | undefined;
  #isOver = false;
  /**
   * The memory that the handler has reserved for its response. It is held until the client has accepted the response.
   */
  #responseShare: Share | undefined;

  /** `onEnd` is called once, in place of `origin.end`. Without `responseMemory`, responses reserve no memory. */
  constructor(
    route: Route,
    origin: RelayedCallOrigin,
    onEnd: (error: StatusError | undefined) => void,
    responseMemory?: SharedBudget,
  ) {
    this.#onEnd = onEnd;
    this.#route = route;
    this.#origin = origin;
    this.#metadata = new CallMetadata(origin.headers);
    this.#responder = {
      // After the end, drop the message and tell the handler that it need not wait.
      send: (message) => (this.#isOver ? true : origin.send(message)),
      end: (error) => this.#end(error),
      consume: (bytes) => origin.consume(bytes),
      admit: (bytes) => {
        if (responseMemory) this.#admit(bytes, responseMemory);
      },
      onAllRead: () => {},
      get progress() {
        return origin.progress;
      },
      peer: origin.peer,
      connection: origin.connection,
    };
    if (route.method.requestStream) this.#startStreaming(undefined);
  }

  /** Handles a client message, without its length prefix. */
  receive(message: Buffer): void {
    if (this.#isOver) return;
    if (this.#streamCall) {
      const request = this.#decode(message);
      if (request !== undefined) this.#streamCall.receive(request, message.length);
    } else if (this.#request) this.#end(secondMessage);
    else {
      this.#request = message;
      this.#origin.consume(message.length);
    }
  }

  /** Signals that the client has sent all its messages. */
  receiveEnd(): void {
    if (this.#isOver) return;
    if (this.#streamCall) return this.#streamCall.receiveEnd();
    if (!this.#request) return this.#end(truncatedMessage);
    const request = this.#decode(this.#request);
    if (request === undefined) return;
    if (this.#route.method.responseStream) {
      this.#startStreaming(request).receiveEnd();
      return;
    }
    this.#unaryCall = new UnaryCall(
      request,
      this.#request!.length,
      this.#metadata,
      this.#responder,
      this.#origin.deadlineMs,
    );
    this.#runHandler(this.#unaryCall);
  }

  /** Cancels the call because the client has stopped waiting. */
  cancel(): void {
    this.#isOver = true;
    this.#responseShare?.close();
    if (this.#unaryCall) this.#unaryCall.cancelled = true;
    this.#streamCall?.cancel();
  }

  /** Signals that the client has accepted all data. */
  drained(): void {
    this.#streamCall?.drained();
    // `#respond` keeps a call with reserved memory open until its response has been sent.
    if (this.#responseShare) this.#end(undefined);
  }

  /** Reserves memory for a large response. Throws `ResponsePostponed` if there is not enough. */
  #admit(bytes: number, responseMemory: SharedBudget): void {
    if (bytes <= smallBytes) return;
    if (this.#isOver) throw new ResponsePostponed(bytes);
    // No eviction callback is needed, because the other thread disconnects a client that stops reading.
    this.#responseShare ??= responseMemory.open(() => {});
    const moreBytes = bytes - this.#responseShare.bytes;
    if (moreBytes > 0 && !this.#responseShare.take(moreBytes)) throw new ResponsePostponed(bytes);
  }

  /**
   * Waits until `bytes` are reserved for a postponed response, and runs the handler again. Fails the call if the memory
   * cannot be reserved.
   */
  async #retryWhenAdmitted(call: UnaryCall | StreamCall, bytes: number): Promise<void> {
    const isReserved = await this.#responseShare?.wait(bytes - this.#responseShare.bytes);
    if (isReserved) this.#runHandler(call);
    else this.#end({ code: Status.resourceExhausted, fault: 'no-room', details: 'not enough memory for the response' });
  }

  #startStreaming(request: unknown): StreamCall {
    const { method } = this.#route;
    const call = new StreamCall(method, this.#metadata, this.#responder, this.#origin.deadlineMs, request);
    this.#streamCall = call;
    this.#runHandler(call);
    return call;
  }

  #runHandler(call: UnaryCall | StreamCall): void {
    try {
      this.#route.handler(call, (error, response) => {
        if (error instanceof ResponsePostponed) void this.#retryWhenAdmitted(call, error.bytes);
        else if (error) this.#end(error);
        else this.#respond(response);
        // Report the response as final. A postponed call is retried by running the handler again.
        return true;
      });
    } catch (error) {
      this.#end(handlerFailure(error as Error));
    }
  }

  #respond(response: unknown): void {
    if (this.#isOver) return;
    let message: Buffer;
    try {
      message = this.#route.method.responseSerialize(response);
    } catch (error) {
      return this.#end(encodeFailure(error as Error));
    }
    const isSent = this.#origin.send(message);
    // If the response is queued and has memory reserved, `drained` ends the call later.
    if (isSent || !this.#responseShare) this.#end(undefined);
  }

  /** Decodes a request. If it is invalid, ends the call and returns undefined. */
  #decode(message: Buffer): unknown {
    try {
      return this.#route.method.requestDeserialize(message);
    } catch (error) {
      this.#end(decodeFailure(error as Error));
      this.#streamCall?.cancel();
      return undefined;
    }
  }

  #end(error: StatusError | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#responseShare?.close();
    this.#onEnd(error);
  }
}
