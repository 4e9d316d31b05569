import type { Socket } from 'node:net';
import type { MainConnection, PlainState, RelayEvents } from '@dcache/redis/thread';
import { certificateOf } from '../security/tls.js';
import type { MainLink, RelayTarget } from './main-link.js';
import type { RelayedProtocol } from './messages.js';

/** Flow control window: how many client bytes the main thread may hold before the client is paused. */
const windowBytes = 65_536;
/** Bytes written to the client are acknowledged to the main thread in batches of at least this size. */
const ackBytes = 8_192;

export interface RelayOptions extends RelayEvents {
  readonly onProven?: (() => void) | undefined;
}

/** The I/O thread's end of a connection that the main thread serves. */
export class ConnectionRelay implements RelayTarget, MainConnection {
  readonly id: number;
  readonly #link: MainLink;
  readonly #socket: Socket;
  readonly #options: RelayOptions;
  #sentBytes = 0;
  #unacknowledgedBytes = 0;
  #writtenBytes = 0;
  #hasEnded = false;
  /** If set, the relay outlives its socket, and the owner must call `close`. */
  keepsOpen = false;

  constructor(link: MainLink, socket: Socket, protocol: RelayedProtocol, options: RelayOptions) {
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

  close(last?: Uint8Array): void {
    if (last) this.send(last);
    this.#link.send(['close', this.id]);
    this.#link.forget(this.id);
  }

  get isFull(): boolean {
    return this.#unacknowledgedBytes >= windowBytes;
  }

  send(bytes: Uint8Array): void {
    this.#sentBytes += bytes.length;
    this.#unacknowledgedBytes += bytes.length;
    this.#link.sendBytes(this.id, bytes);
  }

  failPipeline(): void {
    this.#link.send(['failed', this.id]);
  }

  end(): void {
    this.#link.send(['end', this.id]);
  }

  receive(bytes: Uint8Array): void {
    this.#socket.write(bytes, () => this.#acknowledgeWritten(bytes.length));
  }

  accepted(bytes: number): void {
    this.#unacknowledgedBytes -= bytes;
    if (!this.isFull) this.#options.onDrain();
  }

  receiveEnd(): void {
    this.#hasEnded = true;
    this.#acknowledgeWritten(0);
    this.#options.onEnd();
  }

  receiveClose(): void {
    // After a graceful end, flush the last responses before closing.
    if (this.#hasEnded) this.#socket.destroySoon();
    else this.#socket.destroy();
  }

  authenticated(): void {
    this.#options.onProven?.();
  }

  plain(receivedBytes: number, state: PlainState): void {
    if (receivedBytes === this.#sentBytes) this.#options.onIdle?.(state);
  }

  #acknowledgeWritten(bytes: number): void {
    this.#writtenBytes += bytes;
    if (this.#writtenBytes < (this.#hasEnded ? 1 : ackBytes)) return;
    this.#link.send(['accepted', this.id, this.#writtenBytes]);
    this.#writtenBytes = 0;
  }
}

/** Relays a connection to the main thread, which serves it from now on. */
export function relay(link: MainLink, socket: Socket, protocol: RelayedProtocol, onProven?: () => void): void {
  const connection = new ConnectionRelay(link, socket, protocol, {
    onDrain: () => socket.resume(),
    onEnd: () => void socket.end(),
    onProven,
  });
  socket.on('error', () => socket.destroy());
  socket.on('end', () => connection.end());
  socket.on('data', (chunk) => {
    connection.send(chunk);
    if (connection.isFull) socket.pause();
  });
  socket.resume();
}
