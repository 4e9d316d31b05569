import { maxStreamId } from './frame.ts';
import { ErrorCode } from './http2-error.ts';
import type { Sender } from './sender.ts';

/** The payload of the PING that follows the first GOAWAY. PINGs from `Connection.ping` contain zeros. */
const shutdownPing: Uint8Array = Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0);

/**
 * A graceful shutdown (RFC 9113 §6.8): asks the client to open no more streams. Open streams continue, and streams that
 * the client opens before it receives the request are accepted. The first GOAWAY therefore names no last stream. The
 * second one does; it follows when the client has acknowledged a PING.
 */
export class GracefulShutdown {
  readonly #sender: Pick<Sender<unknown>, 'goAway' | 'ping'>;
  #hasBegun = false;
  #isConfirmed = false;

  constructor(sender: Pick<Sender<unknown>, 'goAway' | 'ping'>) {
    this.#sender = sender;
  }

  /** Whether the client has confirmed the shutdown, after which new streams are refused. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  begin(): void {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    this.#sender.goAway(maxStreamId, ErrorCode.noError, '');
    this.#sender.ping(/* flags */ 0, shutdownPing);
  }

  /** Handles a PING acknowledgment. `lastStream` is the last stream that the client has opened. */
  onPingAck(payload: Uint8Array, lastStream: number): void {
    if (!this.#hasBegun || this.#isConfirmed || payload[0] !== shutdownPing[0]) return;
    this.#isConfirmed = true;
    this.#sender.goAway(lastStream, ErrorCode.noError, '');
  }
}
