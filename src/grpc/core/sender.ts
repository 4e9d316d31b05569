import { tailOf } from '#base';
import { clientPreface, defaultFrameBytes, defaultWindow, Flag, FrameType, maxWindow } from './frame.ts';
import { type FixedHeader, HeaderEncoder } from './header-encoder.ts';
import { ErrorCode, Http2Error, protocolError, windowTooLarge } from './http2-error.ts';
import { Output } from './output.ts';
import { noTrailers, type Stream, type Trailers } from './stream.ts';

/** A message of at least this size is sent separately from its prefix, so that it does not have to be copied. */
const largeBytes = 32_768;

/** The callbacks that `Sender` invokes. */
export interface SenderEvents<Owner> {
  /** Called when the whole message has been sent. */
  ended(stream: Stream<Owner>): void;
  /** Called when all queued data has been sent but the message has not ended. */
  drained(stream: Stream<Owner>): void;
}

/**
 * Produces the output for the peer. Control frames are sent immediately, and messages as the peer's windows and
 * settings allow (RFC 9113 §5.2, §6).
 */
export class Sender<Owner> {
  readonly #out = new Output();
  readonly #encoder = new HeaderEncoder();
  readonly #events: SenderEvents<Owner>;
  /**
   * Streams blocked only by the connection window or `allow`, in round-robin order. Streams whose own window is
   * exhausted are excluded, so that connection window updates do not visit them.
   */
  readonly #blockedStreams = new Set<Stream<Owner>>();
  #connectionWindow = defaultWindow;
  #initialStreamWindow = defaultWindow;
  #maxFrameBytes = defaultFrameBytes;
  #waitingBytes = 0;
  /** How many more bytes of multi-frame messages may be sent before the next `allow`. The last frame may overshoot. */
  #allowedBytes = Number.POSITIVE_INFINITY;

  constructor(events: SenderEvents<Owner>) {
    this.#events = events;
  }

  get isEmpty(): boolean {
    return this.#out.isEmpty;
  }

  /** Number of body bytes that are queued because of flow control. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** Size of the output that can be sent now. */
  get outputBytes(): number {
    return this.#out.size;
  }

  /** The initial window of a new stream. */
  get streamWindow(): number {
    return this.#initialStreamWindow;
  }

  /** Removes and returns the output that is ready for the socket. */
  take(): readonly Uint8Array[] {
    return this.#out.take();
  }

  // The following methods write the preface and control frames. `frame` takes the payload length, type, flags and
  // stream ID, where 0 stands for the connection.

  preface(): void {
    this.#out.copy(clientPreface);
  }

  settings(settings: readonly (readonly [setting: number, value: number])[]): void {
    this.#out.frame(settings.length * 6, FrameType.settings, 0, 0);
    for (const [setting, value] of settings) {
      this.#out.u16(setting);
      this.#out.u32(value);
    }
  }

  acknowledgeSettings(): void {
    this.#out.frame(0, FrameType.settings, Flag.ack, 0);
  }

  ping(flags: number, payload: Uint8Array): void {
    this.#out.frame(8, FrameType.ping, flags, 0);
    this.#out.copy(payload);
  }

  windowUpdate(id: number, increment: number): void {
    this.#out.frame(4, FrameType.windowUpdate, 0, id);
    this.#out.u32(increment);
  }

  resetStream(id: number, code: ErrorCode): void {
    this.#out.frame(4, FrameType.resetStream, 0, id);
    this.#out.u32(code);
  }

  goAway(lastStream: number, code: ErrorCode, reason: string): void {
    // Restrict the debug data to ASCII.
    const text = Uint8Array.from(reason, (char) => char.charCodeAt(0) & 127);
    this.#out.frame(8 + text.length, FrameType.goAway, 0, 0);
    this.#out.u32(lastStream);
    this.#out.u32(code);
    this.#out.copy(text);
  }

  /** Sets the size of the peer's header table. See `HeaderEncoder`. */
  setTableLimit(bytes: number): void {
    this.#encoder.setTableLimit(bytes);
  }

  /** Sets the initial stream window, and adjusts the windows of open streams (RFC 9113 §6.9.2). */
  setStreamWindow(window: number, openStreams: Iterable<Stream<Owner>>): void {
    if (window > maxWindow)
      throw new Http2Error(
        ErrorCode.flowControlError,
        `SETTINGS_INITIAL_WINDOW_SIZE must be at most ${maxWindow}, got ${window}`,
      );
    const increment = window - this.#initialStreamWindow;
    this.#initialStreamWindow = window;
    for (const stream of openStreams) {
      stream.sendWindow += increment;
      if (stream.sendWindow > maxWindow) throw windowTooLarge();
      if (stream.waitingBytes > 0 && stream.sendWindow > 0) this.#blockedStreams.add(stream);
    }
  }

  setFrameBytes(bytes: number): void {
    if (bytes < defaultFrameBytes || bytes >= 2 ** 24)
      throw protocolError(`SETTINGS_MAX_FRAME_SIZE must be from 16384 to 16777215, got ${bytes}`);
    this.#maxFrameBytes = bytes;
  }

  /** Increases the window of the connection, and sends the data that was waiting for it. */
  openWindow(increment: number): void {
    this.#connectionWindow += increment;
    if (this.#connectionWindow > maxWindow) throw windowTooLarge();
    this.flushAll();
  }

  /**
   * Lets large messages add about `bytes` more to the output until the next call, and resumes blocked streams. The
   * limit keeps small messages from queuing behind a whole flow control window. Also lowers the maximum frame size to
   * `bytes`. A later call does not raise it again.
   */
  allow(bytes: number): void {
    this.#allowedBytes = bytes;
    // A peer may accept frames of 16 MiB, and nothing can interrupt a frame (RFC 9113 §4.2).
    this.#maxFrameBytes = Math.min(this.#maxFrameBytes, bytes);
    if (this.#blockedStreams.size > 0) this.flushAll();
  }

  /** Increases the window of a stream. Returns false if it would exceed the maximum. */
  openStreamWindow(stream: Stream<Owner>, increment: number): boolean {
    stream.sendWindow += increment;
    if (stream.sendWindow > maxWindow) return false;
    if (stream.waitingBytes > 0) this.#flush(stream);
    return true;
  }

  /** Gives each blocked stream one turn to send, until the connection window or the allowance is used up. */
  flushAll(): void {
    // Streams that must wait again move to the end of the set.
    let turnsLeft = this.#blockedStreams.size;
    for (const stream of this.#blockedStreams) {
      if (this.#connectionWindow <= 0 || this.#allowedBytes <= 0 || turnsLeft === 0) return;
      turnsLeft--;
      this.#flush(stream);
    }
  }

  /** Sends a header block, split into CONTINUATION frames if necessary. `status` is 0 for requests and trailers. */
  headers(
    stream: Stream<Owner>,
    status: number,
    fixed: readonly FixedHeader[],
    others: readonly string[],
    isEnd: boolean,
  ): void {
    const block = this.#encoder.encode(status, fixed, others);
    const endStreamFlag = isEnd ? Flag.endStream : 0;
    if (block.length <= this.#maxFrameBytes) {
      this.#out.frame(block.length, FrameType.headers, endStreamFlag | Flag.endHeaders, stream.id);
      this.#out.copy(block);
      return;
    }
    for (let at = 0; at < block.length; at += this.#maxFrameBytes) {
      const part = block.slice(at, at + this.#maxFrameBytes);
      const endHeadersFlag = at + part.length === block.length ? Flag.endHeaders : 0;
      if (at === 0) this.#out.frame(part.length, FrameType.headers, endStreamFlag | endHeadersFlag, stream.id);
      else this.#out.frame(part.length, FrameType.continuation, endHeadersFlag, stream.id);
      this.#out.copy(part);
    }
  }

  /** Sends as much as the flow control windows allow, and queues the rest. */
  data(stream: Stream<Owner>, bytes: Uint8Array): void {
    let at = 0;
    if (stream.waitingBytes === 0) {
      while (at < bytes.length) {
        const length = Math.min(bytes.length - at, this.#connectionWindow, stream.sendWindow, this.#maxFrameBytes);
        if (length <= 0 || this.#allowedBytes <= 0) break;
        // Unlike `subarray`, `tailOf` passes on the ownership of a pooled buffer, so use it for the last part.
        const isLastPart = at + length === bytes.length;
        this.#writeDataFrame(stream, isLastPart ? tailOf(bytes, at) : bytes.subarray(at, at + length));
        at += length;
      }
    }
    if (at === bytes.length) return;
    stream.waiting ??= [];
    stream.waiting.push(tailOf(bytes, at));
    stream.waitingBytes += bytes.length - at;
    this.#waitingBytes += bytes.length - at;
    if (stream.sendWindow > 0) this.#blockedStreams.add(stream);
  }

  /** Sends `prefix` and `bytes`, in one frame if possible. The prefix is copied. `isEnd` ends the message. */
  prefixed(stream: Stream<Owner>, prefix: Uint8Array, bytes: Uint8Array, isEnd: boolean): void {
    const length = prefix.length + bytes.length;
    if (
      stream.waitingBytes === 0 &&
      length <= Math.min(this.#connectionWindow, stream.sendWindow, this.#maxFrameBytes)
    ) {
      this.#writeDataHeader(stream, length, isEnd ? Flag.endStream : 0);
      this.#out.copy(prefix);
      this.#out.bytes(bytes);
      if (isEnd) this.#events.ended(stream);
      return;
    }
    if (length >= largeBytes) {
      this.data(stream, prefix.slice());
      this.data(stream, bytes);
    } else {
      const joined = new Uint8Array(length);
      joined.set(prefix);
      joined.set(bytes, prefix.length);
      this.data(stream, joined);
    }
    if (isEnd) this.trailers(stream, noTrailers);
  }

  /** Ends the message once all queued data has been sent. */
  trailers(stream: Stream<Owner>, trailers: Trailers): void {
    if (stream.waitingBytes > 0) {
      stream.trailers = trailers;
      return;
    }
    if (trailers === noTrailers) this.#out.frame(0, FrameType.data, Flag.endStream, stream.id);
    else this.headers(stream, /* status */ 0, trailers.fixed, trailers.others, /* isEnd */ true);
    this.#events.ended(stream);
  }

  /** Discards a closed stream's queued data. */
  forget(stream: Stream<Owner>): void {
    if (stream.waitingBytes === 0) return;
    this.#blockedStreams.delete(stream);
    this.#waitingBytes -= stream.waitingBytes;
    stream.waiting = undefined;
    stream.waitingBytes = 0;
  }

  #writeDataFrame(stream: Stream<Owner>, bytes: Uint8Array): void {
    this.#allowedBytes -= bytes.length;
    this.#writeDataHeader(stream, bytes.length, /* flags */ 0);
    this.#out.bytes(bytes);
  }

  /** Writes a DATA frame's header, and charges its payload to both flow control windows. */
  #writeDataHeader(stream: Stream<Owner>, length: number, flags: number): void {
    this.#connectionWindow -= length;
    stream.sendWindow -= length;
    stream.sentBytes += length;
    this.#out.frame(length, FrameType.data, flags, stream.id);
  }

  /** Sends as much of a stream's queued data as possible. If none is left, sends its trailers or reports `drained`. */
  #flush(stream: Stream<Owner>): void {
    const { waiting = [] } = stream;
    while (stream.waitingBytes > 0) {
      const first = waiting[0]!;
      const length = Math.min(first.length, this.#connectionWindow, stream.sendWindow, this.#maxFrameBytes);
      if (length <= 0 || this.#allowedBytes <= 0) {
        this.#blockedStreams.delete(stream);
        // Moves this stream to the end, so that one large message does not delay the others.
        if (stream.sendWindow > 0) this.#blockedStreams.add(stream);
        return;
      }
      this.#writeDataFrame(stream, length === first.length ? first : first.subarray(0, length));
      stream.waitingBytes -= length;
      this.#waitingBytes -= length;
      if (length === first.length) waiting.shift();
      else waiting[0] = tailOf(first, length);
    }
    this.#blockedStreams.delete(stream);
    if (stream.trailers) this.trailers(stream, stream.trailers);
    else this.#events.drained(stream);
  }
}
