import { clientPreface, defaultFrameBytes, frameHeaderBytes } from './frame.js';
import { ErrorCode, Http2Error, protocolError } from './http2-error.js';

/**
 * Called with a complete frame. Its nine-byte header starts at `at`, and its payload runs from `start` to `end`. Return
 * false to stop reading. Copy any bytes that you keep, because they may belong to the chunk passed to `read`, which a
 * client reuses for its next read.
 */
export type OnFrame = (bytes: Uint8Array, at: number, start: number, end: number) => boolean;

/**
 * Splits received data into frames, after the client preface (RFC 9113 §3.4, §4.1). A frame that is complete in one
 * chunk is not copied. Otherwise its parts are collected in a buffer of its size.
 */
export class Http2FrameReader {
  readonly #onFrame: OnFrame;
  #prefaceBytes: number;
  /** An incomplete frame, or an incomplete frame header. */
  #partial: { bytes: Uint8Array; length: number } | undefined;

  /** Only a server expects the preface. */
  constructor(expectsPreface: boolean, onFrame: OnFrame) {
    this.#prefaceBytes = expectsPreface ? 0 : clientPreface.length;
    this.#onFrame = onFrame;
  }

  /** Passes each complete frame to the callback. Throws an `Http2Error` for a wrong preface or an oversized frame. */
  read(bytes: Uint8Array): void {
    let at = 0;
    for (; at < bytes.length && this.#prefaceBytes < clientPreface.length; at++, this.#prefaceBytes++)
      if (bytes[at] !== clientPreface[this.#prefaceBytes])
        throw protocolError('the connection does not start with the HTTP/2 preface');
    while (at < bytes.length) {
      if (this.#partial) {
        const bytesConsumed = this.#gather(this.#partial, bytes, at);
        if (bytesConsumed === undefined) return;
        at += bytesConsumed;
        continue;
      }
      const start = at + frameHeaderBytes;
      const length = start <= bytes.length ? frameLength(bytes, at) : 0;
      if (start + length > bytes.length)
        this.#partial = { bytes: new Uint8Array(frameHeaderBytes + length), length: 0 };
      else if (!this.#onFrame(bytes, at, start, start + length)) return;
      else at = start + length;
    }
  }

  /**
   * Adds bytes to the incomplete frame, and delivers it once it is complete. Returns the number of bytes consumed, or
   * undefined if the callback asked to stop.
   */
  #gather(part: { bytes: Uint8Array; length: number }, bytes: Uint8Array, from: number): number | undefined {
    const length = Math.min(part.bytes.length - part.length, bytes.length - from);
    part.bytes.set(bytes.subarray(from, from + length), part.length);
    part.length += length;
    if (part.length < part.bytes.length) return length;
    const frameBytes = frameHeaderBytes + frameLength(part.bytes, 0);
    if (part.length < frameBytes) {
      const frameBuffer = new Uint8Array(frameBytes);
      frameBuffer.set(part.bytes);
      part.bytes = frameBuffer;
      return length;
    }
    this.#partial = undefined;
    return this.#onFrame(part.bytes, 0, frameHeaderBytes, frameBytes) ? length : undefined;
  }
}

/** The length of a frame. A length above our limit closes the connection (RFC 9113 §4.2). */
function frameLength(bytes: Uint8Array, at: number): number {
  const length = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!;
  if (length > defaultFrameBytes)
    throw new Http2Error(ErrorCode.frameSizeError, `frame is ${length} bytes; the limit is ${defaultFrameBytes}`);
  return length;
}
