import { ClosedStreams } from './closed-streams.js';
import { type ConnectionEvents, type ConnectionLimits, defaultConnectionLimits } from './connection-events.js';
import { ControlFrames } from './control-frames.js';
import { defaultTableBytes, defaultWindow, Flag, FrameType, maxStreamId, maxWindow, Setting, u32 } from './frame.js';
import { Http2FrameReader } from './frame-reader.js';
import { GracefulShutdown } from './graceful-shutdown.js';
import { type BlockHead, HeaderBlocks } from './header-block.js';
import { HeaderDecoder, type HeaderList } from './header-decoder.js';
import type { FixedHeader } from './header-encoder.js';
import { broken, ErrorCode, Http2Error, wrongSize } from './http2-error.js';
import { type MessageHead, requestHead, trailersFault } from './message-head.js';
import { Sender } from './sender.js';
import { noTrailers, Stream, type Trailers } from './stream.js';
import { StreamTable } from './stream-table.js';

/**
 * The server side of an HTTP/2 connection (RFC 9113). It is pure: it consumes and produces bytes, and uses neither
 * sockets nor time. Server push and priorities are not supported. Padding is accepted, but never sent.
 *
 * Memory is bounded for every input: there are limits for streams, header blocks and header lists, and flow control for
 * bodies. Each control frame produces a response. The user must therefore not pass more input while the output is not
 * consumed.
 */
export class Connection<Owner> {
  readonly #limits: ConnectionLimits;
  readonly #events: ConnectionEvents<Owner>;
  readonly #blocks: HeaderBlocks;
  readonly #decoder: HeaderDecoder;
  readonly #reader: Http2FrameReader;
  readonly #sender: Sender<Owner>;
  readonly #streams = new StreamTable<Owner>();
  readonly #closed = new ClosedStreams();
  readonly #control: ControlFrames<Owner>;
  readonly #shutdown: GracefulShutdown;
  #hasSettings = false;
  #lastStream = 0;
  /** Bytes received on all streams since the last WINDOW_UPDATE for the connection. */
  #consumed = 0;
  /** The last header list that opened a stream, and its evaluation. The next list is usually the same. */
  #lastList: HeaderList | undefined;
  #lastHead: MessageHead = {};
  #isClosed = false;
  #wasEmpty = false;

  constructor(events: ConnectionEvents<Owner>, limits: Partial<ConnectionLimits> = {}) {
    this.#events = events;
    this.#limits = { ...defaultConnectionLimits, ...limits };
    this.#blocks = new HeaderBlocks(this.#limits.maxBlockBytes, (head, block, start, end) =>
      this.#onBlock(head, block, start, end),
    );
    this.#decoder = new HeaderDecoder(defaultTableBytes, this.#limits.maxListBytes);
    this.#reader = new Http2FrameReader((bytes, at, start, end) => {
      this.#onFrame(bytes, at, start, end);
      // The handler may have closed the connection.
      return !this.#isClosed;
    });
    this.#sender = new Sender({
      ended: (stream) => this.#endLocal(stream),
      drained: (stream) => this.#events.drained(stream),
    });
    this.#shutdown = new GracefulShutdown(this.#sender);
    this.#control = new ControlFrames(this.#sender, () => this.#streams.all());
    const { maxStreams, streamWindow, connectionWindow, maxListBytes } = this.#limits;
    this.#sender.settings([
      [Setting.maxConcurrentStreams, maxStreams],
      [Setting.initialWindowSize, streamWindow],
      [Setting.maxHeaderListSize, maxListBytes],
    ]);
    this.#sender.windowUpdate(0, connectionWindow - defaultWindow);
  }

  /** The connection reads no more input. The remaining output tells the client the reason. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Bytes of responses that wait for flow control. */
  get waitingBytes(): number {
    return this.#sender.waitingBytes;
  }

  /** Bytes of output that `takeOutput` has not returned yet. */
  get outputBytes(): number {
    return this.#sender.outputBytes;
  }

  /** Number of open streams. */
  get size(): number {
    return this.#streams.size;
  }

  /** Processes input from the socket. A protocol error closes the connection with a GOAWAY in the output. */
  receive(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    try {
      this.#reader.read(chunk);
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      this.#fail(error);
    }
    this.#noteOutput();
  }

  /** Returns the output to send now, in order. */
  takeOutput(): readonly Uint8Array[] {
    this.#wasEmpty = true;
    return this.#sender.take();
  }

  /** Sends the response headers with this HTTP status. `isEnd` means that there is no body. */
  respond(
    stream: Stream<Owner>,
    status: number,
    fixed: readonly FixedHeader[],
    others: readonly string[],
    isEnd: boolean,
  ): void {
    if (!this.#isOpen(stream)) return;
    this.#sender.headers(stream, status, fixed, others, isEnd);
    if (isEnd) this.#endLocal(stream);
    this.#noteOutput();
  }

  /**
   * Sends a part of the body. The caller must not modify the bytes afterwards. Returns false if some wait for flow
   * control.
   */
  send(stream: Stream<Owner>, bytes: Uint8Array): boolean {
    if (!this.#isOpen(stream)) return true;
    this.#sender.data(stream, bytes);
    this.#noteOutput();
    return stream.waitingBytes === 0;
  }

  /** Like `send` for both, in one frame if flow control allows it. The caller may modify the prefix afterwards. */
  sendPrefixed(stream: Stream<Owner>, prefix: Uint8Array, bytes: Uint8Array): boolean {
    if (!this.#isOpen(stream)) return true;
    this.#sender.prefixed(stream, prefix, bytes);
    this.#noteOutput();
    return stream.waitingBytes === 0;
  }

  /** Ends the response after the waiting data, with a second header block if there are trailers. */
  end(stream: Stream<Owner>, trailers: Trailers = noTrailers): void {
    if (!this.#isOpen(stream)) return;
    stream.isLocalEnded = true;
    this.#sender.trailers(stream, trailers);
    this.#noteOutput();
  }

  /** Resets a stream. */
  reset(stream: Stream<Owner>, code: ErrorCode): void {
    if (stream.isClosed) return;
    this.#sender.resetStream(stream.id, code);
    this.#giveUp(stream);
    this.#noteOutput();
  }

  /** The user has processed `bytes` of the stream, so the client may send as many again. */
  consume(stream: Stream<Owner>, bytes: number): void {
    stream.consumed += bytes;
    if (stream.isRemoteEnded || stream.consumed * 2 < this.#limits.streamWindow) return;
    if (stream.isClosed) return;
    this.#sender.windowUpdate(stream.id, stream.consumed);
    stream.receiveWindow += stream.consumed;
    stream.consumed = 0;
    this.#noteOutput();
  }

  /** The user keeps `bytes` of a request. Until `release`, the window of the connection is smaller by this amount. */
  hold(bytes: number): void {
    this.#consumed -= bytes;
  }

  release(bytes: number): void {
    if (this.#isClosed) return;
    this.#giveWindow(bytes);
    this.#noteOutput();
  }

  /** Sends a PING. Any byte from the client counts as an answer. */
  ping(): void {
    this.#sender.ping(0, new Uint8Array(8));
    this.#noteOutput();
  }

  /** Asks the client to open no more streams: see `GracefulShutdown`. */
  leave(): void {
    if (this.#isClosed) return;
    this.#shutdown.begin();
    this.#noteOutput();
  }

  /** The client has confirmed the shutdown, and new streams are refused. */
  get hasLeft(): boolean {
    return this.#shutdown.isOver;
  }

  #isOpen(stream: Stream<Owner>): boolean {
    return !stream.isLocalEnded && !stream.isClosed;
  }

  #noteOutput(): void {
    if (!this.#wasEmpty || this.#sender.isEmpty) return;
    this.#wasEmpty = false;
    this.#events.output();
  }

  /** The socket is closed: ends all streams. */
  abandon(): void {
    this.#isClosed = true;
    this.#dropStreams(ErrorCode.cancel);
  }

  #fail(error: Http2Error): void {
    this.#isClosed = true;
    this.#sender.goAway(this.#lastStream, error.code, error.message);
    this.#dropStreams(error.code);
  }

  #dropStreams(code: ErrorCode): void {
    for (const stream of this.#streams.clear()) {
      stream.isClosed = true;
      this.#sender.forget(stream);
      this.#events.reset(stream, code);
    }
  }

  #onFrame(bytes: Uint8Array, at: number, start: number, end: number): void {
    const type = bytes[at + 3]!;
    const flags = bytes[at + 4]!;
    const id = u32(bytes, at + 5) & maxStreamId;
    if (!this.#hasSettings && type !== FrameType.settings) throw broken('the first frame is not SETTINGS');
    const { stream: unfinished } = this.#blocks;
    if (unfinished !== 0 && (type !== FrameType.continuation || id !== unfinished))
      throw broken('a header block is interrupted by another frame');
    switch (type) {
      case FrameType.data:
        return this.#onData(flags, id, bytes, start, end);
      case FrameType.headers:
        return this.#onHeaders(flags, id, bytes, start, end);
      case FrameType.continuation:
        return this.#blocks.onContinuation(flags, id, bytes.subarray(start, end));
      case FrameType.settings:
        this.#hasSettings = true;
        return this.#control.onSettings(flags, id, bytes, start, end);
      case FrameType.windowUpdate:
        return this.#onWindowUpdate(id, bytes, start, end);
      case FrameType.ping:
        return this.#onPing(flags, id, bytes.subarray(start, end));
      case FrameType.resetStream:
        return this.#onReset(id, bytes, start, end);
      case FrameType.priority:
        return this.#onPriority(id, bytes, start, end);
      case FrameType.goAway:
        return this.#control.onGoAway(id, end - start);
      case FrameType.pushPromise:
        throw broken('a client must not send PUSH_PROMISE');
      default:
        // Unknown types are to be ignored (RFC 9113 §4.1).
        return;
    }
  }

  #onData(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    const stream = this.#streams.get(id);
    if (!stream && (id === 0 || id > this.#lastStream)) throw broken(`DATA on stream ${id}, which was never opened`);
    const from = (flags & Flag.padded) === 0 ? start : start + 1;
    const to = (flags & Flag.padded) === 0 ? end : end - bytes[start]!;
    if (from > to || from > end) throw broken('the padding is longer than the frame');
    // Flow control includes padding (RFC 9113 §6.1).
    const length = end - start;
    this.#giveWindow(length);
    const isEnd = (flags & Flag.endStream) !== 0;
    if (!stream) return this.#onLateFrame(id, isEnd);
    if (stream.isRemoteEnded) return this.#breakStream(stream, ErrorCode.streamClosed);
    stream.receiveWindow -= length;
    if (stream.receiveWindow < 0) return this.#breakStream(stream, ErrorCode.flowControlError);
    if (!this.#fitsLength(stream, to - from, isEnd)) return;
    if (to - from !== length) this.consume(stream, length - (to - from));
    stream.isRemoteEnded = isEnd;
    this.#events.data(stream, bytes, from, to, isEnd);
  }

  /**
   * Restores the window of the connection at once. The window of each stream limits the data that the user has not
   * processed.
   */
  #giveWindow(bytes: number): void {
    this.#consumed += bytes;
    if (this.#consumed * 2 < this.#limits.connectionWindow) return;
    this.#sender.windowUpdate(0, this.#consumed);
    this.#consumed = 0;
  }

  /** Checks the length of the body against its content-length (RFC 9113 §8.1.1). Resets the stream if it is wrong. */
  #fitsLength(stream: Stream<Owner>, bytes: number, isEnd: boolean): boolean {
    if (stream.missingBytes === undefined) return true;
    stream.missingBytes -= bytes;
    if (isEnd ? stream.missingBytes === 0 : stream.missingBytes >= 0) return true;
    this.#breakMessage(stream, 'the length of the body differs from its content-length');
    return false;
  }

  /** DATA or HEADERS on a stream that is closed (RFC 9113 §5.1, §5.1.1). */
  #onLateFrame(id: number, isEnd: boolean): void {
    switch (this.#closed.by(id)) {
      case 'server':
        // The client sent this before it received the reset of the stream: ignore it.
        if (isEnd) this.#closed.ended(id);
        return;
      case 'client':
        return this.#sender.resetStream(id, ErrorCode.streamClosed);
      case 'skipped':
        throw broken(`a frame on stream ${id}, which is lower than the last one and was never opened`);
      case 'end':
        throw new Http2Error(ErrorCode.streamClosed, `a frame on stream ${id}, which has ended`);
    }
  }

  #onHeaders(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id % 2 === 0) throw broken(`HEADERS on stream ${id}: a client's streams have odd numbers`);
    this.#blocks.onHeaders(flags, id, bytes, start, end);
  }

  #onBlock({ stream: id, isEnd, dependsOn }: BlockHead, bytes: Uint8Array, start: number, end: number): void {
    // Decode the block even if it is not needed: it can change the HPACK table for the next one.
    const headers = this.#decoder.decode(bytes, start, end);
    const open = this.#streams.get(id);
    if (open) return this.#onTrailers(open, headers, isEnd);
    if (id <= this.#lastStream) return this.#onLateFrame(id, isEnd);
    this.#closed.opened(id, this.#lastStream);
    this.#lastStream = id;
    if (headers !== this.#lastList) {
      this.#lastHead = requestHead(headers);
      this.#lastList = headers;
    }
    const { fault, bodyBytes } = this.#lastHead;
    const stream = new Stream<Owner>(id, this.#sender.streamWindow, this.#limits.streamWindow);
    stream.isRemoteEnded = isEnd;
    stream.missingBytes = bodyBytes;
    if (this.#shutdown.isOver || this.#streams.size >= this.#limits.maxStreams)
      return this.#refuse(stream, ErrorCode.refusedStream);
    const broken =
      fault ??
      (dependsOn === id ? 'a stream that depends on itself' : undefined) ??
      (isEnd && (bodyBytes ?? 0) > 0 ? 'the request has a content-length but no body' : undefined);
    if (broken !== undefined) {
      this.#events.malformed?.(broken);
      return this.#refuse(stream, ErrorCode.protocolError);
    }
    this.#streams.add(stream);
    this.#events.headers(stream, headers, isEnd);
  }

  /** Resets a stream that was not reported to the user. */
  #refuse(stream: Stream<Owner>, code: ErrorCode): void {
    this.#sender.resetStream(stream.id, code);
    if (!stream.isRemoteEnded) this.#closed.remember(stream.id, 'server');
  }

  #onTrailers(stream: Stream<Owner>, headers: HeaderList, isEnd: boolean): void {
    if (stream.isRemoteEnded) return this.#breakStream(stream, ErrorCode.streamClosed);
    const fault = isEnd ? trailersFault(headers) : 'a second header block that does not end the request';
    if (fault !== undefined) return this.#breakMessage(stream, fault);
    if (!this.#fitsLength(stream, 0, true)) return;
    stream.isRemoteEnded = true;
    this.#events.data(stream, new Uint8Array(0), 0, 0, true);
  }

  /** Priorities are ignored (RFC 9113 §5.3.2), but a stream must not depend on itself (RFC 7540 §5.3.1). */
  #onPriority(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id === 0) throw broken('a PRIORITY frame without a stream');
    const stream = this.#streams.get(id);
    if (end - start !== 5) {
      if (!stream) throw wrongSize('PRIORITY', end - start);
      return this.#breakStream(stream, ErrorCode.frameSizeError);
    }
    if ((u32(bytes, start) & maxStreamId) !== id) return;
    if (stream) return this.#breakMessage(stream, 'a stream that depends on itself');
    // An idle stream cannot be reset.
    if (id > this.#lastStream) throw broken(`stream ${id} depends on itself`);
  }

  #onWindowUpdate(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (end - start !== 4) throw wrongSize('WINDOW_UPDATE', end - start);
    const more = u32(bytes, start) & maxWindow;
    if (id === 0) {
      if (more === 0) throw broken('a WINDOW_UPDATE of 0');
      this.#sender.openWindow(more);
      return;
    }
    const stream = this.#streams.get(id);
    if (!stream) {
      if (id > this.#lastStream) throw broken(`WINDOW_UPDATE on stream ${id}, which was never opened`);
      return;
    }
    if (more === 0) return this.#breakStream(stream, ErrorCode.protocolError);
    if (!this.#sender.openStreamWindow(stream, more)) this.#breakStream(stream, ErrorCode.flowControlError);
  }

  #onPing(flags: number, id: number, payload: Uint8Array): void {
    this.#control.onPing(flags, id, payload);
    if ((flags & Flag.ack) !== 0) this.#shutdown.answered(payload, this.#lastStream);
  }

  #onReset(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (end - start !== 4) throw wrongSize('RST_STREAM', end - start);
    const stream = this.#streams.get(id);
    if (!stream) {
      if (id === 0 || id > this.#lastStream) throw broken(`RST_STREAM on stream ${id}, which was never opened`);
      return;
    }
    this.#forget(stream);
    this.#closed.remember(id, 'client');
    this.#events.reset(stream, u32(bytes, start));
  }

  /** Handles a stream error (RFC 9113 §5.4.2). */
  #breakStream(stream: Stream<Owner>, code: ErrorCode): void {
    this.#sender.resetStream(stream.id, code);
    this.#giveUp(stream);
    this.#events.reset(stream, code);
  }

  #breakMessage(stream: Stream<Owner>, fault: string): void {
    this.#events.malformed?.(fault);
    this.#breakStream(stream, ErrorCode.protocolError);
  }

  #endLocal(stream: Stream<Owner>): void {
    stream.isLocalEnded = true;
    // The response ended before the request: tell the client not to send the rest (RFC 9113 §8.1).
    if (!stream.isRemoteEnded) this.#sender.resetStream(stream.id, ErrorCode.noError);
    this.#giveUp(stream);
  }

  /** Closes a stream from this side. The client may continue to send until it learns of it. */
  #giveUp(stream: Stream<Owner>): void {
    this.#forget(stream);
    if (!stream.isRemoteEnded) this.#closed.remember(stream.id, 'server');
  }

  #forget(stream: Stream<Owner>): void {
    stream.isClosed = true;
    this.#streams.delete(stream);
    this.#sender.forget(stream);
  }
}
