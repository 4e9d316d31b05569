import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Scheduler } from '../scheduler.js';
import type { Member } from './member.js';
import type { VirtualProcess } from './process.js';

/** The connection of a Redis client to a running node. Bytes arrive without a delay, unless the process of the node is paused. */
export class ClientSocket {
  readonly #process: VirtualProcess;
  readonly #socket: Duplex;
  readonly #forget: () => void;
  #isClosed = false;

  /** `onChange` is called after `receive`, and when the process has ended. */
  constructor(
    scheduler: Scheduler,
    { node, process }: Pick<Member, 'node' | 'process'>,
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
    this.#forget = this.#process.onEnd(() => scheduler.after(0, () => this.#isClosed || onChange()));
    this.#process.post(() => node!.accept(this.#socket as Socket));
  }

  get isLost(): boolean {
    return this.#process.isEnded;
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

  close(): void {
    this.#isClosed = true;
    this.#forget();
    if (!this.isLost) this.#process.defer(() => this.#socket.destroy());
  }
}
