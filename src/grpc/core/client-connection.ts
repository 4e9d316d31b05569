import type { ClientEvents, ConnectionLimits } from './connection-events.ts';
import { Endpoint } from './endpoint.ts';
import { maxStreamId } from './frame.ts';
import type { BlockHead } from './header-block.ts';
import { type HeaderList, tooLong } from './header-decoder.ts';
import type { FixedHeader } from './header-encoder.ts';
import { ErrorCode, Http2Error, protocolError } from './http2-error.ts';
import { type MessageHead, parseResponseHead } from './message-head.ts';
import { Stream } from './stream.ts';

/** A GOAWAY frame's debug data is truncated to this length. */
const maxReasonBytes = 200;

/** The client side of an HTTP/2 connection (RFC 9113): it opens streams, and reads their responses. */
export class ClientConnection<Owner> extends Endpoint<Owner> {
  readonly #events: ClientEvents<Owner>;
  #nextStreamId: number;
  #hasGoAway = false;
  /** Caches the most recent response headers and their parsed form, because the next response usually repeats them. */
  #lastList: HeaderList | undefined;
  #lastHead: MessageHead = {};

  /** `firstStream` must be odd. Tests set it near the maximum stream ID. */
  constructor(events: ClientEvents<Owner>, limits: Partial<ConnectionLimits> = {}, firstStream = 1) {
    super('client', events, limits);
    this.#events = events;
    this.#nextStreamId = firstStream;
  }

  /** Whether the server's settings have arrived. */
  get isReady(): boolean {
    return this.control.hasSettings;
  }

  /**
   * Whether new streams can no longer be opened, because of a GOAWAY, an error or stream ID exhaustion (RFC 9113
   * §5.1.1, §6.8).
   */
  get isDraining(): boolean {
    return this.#hasGoAway || this.#nextStreamId > maxStreamId || this.isClosed;
  }

  /** Whether `request` may be called now (RFC 9113 §5.1.2). */
  get canRequest(): boolean {
    return this.isReady && !this.isDraining && this.streams.size < this.control.maxStreams;
  }

  /** Number of SETTINGS and PING frames that this side has acknowledged. */
  get acknowledgements(): number {
    return this.control.acknowledgements;
  }

  /**
   * Opens a stream for a request with a body. `fixed` holds the headers that many requests share, and must begin with
   * the pseudo-headers. `others` holds the rest, as alternating names and values.
   */
  request(owner: Owner, fixed: readonly FixedHeader[], others: readonly string[]): Stream<Owner> {
    const stream = new Stream<Owner>(this.#nextStreamId, this.sender.streamWindow, this.limits.streamWindow);
    stream.owner = owner;
    this.lastStream = stream.id;
    this.#nextStreamId += 2;
    this.streams.add(stream);
    this.sender.headers(stream, /* status */ 0, fixed, others, /* isEnd */ false);
    this.noteOutput();
    return stream;
  }

  /** Call when the socket has room. Lets large messages add about `bytes` to the output before the next call. */
  allowBurst(bytes: number): void {
    this.sender.allow(bytes);
    this.noteOutput();
  }

  /** Ends all streams, and leaves a GOAWAY in the output. */
  close(code: ErrorCode, reason: string): void {
    if (!this.isClosed) this.fail(new Http2Error(code, reason));
  }

  protected onHeaderList({ stream: id, isEnd, dependsOn }: BlockHead, headers: HeaderList): void {
    const stream = this.streams.get(id);
    if (!stream) {
      if (this.isIdle(id)) throw protocolError(`HEADERS on stream ${id}, which was never opened`);
    } else if (dependsOn === id) this.rejectMalformed(stream, 'a stream must not depend on itself');
    else if (headers === tooLong)
      this.rejectMalformed(stream, `the header list exceeds ${this.limits.maxListBytes} bytes`);
    else if (!stream.hasHeaders) this.#onResponse(stream, trimValues(headers), isEnd);
    else {
      const trailers = trimValues(headers);
      if (this.endWithTrailers(stream, trailers, isEnd)) this.#events.trailers(stream, trailers);
    }
  }

  #onResponse(stream: Stream<Owner>, headers: HeaderList, isEnd: boolean): void {
    if (headers !== this.#lastList) {
      this.#lastHead = parseResponseHead(headers);
      this.#lastList = headers;
    }
    const { fault, status = 0, bodyBytes } = this.#lastHead;
    if (fault !== undefined) return this.rejectMalformed(stream, fault);
    // Any number of interim responses may precede the final one (RFC 9113 §8.1).
    if (status < 200) {
      if (isEnd) this.rejectMalformed(stream, 'an interim response must not end the stream');
      return;
    }
    // These two statuses never have a body, even if they have a content-length (RFC 9113 §8.1.1).
    stream.missingBytes = status === 204 || status === 304 ? undefined : bodyBytes;
    if (isEnd && (stream.missingBytes ?? 0) > 0)
      return this.rejectMalformed(stream, 'the response has a content-length but no body');
    stream.hasHeaders = true;
    stream.isRemoteEnded = isEnd;
    if (isEnd) this.onRemoteEnd(stream);
    this.#events.response(stream, status, headers, isEnd);
  }

  /**
   * Ignores frames on closed streams, as RFC 9113 §5.1 allows. The server may have sent them before it saw our reset.
   */
  protected onLateFrame(): void {}

  /** The stream stays open for the response. */
  protected onLocalEnd(): void {}

  /** Cancels any unsent part of the request once the response is complete (RFC 9113 §8.1). */
  protected override onRemoteEnd(stream: Stream<Owner>): void {
    if (!stream.isLocalEnded || stream.waitingBytes > 0) this.sender.resetStream(stream.id, ErrorCode.cancel);
    this.closeLocally(stream);
  }

  /** Fails the streams above `lastStream`, which the server says it will not process (RFC 9113 §6.8). */
  protected override onGoAway(lastStream: number, code: number, debugData: Uint8Array): void {
    this.#hasGoAway = true;
    const reason = String.fromCharCode(...debugData.subarray(0, maxReasonBytes));
    this.#events.goAway(code, reason.replace(/[^\x20-\x7e]/g, '?'));
    for (const stream of this.streams.all()) {
      if (stream.id <= lastStream || stream.isClosed) continue;
      this.closeLocally(stream);
      this.#events.reset(stream, ErrorCode.refusedStream);
    }
  }
}

/** Trims white space around values. RFC 9113 §8.2.1 forbids it, but nginx and dcache up to 0.9.0 send it. */
function trimValues(headers: HeaderList): HeaderList {
  for (let i = 1; i < headers.length; i += 2)
    if (headers[i] !== headers[i]!.trim()) return headers.map((text, at) => (at % 2 === 1 ? text.trim() : text));
  return headers;
}
