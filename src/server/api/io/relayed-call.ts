import type { Clock } from '#base';
import { type GrpcServer, type RelayedCall, Status, type StatusError } from '#grpc';
import type { CallStart, CallStatus, RelayEnd, ToThread } from './messages.ts';
import { compact } from './outbox.ts';

/** Flow control window: how many response bytes the I/O thread may buffer before the handler must wait. */
const windowBytes = 65_536;

/** The main thread's end of a gRPC call that an I/O thread has received and does not run itself. */
export class ThreadCall implements RelayEnd {
  readonly #call: RelayedCall | undefined;
  readonly #onEnd: () => void;
  /** Response bytes that were sent to the I/O thread, but that it has not acknowledged yet. */
  #unacknowledgedBytes = 0;
  /** Total response bytes that the I/O thread has acknowledged. The gRPC server reads this as the call's `progress`. */
  #acknowledgedBytes = 0;

  /**
   * `connection` is the same object for all calls on one client connection. `onEnd` is called when the call finishes
   * and when it is cancelled, so it must tolerate a second call.
   */
  constructor(
    id: number,
    { path, headers, peer, timeoutMs }: CallStart,
    connection: object,
    options: {
      readonly run: GrpcServer['run'];
      readonly send: (message: ToThread) => void;
      readonly onEnd: () => void;
      readonly clock: Clock;
    },
  ) {
    const { run, send, onEnd, clock } = options;
    this.#onEnd = onEnd;
    const getAcknowledgedBytes = (): number => this.#acknowledgedBytes;
    this.#call = run(path, {
      headers,
      peer,
      connection,
      deadlineMs: clock.monotonicMs() + timeoutMs,
      get progress() {
        return getAcknowledgedBytes();
      },
      send: (message) => {
        send(['data', id, compact(message)]);
        this.#unacknowledgedBytes += message.length;
        return this.#unacknowledgedBytes < windowBytes;
      },
      end: (error) => {
        send(['finished', id, error && statusOf(error)]);
        onEnd();
      },
      // Acknowledge request bytes that the handler has processed, so that the client can send more.
      consume: (bytes) => send(['accepted', id, bytes]),
    });
  }

  receive(bytes: Uint8Array): void {
    this.#call?.receive(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  }

  receiveEnd(): void {
    this.#call?.receiveEnd();
  }

  receiveClose(): void {
    this.#call?.cancel();
    this.#onEnd();
  }

  onAcknowledged(bytes: number): void {
    this.#acknowledgedBytes += bytes;
    this.#unacknowledgedBytes -= bytes;
    if (this.#unacknowledgedBytes < windowBytes) this.#call?.drained();
  }
}

function statusOf({ code, details, message, metadata }: StatusError): CallStatus {
  return { code: code ?? Status.unknown, details: details ?? message ?? '', trailers: { ...metadata?.getMap() } };
}
