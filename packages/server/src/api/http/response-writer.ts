import type { Socket } from 'node:net';
import { writeAndReturn } from '@dcache/base';
import { nameOf } from '@dcache/state';
import type { ClientResources } from '../client-resources.js';
import { ResponseReservation } from '../response-reservation.js';
import { joinedBytes, partsOf, type ResponseBody } from './exchange.js';

/** A client that reads none of its answer for this time is disconnected. In milliseconds. */
export const stallMs = 60_000;

/** A TLS client that reads an answer more slowly may be disconnected. */
const slowestBytesPerMs = 64;

/** Small answers are sent together up to this size, in bytes. */
const maxTextBytes = 65_536;

/** Writes answers to the socket of a client, and stops reading from a client that does not read them. */
export class ResponseWriter {
  readonly #socket: Socket;
  readonly #resources: ClientResources;
  /** Small answers that `flush` sends in one write, as Latin-1. */
  #text = '';
  /** The unsent parts of a large answer. */
  #parts: Iterator<Uint8Array, void> | undefined;
  #room: ResponseReservation | undefined;
  /** The client must read before it gets more answers. */
  isFull: boolean = false;

  constructor(socket: Socket, resources: ClientResources) {
    this.#socket = socket;
    this.#resources = resources;
  }

  /** A part of the last answer has not been written. */
  get isSending(): boolean {
    return this.#parts !== undefined;
  }

  get room(): ResponseReservation {
    this.#room ??= new ResponseReservation(this.#resources.answersOf(this.#socket), this.#resources.slices);
    return this.#room;
  }

  /** Adds a small answer, which `flush` sends. */
  add(answer: string): void {
    this.#text += answer;
    if (this.#text.length >= maxTextBytes) this.flush();
  }

  flush(): void {
    const text = this.#text;
    if (text === '') return;
    this.#text = '';
    if (this.#socket.writable && !this.#socket.write(text, 'latin1')) this.#stall();
  }

  /** Sends an answer of any size. `flush` must have been called. */
  send(head: string, body: ResponseBody | undefined): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    this.#parts = partsOf(body);
    let hasRoom: boolean;
    if (this.#parts) {
      socket.write(head, 'latin1');
      hasRoom = this.#sendParts();
    } else hasRoom = this.#sendWhole(head, body as string | Uint8Array | undefined);
    if (!hasRoom) this.#stall();
  }

  /** Must be called when the socket has emitted `drain`. Returns false if the client must read more. */
  drained(): boolean {
    this.#room?.moved();
    if (this.#parts && !this.#sendParts()) return false;
    this.#room?.release();
    this.#socket.setTimeout(0);
    this.isFull = false;
    return true;
  }

  /** Must be called after each answer of `send`. */
  release(): void {
    if (!this.#socket.writableNeedDrain) this.#room?.release();
  }

  /** Releases the memory of the last answer when the client has read it, although others use the socket now. */
  releaseLater(): void {
    if (this.#socket.writableNeedDrain) this.#socket.once('drain', () => this.#room?.release());
  }

  #sendWhole(head: string, body: string | Uint8Array | undefined): boolean {
    const socket = this.#socket;
    if (body === undefined || body.length === 0) return socket.write(head, 'latin1');
    if (typeof body === 'string') return socket.write(head + Buffer.from(body).toString('latin1'), 'latin1');
    if (body.length <= joinedBytes) return socket.write(head + nameOf(body), 'latin1');
    socket.cork();
    socket.write(head, 'latin1');
    const hasRoom = writeAndReturn(socket, body);
    socket.uncork();
    return hasRoom;
  }

  /** Returns whether the whole answer has been written and the socket accepts more data. */
  #sendParts(): boolean {
    for (;;) {
      const { value } = this.#parts!.next();
      if (!value) break;
      if (!writeAndReturn(this.#socket, value)) return false;
    }
    this.#parts = undefined;
    return !this.#socket.writableNeedDrain;
  }

  /** Stops reading from a client that does not read its answers, and disconnects it after some time. */
  #stall(): void {
    const socket = this.#socket;
    this.isFull = true;
    socket.pause();
    // On a plain socket, progress restarts the timer. A TLS socket reports progress only after the last byte.
    const needMs = 'encrypted' in socket ? socket.writableLength / slowestBytesPerMs : 0;
    socket.setTimeout(stallMs + needMs);
  }
}
