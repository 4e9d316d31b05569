import { type ConnectionLimits, defaultConnectionLimits, type StreamEvents } from './connection-events.ts';
import { ControlFrames } from './control-frames.ts';
import { defaultTableBytes, defaultWindow, Flag, FrameType, maxStreamId, maxWindow, Setting, u32 } from './frame.ts';
import { Http2FrameReader } from './frame-reader.ts';
import { type BlockHead, HeaderBlocks } from './header-block.ts';
import { HeaderDecoder, type HeaderList } from './header-decoder.ts';
import { ErrorCode, Http2Error, protocolError, wrongSize } from './http2-error.ts';
import { trailersFault } from './message-head.ts';
import { Sender } from './sender.ts';
import { noTrailers, type Stream, type Trailers } from './stream.ts';
import { StreamTable } from './stream-table.ts';

/**
 * The HTTP/2 logic shared by clients and servers (RFC 9113): framing, header tables and flow control. `Connection` adds
 * the server role, and `ClientConnection` adds the client role. This class only consumes and produces bytes, and uses
 * no sockets or timers. Server push and priorities are not supported. Padding is accepted, but never sent.
 *
 * Streams, header blocks and header lists are limited, and flow control bounds the bodies. Control frames produce
 * responses, however, so to keep memory bounded, the caller must limit input while the output is not being consumed.
 *
 * `Owner` is the type of the object that the caller attaches to each stream, such as a gRPC call.
 */
export abstract class Endpoint<Owner> {
  protected readonly limits: ConnectionLimits;
  protected readonly sender: Sender<Owner>;
  protected readonly control: ControlFrames<Owner>;
  protected readonly streams: StreamTable<Owner> = new StreamTable();
  /** The highest stream that the client has opened. */
  protected lastStream = 0;
  readonly #isClient: boolean;
  readonly #events: StreamEvents<Owner>;
  readonly #headerBlocks: HeaderBlocks;
  readonly #reader: Http2FrameReader;
  /**
   * Bytes received on all streams that the next WINDOW_UPDATE returns to the connection window. `Connection.hold`
   * reduces it, and can make it negative.
   */
  #consumedBytes = 0;
  /** The last trailers that were checked. The next ones are usually the same. */
  #validTrailers: HeaderList | undefined;
  #error: Http2Error | undefined;
  #isClosed = false;
  /** Set after `takeOutput`, so that only the first new output triggers the `output` event. */
  #isOutputEventArmed = false;

  constructor(role: 'client' | 'server', events: StreamEvents<Owner>, limits: Partial<ConnectionLimits>) {
    this.#isClient = role === 'client';
    this.#events = events;
    this.limits = { ...defaultConnectionLimits, ...limits };
    const { maxStreams, streamWindow, connectionWindow, maxBlockBytes, maxListBytes } = this.limits;
    const decoder = new HeaderDecoder(defaultTableBytes, maxListBytes);
    // Decode a block even if it is not needed: it can change the HPACK table for the next one.
    this.#headerBlocks = new HeaderBlocks(maxBlockBytes, (head, block, start, end) =>
      this.onHeaderList(head, decoder.decode(block, start, end)),
    );
    this.#reader = new Http2FrameReader(!this.#isClient, (bytes, at, start, end) => {
      this.#onFrame(bytes, at, start, end);
      // The handler may have closed the connection.
      return !this.#isClosed;
    });
    this.sender = new Sender({
      ended: (stream) => this.onLocalEnd(stream),
      drained: (stream) => events.drained(stream),
    });
    this.control = new ControlFrames(role, this.sender, () => this.streams.all());
    if (this.#isClient) this.sender.preface();
    this.sender.settings([
      this.#isClient ? [Setting.enablePush, 0] : [Setting.maxConcurrentStreams, maxStreams],
      [Setting.initialWindowSize, streamWindow],
      [Setting.maxHeaderListSize, maxListBytes],
    ]);
    // Stream 0 stands for the connection, whose window cannot be set through SETTINGS.
    this.sender.windowUpdate(0, connectionWindow - defaultWindow);
  }

  /** Called with each complete, decoded header block. */
  protected abstract onHeaderList(head: BlockHead, headers: HeaderList): void;
  /** Called for DATA or HEADERS on a closed stream. */
  protected abstract onLateFrame(id: number, isEnd: boolean): void;
  /** Called when this side has sent the end of its message. */
  protected abstract onLocalEnd(stream: Stream<Owner>): void;
  /** Called when the peer has sent the end of its message. */
  protected onRemoteEnd(_stream: Stream<Owner>): void {}
  /** Called when a stream is reset or closed before the peer has finished. */
  protected onEarlyClose(_id: number, _by: 'local' | 'remote'): void {}
  protected onPingAck(_payload: Uint8Array): void {}
  protected onGoAway(_lastStream: number, _code: number, _debugData: Uint8Array): void {}

  /** The protocol error that has closed the connection, if any. */
  get error(): Http2Error | undefined {
    return this.#error;
  }

  /** Whether the connection has stopped processing input. Any remaining output tells the peer why. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Number of body bytes that are queued because of flow control. */
  get waitingBytes(): number {
    return this.sender.waitingBytes;
  }

  /** Bytes of output that `takeOutput` has not returned yet. */
  get outputBytes(): number {
    return this.sender.outputBytes;
  }

  /** Number of open streams. */
  get size(): number {
    return this.streams.size;
  }

  /** Processes input from the socket. A protocol error closes the connection with a GOAWAY in the output. */
  receive(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    try {
      this.#reader.read(chunk);
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      this.fail(error);
    }
    this.noteOutput();
  }

  /** Returns the output to send now, in order. */
  takeOutput(): readonly Uint8Array[] {
    this.#isOutputEventArmed = true;
    return this.sender.take();
  }

  /**
   * Sends part of the body, which the caller must not modify afterwards. Returns false if any data had to be queued.
   * Does nothing if the stream can no longer send.
   */
  send(stream: Stream<Owner>, bytes: Uint8Array): boolean {
    if (!this.isOpen(stream)) return true;
    this.sender.data(stream, bytes);
    this.noteOutput();
    return stream.waitingBytes === 0;
  }

  /**
   * Sends `prefix` and `bytes`, in one frame if possible, and ends the message if `isEnd` is set. Unlike `bytes`,
   * `prefix` may be modified afterwards. Returns false if any data had to be queued.
   */
  sendPrefixed(stream: Stream<Owner>, prefix: Uint8Array, bytes: Uint8Array, isEnd = false): boolean {
    if (!this.isOpen(stream)) return true;
    stream.isLocalEnded = isEnd;
    this.sender.prefixed(stream, prefix, bytes, isEnd);
    this.noteOutput();
    return stream.waitingBytes === 0;
  }

  /** Ends the message once its queued data has been sent. Any trailers are sent as a second header block. */
  end(stream: Stream<Owner>, trailers: Trailers = noTrailers): void {
    if (!this.isOpen(stream)) return;
    stream.isLocalEnded = true;
    this.sender.trailers(stream, trailers);
    this.noteOutput();
  }

  reset(stream: Stream<Owner>, code: ErrorCode): void {
    if (stream.isClosed) return;
    this.sender.resetStream(stream.id, code);
    this.closeLocally(stream);
    this.noteOutput();
  }

  /** Returns `bytes` of flow control window to the peer. Call after processing that much of the stream. */
  consume(stream: Stream<Owner>, bytes: number): void {
    stream.consumed += bytes;
    // To save frames, send a WINDOW_UPDATE only once half of the window has been consumed.
    if (stream.isRemoteEnded || stream.consumed * 2 < this.limits.streamWindow) return;
    if (stream.isClosed) return;
    this.sender.windowUpdate(stream.id, stream.consumed);
    stream.receiveWindow += stream.consumed;
    stream.consumed = 0;
    this.noteOutput();
  }

  /** Sends a PING. Any byte from the peer counts as a response. */
  ping(): void {
    this.sender.ping(/* flags */ 0, new Uint8Array(8));
    this.noteOutput();
  }

  /** Whether this side can still send on the stream. */
  protected isOpen(stream: Stream<Owner>): boolean {
    return !stream.isLocalEnded && !stream.isClosed;
  }

  /** Triggers the `output` event if the output has just become non-empty. */
  protected noteOutput(): void {
    if (!this.#isOutputEventArmed || this.sender.isEmpty) return;
    this.#isOutputEventArmed = false;
    this.#events.output();
  }

  /** Ends all streams. Call when the socket has closed. */
  abandon(): void {
    this.#isClosed = true;
    this.#dropStreams(ErrorCode.cancel);
  }

  /** Closes the connection with a GOAWAY in the output. It names the last stream that the peer has opened. */
  protected fail(error: Http2Error): void {
    this.#isClosed = true;
    this.#error = error;
    this.sender.goAway(this.#isClient ? 0 : this.lastStream, error.code, error.message);
    this.#dropStreams(error.code);
  }

  #dropStreams(code: ErrorCode): void {
    for (const stream of this.streams.clear()) {
      stream.isClosed = true;
      this.sender.forget(stream);
      this.#events.reset(stream, code);
    }
  }

  /** Dispatches a frame. Its header starts at `at`, and its payload runs from `start` to `end` (RFC 9113 §4.1). */
  #onFrame(bytes: Uint8Array, at: number, start: number, end: number): void {
    const type = bytes[at + 3]!;
    const flags = bytes[at + 4]!;
    const id = u32(bytes, at + 5) & maxStreamId;
    if (!this.control.hasSettings && type !== FrameType.settings)
      throw protocolError('the first frame is not SETTINGS');
    const { stream: partialBlockStream } = this.#headerBlocks;
    if (partialBlockStream !== 0 && (type !== FrameType.continuation || id !== partialBlockStream))
      throw protocolError('a header block is interrupted by another frame');
    switch (type) {
      case FrameType.data:
        return this.#onData(flags, id, bytes, start, end);
      case FrameType.headers:
        if (id % 2 === 0) throw protocolError(`HEADERS on stream ${id}: client stream IDs must be odd`);
        return this.#headerBlocks.onHeaders(flags, id, bytes, start, end);
      case FrameType.continuation:
        return this.#headerBlocks.onContinuation(flags, id, bytes.subarray(start, end));
      case FrameType.settings:
        return this.control.onSettings(flags, id, bytes, start, end);
      case FrameType.windowUpdate:
        return this.#onWindowUpdate(id, bytes, start, end);
      case FrameType.ping:
        return this.#onPing(flags, id, bytes.subarray(start, end));
      case FrameType.resetStream:
        return this.#onReset(id, bytes, start, end);
      case FrameType.priority:
        return this.#onPriority(id, bytes, start, end);
      case FrameType.goAway:
        this.control.checkGoAway(id, end - start);
        return this.onGoAway(u32(bytes, start) & maxStreamId, u32(bytes, start + 4), bytes.subarray(start + 8, end));
      case FrameType.pushPromise:
        throw protocolError(
          this.#isClient ? 'received PUSH_PROMISE, but push is disabled' : 'a client must not send PUSH_PROMISE',
        );
      default:
        // Unknown types are to be ignored (RFC 9113 §4.1).
        return;
    }
  }

  /** Checks a DATA frame against the stream's state, window and content-length, then delivers it without padding. */
  #onData(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    const stream = this.streams.get(id);
    if (!stream && this.isIdle(id)) throw protocolError(`DATA on stream ${id}, which was never opened`);
    // In a padded frame, the first byte is the length of the padding at the end.
    const isPadded = (flags & Flag.padded) !== 0;
    const from = isPadded ? start + 1 : start;
    const to = isPadded ? end - bytes[start]! : end;
    if (from > to || from > end) throw protocolError('the padding is longer than the frame');
    // Flow control includes padding (RFC 9113 §6.1).
    const length = end - start;
    this.replenishWindow(length);
    const isEnd = (flags & Flag.endStream) !== 0;
    if (!stream) return this.onLateFrame(id, isEnd);
    if (stream.isRemoteEnded)
      return this.#failStream(stream, ErrorCode.streamClosed, 'DATA after the end of the stream');
    if (!stream.hasHeaders) return this.rejectMalformed(stream, 'DATA before the headers');
    stream.receiveWindow -= length;
    if (stream.receiveWindow < 0)
      return this.#failStream(stream, ErrorCode.flowControlError, 'DATA exceeds the flow control window');
    if (!this.#countBodyBytes(stream, to - from, isEnd)) return;
    // The stream's owner never sees the padding, so return its share of the window here.
    const paddingBytes = length - (to - from);
    if (paddingBytes !== 0) this.consume(stream, paddingBytes);
    stream.isRemoteEnded = isEnd;
    if (isEnd) this.onRemoteEnd(stream);
    this.#events.data(stream, bytes, from, to, isEnd);
  }

  /** Replenishes the connection window on receipt. The per-stream windows limit unprocessed data. */
  protected replenishWindow(bytes: number): void {
    this.#consumedBytes += bytes;
    if (this.#consumedBytes * 2 < this.limits.connectionWindow) return;
    this.sender.windowUpdate(0, this.#consumedBytes);
    this.#consumedBytes = 0;
  }

  /**
   * Counts received bytes against the content-length (RFC 9113 §8.1.1). If they contradict it, resets the stream and
   * returns false.
   */
  #countBodyBytes(stream: Stream<Owner>, bytes: number, isEnd: boolean): boolean {
    if (stream.missingBytes === undefined) return true;
    stream.missingBytes -= bytes;
    if (isEnd ? stream.missingBytes === 0 : stream.missingBytes >= 0) return true;
    this.rejectMalformed(stream, 'the length of the body differs from its content-length');
    return false;
  }

  /** Ends the peer's message with trailers. If they are invalid, resets the stream and returns false. */
  protected endWithTrailers(stream: Stream<Owner>, headers: HeaderList, isEnd: boolean): boolean {
    if (stream.isRemoteEnded) {
      this.#failStream(stream, ErrorCode.streamClosed, 'HEADERS after the end of the stream');
      return false;
    }
    if (!isEnd || headers !== this.#validTrailers) {
      const fault = isEnd ? trailersFault(headers) : 'a second header block must end the stream';
      if (fault !== undefined) {
        this.rejectMalformed(stream, fault);
        return false;
      }
      this.#validTrailers = headers;
    }
    if (!this.#countBodyBytes(stream, 0, isEnd)) return false;
    stream.isRemoteEnded = true;
    this.onRemoteEnd(stream);
    return true;
  }

  /** Whether a stream has never been opened. For a client, all even IDs are idle because servers open no streams. */
  protected isIdle(id: number): boolean {
    return id === 0 || id > this.lastStream || (this.#isClient && id % 2 === 0);
  }

  /** Priorities are ignored (RFC 9113 §5.3.2), but a stream must not depend on itself (RFC 7540 §5.3.1). */
  #onPriority(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id === 0) throw protocolError('PRIORITY must not use stream 0');
    const stream = this.streams.get(id);
    if (end - start !== 5) {
      if (!stream) throw wrongSize('PRIORITY', end - start);
      return this.#failStream(stream, ErrorCode.frameSizeError, `PRIORITY must be 5 bytes, got ${end - start}`);
    }
    const dependsOn = u32(bytes, start) & maxStreamId;
    if (dependsOn !== id) return;
    if (stream) return this.rejectMalformed(stream, 'a stream must not depend on itself');
    // An idle stream cannot be reset.
    if (this.isIdle(id)) throw protocolError(`stream ${id} depends on itself`);
  }

  #onWindowUpdate(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (end - start !== 4) throw wrongSize('WINDOW_UPDATE', end - start);
    const increment = u32(bytes, start) & maxWindow;
    if (id === 0) {
      if (increment === 0) throw protocolError('the WINDOW_UPDATE increment must not be 0');
      this.sender.openWindow(increment);
      return;
    }
    const stream = this.streams.get(id);
    if (!stream) {
      if (this.isIdle(id)) throw protocolError(`WINDOW_UPDATE on stream ${id}, which was never opened`);
      return;
    }
    if (increment === 0)
      return this.#failStream(stream, ErrorCode.protocolError, 'the WINDOW_UPDATE increment must not be 0');
    if (!this.sender.openStreamWindow(stream, increment))
      this.#failStream(stream, ErrorCode.flowControlError, 'the flow control window exceeds 2^31 - 1');
  }

  #onPing(flags: number, id: number, payload: Uint8Array): void {
    this.control.onPing(flags, id, payload);
    if ((flags & Flag.ack) !== 0) this.onPingAck(payload);
  }

  #onReset(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (end - start !== 4) throw wrongSize('RST_STREAM', end - start);
    const stream = this.streams.get(id);
    if (!stream) {
      if (this.isIdle(id)) throw protocolError(`RST_STREAM on stream ${id}, which was never opened`);
      return;
    }
    this.#forget(stream);
    this.onEarlyClose(id, 'remote');
    this.#events.reset(stream, u32(bytes, start));
  }

  /** Handles a stream error (RFC 9113 §5.4.2). */
  #failStream(stream: Stream<Owner>, code: ErrorCode, fault: string): void {
    this.sender.resetStream(stream.id, code);
    this.closeLocally(stream);
    this.#events.reset(stream, code, fault);
  }

  /** Reports a malformed message, and resets its stream (RFC 9113 §8.1.1). */
  protected rejectMalformed(stream: Stream<Owner>, fault: string): void {
    this.#events.malformed?.(fault);
    this.#failStream(stream, ErrorCode.protocolError, fault);
  }

  /** Closes a stream from this side. The peer may continue to send until it learns of it. */
  protected closeLocally(stream: Stream<Owner>): void {
    this.#forget(stream);
    if (!stream.isRemoteEnded) this.onEarlyClose(stream.id, 'local');
  }

  #forget(stream: Stream<Owner>): void {
    stream.isClosed = true;
    this.streams.delete(stream);
    this.sender.forget(stream);
  }
}
