import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { type Caller, copiesWrites, formatAddress, inParts, returnBuffer } from '#base';
import type { HttpHeaders, Usage } from '#protocol';
import { nameOf as toLatin1 } from '#state';
import type { RequestMetrics } from '../../observe/metrics-requests.ts';
import type { ClientResources } from '../client-resources.ts';
import { ResponseReservation } from '../response-reservation.ts';
import { readBody } from './body.ts';
import { parseAbsoluteTarget } from './head.ts';
import { respondEarly } from './linger.ts';

/** Response headers, with lowercase names. */
export type ResponseHeaders = Readonly<Record<string, string | number>>;

/** A large body. Each part is created when the client has accepted the one before it. */
export interface BodyParts {
  readonly length: number;
  readonly parts: Iterator<Uint8Array, void>;
}

export type ResponseBody = string | Uint8Array | BodyParts;

/** The address of a client. */
export interface HttpClient {
  readonly address: string | undefined;
  readonly port: number | undefined;
}

type Source = Pick<HttpExchange, 'client' | 'connection'>;

const addressOf = ({ client }: Source): string => formatAddress(client.address ?? '', client.port ?? 0);

/** Returns the counters for the requests that a connection makes with a token. */
export function usageOf(metrics: RequestMetrics, source: Source, tokenName: string): Usage {
  return metrics.usage.of(source.connection, tokenName, 'http', addressOf, source);
}

/** Implements `HttpExchange.onClose`. */
export function whenClosed(socket: Socket, listener: () => void, includesHalfClose: boolean): () => void {
  if (socket.destroyed || (includesHalfClose && socket.readableEnded)) listener();
  socket.on('close', listener);
  if (includesHalfClose) socket.on('end', listener);
  return () => void socket.off('close', listener).off('end', listener);
}

/** One request and its response, independent of the parser. */
export interface HttpExchange {
  readonly method: string;
  /** The request's path and query string, still percent-encoded. */
  readonly target: string;
  readonly headers: HttpHeaders;
  readonly client: HttpClient;
  /** Identifies the connection. All its requests share this object. */
  readonly connection: object;
  /**
   * Calls `listener` when the client disconnects or, if `includesHalfClose` is set, half-closes the connection. Returns
   * a function that removes the listener; call it once the response is sent.
   */
  onClose(listener: () => void, includesHalfClose: boolean): () => void;
  /** Call when the complete request begins to write. Returns the client that waits for the result. */
  beginWrite(): Caller;
  /** Closes the connection after its pending responses if it is older than `minAgeMs`. Call this before `respond`. */
  dismiss(minAgeMs: number): void;
  /** How long the request's body had been arriving before this exchange was created, in milliseconds. */
  readonly heldMs: number;
  /** Whether the whole request has arrived. */
  readonly isComplete: boolean;
  /** Reserves memory for a large response until the client has received it. */
  readonly reservation: ResponseReservation;
  /** Reads the request body. Throws or rejects with a `DcacheError` if it is longer than `maxBytes`. */
  readBody(maxBytes: number): Uint8Array | Promise<Uint8Array>;
  /** Discards the request body. */
  dropBody(): void;
  /**
   * Sends the response. Call this at most once. The headers must include `content-length`. A body or part from
   * `lendBuffer` may be returned to the pool once it is sent, so do not use it afterwards.
   */
  respond(status: number, headers: ResponseHeaders, body?: ResponseBody): void;
  /** Starts a response of unknown length. The connection closes afterwards. */
  stream(status: number, headers: ResponseHeaders): Writable;
  /**
   * Whether the response has started. On a later failure, call `abort`, so that the client sees that it is incomplete.
   */
  readonly hasResponded: boolean;
  abort(): void;
}

/** A body up to this size is joined with its headers, which is cheaper than a second buffer in the system call. */
export const maxInlineBodyBytes = 4_096;

/** A body that exceeds this size is sent in parts of this size, so that a slow client's progress is visible. */
const partBytes = 262_144;

/** Splits a large body into parts. Returns undefined if the body is sent in one piece. */
export function partsOf(body: ResponseBody | undefined): Iterator<Uint8Array, void> | undefined {
  if (body === undefined || typeof body === 'string') return undefined;
  if (!(body instanceof Uint8Array)) return body.parts;
  return body.length > partBytes ? inParts(body, partBytes) : undefined;
}

/** Implements `HttpExchange` on top of `node:http`. */
export class NodeExchange implements HttpExchange {
  readonly heldMs: number;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #resources: ClientResources;
  readonly #decideClose: (hasCloseHeader: boolean, isDismissed: boolean) => boolean;
  readonly #absoluteTarget: ReturnType<typeof parseAbsoluteTarget>;
  #reservation: ResponseReservation | undefined;
  #isDismissed = false;

  /**
   * `decideClose` is called before the response is sent, and is told whether it has `Connection: close`. If it returns
   * true, the connection closes after the response, even without that header.
   */
  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    resources: ClientResources,
    decideClose: (hasCloseHeader: boolean, isDismissed: boolean) => boolean = () => false,
    heldMs = 0,
  ) {
    this.heldMs = heldMs;
    this.#request = request;
    this.#response = response;
    this.#resources = resources;
    this.#decideClose = decideClose;
    this.#absoluteTarget = parseAbsoluteTarget(request.url ?? '');
  }

  get method(): string {
    return this.#request.method ?? '';
  }

  get target(): string {
    return this.#absoluteTarget?.path ?? this.#request.url ?? '';
  }

  get headers(): HttpHeaders {
    const { headers } = this.#request;
    return this.#absoluteTarget ? { ...headers, host: this.#absoluteTarget.host } : headers;
  }

  get connection(): object {
    return this.#request.socket;
  }

  get client(): HttpClient {
    const { remoteAddress: address, remotePort: port } = this.#request.socket;
    return { address, port };
  }

  onClose(listener: () => void, includesHalfClose: boolean): () => void {
    // Listen on the socket, because a response that is queued behind others does not report a closed connection.
    return whenClosed(this.#request.socket, listener, includesHalfClose);
  }

  beginWrite(): Caller {
    const caller = this.#resources.callerOf(this.#request.socket);
    caller.beginWait();
    return caller;
  }

  dismiss(minAgeMs: number): void {
    this.#isDismissed = this.#resources.ageOf(this.#request.socket) > minAgeMs;
  }

  get isComplete(): boolean {
    return this.#request.complete;
  }

  get hasResponded(): boolean {
    return this.#response.headersSent;
  }

  /** Created on first use, and released when the response closes. */
  get reservation(): ResponseReservation {
    if (!this.#reservation) {
      const reservation = new ResponseReservation(
        this.#resources.responseShareOf(this.#request.socket),
        this.#resources.slices,
        () => this.#afterEarlierResponses(),
      );
      this.#reservation = reservation;
      this.#response.once('close', () => reservation.release());
    }
    return this.#reservation;
  }

  /** Resolves when the connection has closed, or has sent all earlier responses and passed its socket to this one. */
  async #afterEarlierResponses(): Promise<void> {
    if (this.#response.socket) return;
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#response.once('socket', resolve);
    const stopListening = this.onClose(() => resolve(undefined), /* includesHalfClose */ false);
    await promise;
    stopListening();
  }

  readBody(maxBytes: number): Promise<Uint8Array> {
    return readBody(this.#request, maxBytes, this.#resources.requests);
  }

  dropBody(): void {
    this.#request.resume();
  }

  respond(status: number, headers: ResponseHeaders, body?: ResponseBody): void {
    if (this.#decideClose(headers['connection'] === 'close', this.#isDismissed)) this.#response.shouldKeepAlive = false;
    this.#response.writeHead(status, headers);
    const parts = partsOf(body);
    if (parts) return this.#sendParts(parts);
    const content = body as string | Uint8Array | undefined;
    if (!this.#request.complete) return respondEarly(this.#request, this.#response, content);
    // A small body is sent as a Latin-1 string, so that node:http writes it and the headers as a single buffer. At 100
    // bytes, this reduces the processor time of a request from 27.1 µs to 21.4 µs.
    if (content instanceof Uint8Array && content.length <= maxInlineBodyBytes)
      this.#response.end(toLatin1(content), 'latin1');
    else if (content instanceof Uint8Array && this.#socketCopiesWrites)
      this.#response.end(content, () => returnBuffer(content));
    else this.#response.end(content);
  }

  /** If true, nothing refers to a buffer once its write has completed, so it can be returned to the pool. */
  get #socketCopiesWrites(): boolean {
    return copiesWrites(this.#request.socket);
  }

  /** Writes each part once the previous one has been flushed, then ends the response. */
  #sendParts(parts: Iterator<Uint8Array, void>): void {
    if (this.#response.destroyed) return;
    this.reservation.recordProgress();
    const part = parts.next().value;
    if (!part) {
      this.#response.end();
      return;
    }
    this.#response.write(part, () => {
      if (this.#socketCopiesWrites) returnBuffer(part);
      this.#sendParts(parts);
    });
  }

  stream(status: number, headers: ResponseHeaders): Writable {
    this.#decideClose(/* hasCloseHeader */ true, this.#isDismissed);
    this.#response.shouldKeepAlive = false;
    this.#response.writeHead(status, headers);
    this.#request.resume();
    return this.#response;
  }

  abort(): void {
    this.#response.destroy();
  }
}
