import type { Socket } from 'node:net';
import { smallBytes } from '#protocol/commands';
import type { Resources } from '../node/resources.ts';

/** Maximum input to read ahead while earlier commands are waiting. */
export const maxReadAheadBytes = 16_384;

/** Charges one client's unread replies to the shared client memory. Small amounts are not counted. */
export class UnreadReplies {
  readonly #socket: Socket;
  readonly #resources: Resources;
  #bytes = 0;

  constructor(socket: Socket, resources: Resources) {
    this.#socket = socket;
    this.#resources = resources;
  }

  /** Updates the charge. `waitingBytes` is the output that the operating system has not yet accepted. */
  updateCharge(waitingBytes: number): void {
    const bytes = waitingBytes > smallBytes ? waitingBytes : 0;
    if (bytes === this.#bytes) return;
    const share = this.#resources.responseShareOf(this.#socket);
    if (bytes > this.#bytes) share.hold(bytes - this.#bytes);
    else share.give(this.#bytes - bytes);
    this.#bytes = bytes;
  }

  /** Whether this client has unread replies while the shared memory is exhausted. */
  get isOverdrawn(): boolean {
    return this.#bytes > 0 && !this.#resources.responseShareOf(this.#socket).fits(0);
  }

  /** Whether there is memory for another reply of this size. */
  fits(bytes: number): boolean {
    return bytes <= smallBytes || this.#resources.responseShareOf(this.#socket).fits(bytes);
  }
}
