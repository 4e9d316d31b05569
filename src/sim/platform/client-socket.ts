import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Scheduler } from '../scheduler.ts';
import type { VirtualProcess } from './process.ts';
import type { SimulatedNode } from './simulated-node.ts';

export interface SocketTarget {
  readonly node: Pick<SimulatedNode, 'accept'> | undefined;
  readonly process: VirtualProcess | undefined;
}

/** The connection of a Redis client to a running node. Bytes arrive without a delay, unless the process of the node is paused. */
export class ClientSocket {
  readonly #process: VirtualProcess;
  readonly #socket: Duplex;
  readonly #forget: () => void;
  #isClosed = false;

  /** `onChange` is called after `receive`, and when the connection is lost. */
  constructor(
    scheduler: Scheduler,
    { node, process }: SocketTarget,
    receive: (chunk: Uint8Array) => void,
    onChange: () => void,
  ) {
    this.#process = process!;
    this.#socket = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        done();
        if (this.#isClosed) return;
        receive(chunk);
        onChange();
      },
    });
    // Like the libraries, the client closes its side when the node does. So no timeout of the socket is reached.
    Object.assign(this.#socket, { remoteAddress: '127.0.0.1', remotePort: 1, setTimeout: () => this.#socket });
    const onLost = (): void => void scheduler.after(0, () => this.#isClosed || onChange());
    this.#socket.once('finish', () => this.#socket.destroy()).once('close', () => this.#isClosed || onLost());
    this.#forget = this.#process.onEnd(onLost);
    this.#process.post(() => node!.accept(this.#socket as Socket));
  }

  get isLost(): boolean {
    return this.#process.isEnded || this.#socket.destroyed;
  }

  /** Calls `listener` when the node ends the connection. */
  onDisconnect(listener: () => void): void {
    for (const event of ['finish', 'close']) this.#socket.once(event, () => this.#isClosed || listener());
  }

  /** Calls `bytes` at the moment at which the node receives them. */
  send(bytes: () => Uint8Array): void {
    this.#process.post(() => {
      const chunk = this.#isClosed ? undefined : bytes();
      if (chunk?.length) this.#socket.push(chunk);
    });
  }

  /** Like `close`, but the node sees the disconnect only behind the bytes that were sent. */
  abandon(): void {
    this.#process.post(() => this.#socket.push(null));
  }

  close(): void {
    this.#isClosed = true;
    this.#forget();
    if (!this.isLost) this.#process.defer(() => this.#socket.destroy());
  }
}
