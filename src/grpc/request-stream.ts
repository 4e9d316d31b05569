import type { Share, SharedBudget } from '#base';
import { Backlog } from './backlog.ts';
import type { StreamCall } from './call.ts';
import { decompress } from './compression.ts';
import type { Message } from './message-reader.ts';
import { Status, type StatusError } from './status.ts';

/** The call operations that a request stream needs. */
export interface RequestStreamHost {
  readonly encoding: string | undefined;
  readonly maxMessageBytes: number;
  readonly budget: SharedBudget;
  /** Returns the messages that these bytes complete. Undefined if they are invalid and the call has failed. */
  read(bytes: Buffer): readonly Message[] | undefined;
  /** Whether there is an incomplete message. */
  readonly hasPartialMessage: boolean;
  /** Decodes a message. Undefined if the call has failed or ended. */
  decode(bytes: Buffer): unknown;
  /** Grows the flow control window, so that the client can send `bytes` more bytes. */
  consume(bytes: number): void;
  fail(error: StatusError): void;
}

/**
 * The request body of a client-streaming call. Delivers messages to the handler in order, and only as fast as the
 * handler reads them. The remaining data is buffered undecoded. It still counts against the flow control window, which
 * bounds the buffer.
 */
export class RequestStream {
  readonly #host: RequestStreamHost;
  readonly #call: StreamCall;
  readonly #backlog = new Backlog();
  /** Memory for `#backlog` and for decompression. */
  readonly #share: Share;
  /** Whether the client has ended the stream, and the handler has not been told yet. */
  #isEndPending = false;
  /** Set while messages are being decompressed, one after the other. Later ones wait. */
  #decompression: Promise<void> | undefined;
  #isDelivering = false;

  constructor(host: RequestStreamHost, call: StreamCall) {
    this.#host = host;
    this.#call = call;
    const outOfMemoryError = {
      code: Status.resourceExhausted,
      fault: 'no-room',
      details: 'the server ended the call because other clients need the memory',
    } as const;
    this.#share = host.budget.open(() => host.fail(outOfMemoryError));
  }

  /**
   * Accepts a chunk of the request body, and buffers it if it cannot be delivered yet. `isEnd` marks the last chunk.
   */
  push(bytes: Buffer, isEnd: boolean): void {
    this.#isEndPending ||= isEnd;
    if (this.#backlog.isEmpty && !this.#isBlocked) this.#read(bytes);
    else {
      this.#backlog.push(bytes);
      this.#share.hold(bytes.length);
    }
    this.poll();
  }

  /** Delivers buffered input, and then the end of the stream. Call when the handler may have read its messages. */
  poll(): void {
    while (!this.#backlog.isEmpty && !this.#isBlocked) {
      const bytes = this.#backlog.shift()!;
      this.#share.give(bytes.length);
      this.#read(bytes);
    }
    const hasUndeliveredInput = !this.#backlog.isEmpty || this.#isDelivering || this.#decompression !== undefined;
    if (!this.#isEndPending || hasUndeliveredInput) return;
    this.#isEndPending = false;
    if (this.#host.hasPartialMessage)
      this.#host.fail({
        code: Status.internal,
        fault: 'bad-request',
        details: 'the call ended in the middle of a message',
      });
    else this.#call.receiveEnd();
  }

  close(): void {
    this.#backlog.clear();
    this.#share.close();
    this.#isEndPending = false;
  }

  get #isBlocked(): boolean {
    return this.#call.isFull || this.#isDelivering || this.#decompression !== undefined;
  }

  /** Delivers the messages that `bytes` completes. From the first compressed message on, delivery is asynchronous. */
  #read(bytes: Buffer): void {
    const messages = this.#host.read(bytes);
    if (!messages) return;
    if (messages.length === 0) {
      // The message is incomplete, so the client must be able to send the rest.
      this.#host.consume(bytes.length);
      return;
    }
    // Block reentry: the handler may ask for more synchronously, but these messages must be delivered first.
    this.#isDelivering = true;
    const last = messages.length - 1;
    const firstCompressed = messages.findIndex(({ isCompressed }) => isCompressed);
    for (const [i, message] of messages.entries()) {
      if (i === firstCompressed) break;
      this.#deliver(message.bytes, i === last ? bytes.length : 0);
    }
    this.#isDelivering = false;
    if (firstCompressed !== -1) this.#decompressAndDeliver(messages.slice(firstCompressed), bytes.length);
  }

  #decompressAndDeliver(messages: readonly Message[], wireBytes: number): void {
    const { encoding, maxMessageBytes } = this.#host;
    const deliverAll = async (): Promise<void> => {
      for (const [i, { bytes, isCompressed }] of messages.entries()) {
        const message = isCompressed ? await decompress(bytes, encoding, maxMessageBytes, this.#share) : bytes;
        if (!message) return;
        // Release the memory that `decompress` has left reserved.
        if (isCompressed) this.#share.give(message.length);
        this.#deliver(message, i === messages.length - 1 ? wireBytes : 0);
      }
    };
    this.#decompression = deliverAll()
      .catch((error: StatusError) => this.#host.fail(error))
      .then(() => {
        this.#decompression = undefined;
        this.poll();
      });
  }

  /**
   * Decodes a message and queues it for the handler. When the handler reads it, the flow control window grows by
   * `wireBytes`. A chunk's whole size is attributed to its last message.
   */
  #deliver(bytes: Buffer, wireBytes: number): void {
    const message = this.#host.decode(bytes);
    if (message !== undefined) this.#call.receive(message, wireBytes);
  }
}
