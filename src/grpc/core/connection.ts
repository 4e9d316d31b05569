import { ClosedStreams } from './closed-streams.ts';
import type { ConnectionEvents, ConnectionLimits } from './connection-events.ts';
import { Endpoint } from './endpoint.ts';
import { GracefulShutdown } from './graceful-shutdown.ts';
import type { BlockHead } from './header-block.ts';
import type { HeaderList } from './header-decoder.ts';
import type { FixedHeader } from './header-encoder.ts';
import { ErrorCode, Http2Error, protocolError } from './http2-error.ts';
import { type MessageHead, parseRequestHead } from './message-head.ts';
import { Stream } from './stream.ts';

/** The server side of an HTTP/2 connection (RFC 9113): it accepts streams, and responds on them. */
export class Connection<Owner> extends Endpoint<Owner> {
  readonly #events: ConnectionEvents<Owner>;
  readonly #closedStreams = new ClosedStreams();
  readonly #shutdown: GracefulShutdown;
  /** Caches the most recent request headers and their parsed form, because the next request usually repeats them. */
  #lastList: HeaderList | undefined;
  #lastHead: MessageHead = {};

  constructor(events: ConnectionEvents<Owner>, limits: Partial<ConnectionLimits> = {}) {
    super('server', events, limits);
    this.#events = events;
    this.#shutdown = new GracefulShutdown(this.sender);
  }

  /**
   * Sends the response headers with this HTTP status. `fixed` holds the headers that many responses share, and `others`
   * holds the rest, as alternating names and values. `isEnd` means that there is no body.
   */
  respond(
    stream: Stream<Owner>,
    status: number,
    fixed: readonly FixedHeader[],
    others: readonly string[],
    isEnd: boolean,
  ): void {
    if (!this.isOpen(stream)) return;
    this.sender.headers(stream, status, fixed, others, isEnd);
    if (isEnd) this.onLocalEnd(stream);
    this.noteOutput();
  }

  /** Withholds `bytes` from the connection window until `release`, while the caller retains request data. */
  hold(bytes: number): void {
    this.replenishWindow(-bytes);
  }

  /** Returns `bytes` that `hold` withheld to the connection window. */
  release(bytes: number): void {
    if (this.isClosed) return;
    this.replenishWindow(bytes);
    this.noteOutput();
  }

  /** Asks the client to open no more streams: see `GracefulShutdown`. */
  leave(): void {
    if (this.isClosed) return;
    this.#shutdown.begin();
    this.noteOutput();
  }

  /** Whether the client has confirmed the shutdown, after which new streams are refused. */
  get hasLeft(): boolean {
    return this.#shutdown.isConfirmed;
  }

  protected onHeaderList({ stream: id, isEnd, dependsOn }: BlockHead, headers: HeaderList): void {
    const openStream = this.streams.get(id);
    if (openStream) {
      // A second header block holds trailers. Ignore their content, and report only the end of the body.
      if (this.endWithTrailers(openStream, headers, isEnd))
        this.#events.data(openStream, new Uint8Array(0), 0, 0, /* isEnd */ true);
      return;
    }
    if (id <= this.lastStream) return this.onLateFrame(id, isEnd);
    this.#closedStreams.onOpened(id, this.lastStream);
    this.lastStream = id;
    if (headers !== this.#lastList) {
      this.#lastHead = parseRequestHead(headers);
      this.#lastList = headers;
    }
    const { fault, bodyBytes } = this.#lastHead;
    const stream = new Stream<Owner>(id, this.sender.streamWindow, this.limits.streamWindow);
    stream.hasHeaders = true;
    stream.isRemoteEnded = isEnd;
    stream.missingBytes = bodyBytes;
    if (this.#shutdown.isConfirmed || this.streams.size >= this.limits.maxStreams)
      return this.#refuse(stream, ErrorCode.refusedStream);
    let violation = fault;
    if (dependsOn === id) violation ??= 'a stream must not depend on itself';
    if (isEnd && (bodyBytes ?? 0) > 0) violation ??= 'the request has a content-length but no body';
    if (violation !== undefined) {
      this.#events.malformed?.(violation);
      return this.#refuse(stream, ErrorCode.protocolError);
    }
    this.streams.add(stream);
    this.#events.headers(stream, headers, isEnd);
  }

  /** Resets a stream that the `headers` event has not reported. */
  #refuse(stream: Stream<Owner>, code: ErrorCode): void {
    this.sender.resetStream(stream.id, code);
    if (!stream.isRemoteEnded) this.#closedStreams.remember(stream.id, 'server');
  }

  /** Handles DATA or HEADERS on a closed stream (RFC 9113 §5.1, §5.1.1). */
  protected onLateFrame(id: number, isEnd: boolean): void {
    switch (this.#closedStreams.reasonOf(id)) {
      case 'server':
        // Ignore the frame, because the client sent it before it saw our reset.
        if (isEnd) this.#closedStreams.onClientEnded(id);
        return;
      case 'client':
        return this.sender.resetStream(id, ErrorCode.streamClosed);
      case 'skipped':
        throw protocolError(`received a frame on stream ${id}, which was skipped and never opened`);
      case 'end':
        throw new Http2Error(ErrorCode.streamClosed, `received a frame on stream ${id}, which has ended`);
    }
  }

  protected onLocalEnd(stream: Stream<Owner>): void {
    stream.isLocalEnded = true;
    // The response ended before the request: tell the client not to send the rest (RFC 9113 §8.1).
    if (!stream.isRemoteEnded) this.sender.resetStream(stream.id, ErrorCode.noError);
    this.closeLocally(stream);
  }

  protected override onEarlyClose(id: number, by: 'local' | 'remote'): void {
    this.#closedStreams.remember(id, by === 'local' ? 'server' : 'client');
  }

  protected override onPingAck(payload: Uint8Array): void {
    this.#shutdown.onPingAck(payload, this.lastStream);
  }
}
