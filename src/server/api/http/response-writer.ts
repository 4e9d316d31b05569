import type { Socket } from 'node:net';
import { writeAndReturn } from '#base';
import { nameOf as toLatin1 } from '#state';
import type { ClientResources } from '../client-resources.ts';
import { ResponseReservation } from '../response-reservation.ts';
import { maxInlineBodyBytes, partsOf, type ResponseBody } from './exchange.ts';

/** A client that stops reading its response for this long is disconnected. */
export const stallTimeoutMs = 60_000;

/** A TLS client that reads more slowly than this may be disconnected. */
const slowestBytesPerMs = 64;

/** Small responses are coalesced up to this size. */
const maxTextBytes = 65_536;

/** Writes responses to a client's socket, and stops reading from a client that does not read them. */
export class ResponseWriter {
  readonly #socket: Socket;
  readonly #resources: ClientResources;
  /** Small responses that `flush` sends in one write, as Latin-1. */
  #bufferedText = '';
  /** The unsent parts of a large response. */
  #unsentParts: Iterator<Uint8Array, void> | undefined;
  #reservation: ResponseReservation | undefined;
  /** Whether the client must read before more responses can be written. */
  isFull: boolean = false;

  constructor(socket: Socket, resources: ClientResources) {
    this.#socket = socket;
    this.#resources = resources;
  }

  /** Whether part of the last response is still unwritten. */
  get isSending(): boolean {
    return this.#unsentParts !== undefined;
  }

  /** The memory reservation for the current response. It is created on first use, and reused for later responses. */
  get reservation(): ResponseReservation {
    this.#reservation ??= new ResponseReservation(
      this.#resources.responseShareOf(this.#socket),
      this.#resources.slices,
    );
    return this.#reservation;
  }

  /** Buffers a small response until `flush`. */
  add(response: string): void {
    this.#bufferedText += response;
    if (this.#bufferedText.length >= maxTextBytes) this.flush();
  }

  flush(): void {
    const text = this.#bufferedText;
    if (text === '') return;
    this.#bufferedText = '';
    if (this.#socket.writable && !this.#socket.write(text, 'latin1')) this.#applyBackpressure();
  }

  /** Sends a response of any size. Call `flush` first to preserve the order. */
  send(head: string, body: ResponseBody | undefined): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    this.#unsentParts = partsOf(body);
    let canWriteMore: boolean;
    if (this.#unsentParts) {
      socket.write(head, 'latin1');
      canWriteMore = this.#sendParts();
    } else canWriteMore = this.#sendWhole(head, body as string | Uint8Array | undefined);
    if (!canWriteMore) this.#applyBackpressure();
  }

  /** Continues writing after the socket emits `drain`. Returns false if the socket is full again. */
  onDrain(): boolean {
    this.#reservation?.recordProgress();
    if (this.#unsentParts && !this.#sendParts()) return false;
    this.#reservation?.release();
    this.#socket.setTimeout(0);
    this.isFull = false;
    return true;
  }

  /** Releases the response's memory, unless the socket must drain first. Call this after each `send`. */
  release(): void {
    if (!this.#socket.writableNeedDrain) this.#reservation?.release();
  }

  /**
   * If the socket must drain first, releases the last response's memory once it has. Otherwise does nothing, because
   * `release` has already freed that memory. Call this when handing the socket over.
   */
  releaseLater(): void {
    if (this.#socket.writableNeedDrain) this.#socket.once('drain', () => this.#reservation?.release());
  }

  /** Writes a response in one piece. Returns whether the socket accepts more data. */
  #sendWhole(head: string, body: string | Uint8Array | undefined): boolean {
    const socket = this.#socket;
    if (body === undefined || body.length === 0) return socket.write(head, 'latin1');
    // The head is Latin-1 but the body is UTF-8. Convert the body to one character per byte to send both in one write.
    if (typeof body === 'string') return socket.write(head + Buffer.from(body).toString('latin1'), 'latin1');
    if (body.length <= maxInlineBodyBytes) return socket.write(head + toLatin1(body), 'latin1');
    socket.cork();
    socket.write(head, 'latin1');
    // If the body is a pooled buffer, `writeAndReturn` returns it to the pool after the write.
    const canWriteMore = writeAndReturn(socket, body);
    socket.uncork();
    return canWriteMore;
  }

  /** Writes parts until the socket is full. Returns true if all are written and the socket accepts more data. */
  #sendParts(): boolean {
    for (;;) {
      const { value } = this.#unsentParts!.next();
      if (!value) break;
      if (!writeAndReturn(this.#socket, value)) return false;
    }
    this.#unsentParts = undefined;
    return !this.#socket.writableNeedDrain;
  }

  /** Pauses a client that does not read its responses, and disconnects it after a timeout. */
  #applyBackpressure(): void {
    const socket = this.#socket;
    this.isFull = true;
    socket.pause();
    // On a plain socket, progress restarts the timer. A TLS socket reports progress only after the last byte.
    const transferMs = 'encrypted' in socket ? socket.writableLength / slowestBytesPerMs : 0;
    socket.setTimeout(stallTimeoutMs + transferMs);
  }
}
