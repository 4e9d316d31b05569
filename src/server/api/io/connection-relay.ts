import type { Socket } from 'node:net';
import type { MainConnection, PlainState, RelayEvents } from '#redis/thread';
import { certificateOf } from '../../config/security/tls.ts';
import type { MainLink, RelayTarget } from './main-link.ts';

type RelayLink = Pick<MainLink, 'open' | 'send' | 'sendBytes' | 'forget'>;

import type { RelayedProtocol } from './messages.ts';

/** Flow control window: how many client bytes the main thread may hold before the client is paused. */
const windowBytes = 65_536;
/** Bytes written to the client are acknowledged to the main thread in batches of at least this size. */
const minAckBytes = 8_192;

export interface RelayOptions extends RelayEvents {
  /** Called when a peer connection has authenticated. */
  readonly onProven?: (() => void) | undefined;
}

/** The I/O thread's end of a connection that the main thread serves. */
export class ConnectionRelay implements RelayTarget, MainConnection {
  readonly id: number;
  readonly #link: RelayLink;
  readonly #socket: Socket;
  readonly #options: RelayOptions;
  /** Total client bytes sent to the main thread. */
  #sentBytes = 0;
  /** Client bytes that the main thread has not consumed yet. */
  #unacknowledgedBytes = 0;
  /** Bytes written to the client since the last acknowledgment to the main thread. */
  #writtenBytesSinceAck = 0;
  #hasOutputEnded = false;
  /** If set, the relay outlives its socket, and the owner must call `close`. */
  keepsOpen = false;

  constructor(link: RelayLink, socket: Socket, protocol: RelayedProtocol, options: RelayOptions) {
    this.#link = link;
    this.#socket = socket;
    this.#options = options;
    const certificate = protocol === 'peer' ? certificateOf(socket) : undefined;
    const { remoteAddress: address, remotePort: port } = socket;
    this.id = link.open({ protocol, address, port, certificate }, this);
    socket.once('close', () => {
      if (!this.keepsOpen) this.close();
    });
  }

  /** Closes the main thread's end, after sending it `lastBytes` from the client. */
  close(lastBytes?: Uint8Array): void {
    if (lastBytes) this.send(lastBytes);
    this.#link.send(['close', this.id]);
    this.#link.forget(this.id);
  }

  /** Whether the flow control window is full, so that the client must be paused until `onDrain` is called. */
  get isFull(): boolean {
    return this.#unacknowledgedBytes >= windowBytes;
  }

  /** Passes the client's input to the main thread. */
  send(bytes: Uint8Array): void {
    this.#sentBytes += bytes.length;
    this.#unacknowledgedBytes += bytes.length;
    this.#link.sendBytes(this.id, bytes);
  }

  /** Tells the main thread that a write in the client's pipeline has failed on this thread. */
  failPipeline(): void {
    this.#link.send(['failed', this.id]);
  }

  end(): void {
    this.#link.send(['end', this.id]);
  }

  /** Writes the main thread's output to the client. */
  receive(bytes: Uint8Array): void {
    this.#socket.write(bytes, () => this.#acknowledgeWritten(bytes.length));
  }

  onAcknowledged(bytes: number): void {
    this.#unacknowledgedBytes -= bytes;
    if (!this.isFull) this.#options.onDrain();
  }

  receiveEnd(): void {
    this.#hasOutputEnded = true;
    // Nothing new was written, but any bytes below the batch size must be acknowledged now.
    this.#acknowledgeWritten(0);
    this.#options.onEnd();
  }

  receiveClose(): void {
    // After a graceful end, flush the last responses before closing.
    if (this.#hasOutputEnded) this.#socket.destroySoon();
    else this.#socket.destroy();
  }

  onAuthenticated(): void {
    this.#options.onProven?.();
  }

  onIdle(receivedBytes: number, state: PlainState): void {
    // Ignore the notification if more input is already on its way to the main thread.
    if (receivedBytes === this.#sentBytes) this.#options.onIdle?.(state);
  }

  #acknowledgeWritten(bytes: number): void {
    this.#writtenBytesSinceAck += bytes;
    // After the end, acknowledge every byte, because the main thread is waiting for the output to be flushed.
    if (this.#writtenBytesSinceAck < (this.#hasOutputEnded ? 1 : minAckBytes)) return;
    this.#link.send(['accepted', this.id, this.#writtenBytesSinceAck]);
    this.#writtenBytesSinceAck = 0;
  }
}

/** Relays a connection to the main thread, which serves it from now on. */
export function relayToMainThread(
  link: RelayLink,
  socket: Socket,
  protocol: RelayedProtocol,
  onProven?: () => void,
): void {
  const connection = new ConnectionRelay(link, socket, protocol, {
    onDrain: () => socket.resume(),
    onEnd: () => void socket.end(),
    onProven,
  });
  socket.on('error', () => socket.destroy());
  socket.on('end', () => connection.end());
  socket.on('data', (chunk: Buffer) => {
    connection.send(chunk);
    if (connection.isFull) socket.pause();
  });
  socket.resume();
}
