import type { Socket } from 'node:net';
import { smallBytes } from '@dcache/protocol/commands';
import type { Resources } from '../node/resources.js';

/** Commands that are read before earlier ones can run, in bytes. */
export const maxAheadBytes = 16_384;

/** The replies that one client has not read, in the memory for those of all clients. Small ones are free. */
export class UnreadReplies {
  readonly #socket: Socket;
  readonly #resources: Resources;
  #bytes = 0;

  constructor(socket: Socket, resources: Resources) {
    this.#socket = socket;
    this.#resources = resources;
  }

  /** `waitingBytes` have not been accepted by the system. */
  count(waitingBytes: number): void {
    const bytes = waitingBytes > smallBytes ? waitingBytes : 0;
    if (bytes === this.#bytes) return;
    const share = this.#resources.answersOf(this.#socket);
    if (bytes > this.#bytes) share.hold(bytes - this.#bytes);
    else share.give(this.#bytes - bytes);
    this.#bytes = bytes;
  }

  /** Whether the client reads too slowly while all clients together have used the memory. */
  get isOverdrawn(): boolean {
    return this.#bytes > 0 && !this.#resources.answersOf(this.#socket).fits(0);
  }

  /** Whether there is memory for another reply of this size. */
  fits(bytes: number): boolean {
    return bytes <= smallBytes || this.#resources.answersOf(this.#socket).fits(bytes);
  }
}
