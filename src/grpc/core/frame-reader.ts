import { clientPreface, defaultFrameBytes, frameHeaderBytes } from './frame.ts';
import { ErrorCode, Http2Error, protocolError } from './http2-error.ts';

/**
 * Called with a complete frame. Its nine-byte header starts at `at`, and its payload runs from `start` to `end`. Return
 * false to stop reading. Copy any bytes that you keep, because they may belong to the chunk passed to `read`, which a
 * client reuses for its next read.
 */
export type OnFrame = (bytes: Uint8Array, at: number, start: number, end: number) => boolean;

interface PartialFrame {
  /** Has room for only the header until the payload's length is known, and then for the whole frame. */
  bytes: Uint8Array;
  filledBytes: number;
}

/**
 * Splits received data into frames, after the client preface (RFC 9113 §3.4, §4.1). A frame that is complete in one
 * chunk is not copied. Otherwise its parts are collected in a buffer of its size.
 */
export class Http2FrameReader {
  readonly #onFrame: OnFrame;
  #matchedPrefaceBytes: number;
  /** An incomplete frame, or an incomplete frame header. */
  #partial: PartialFrame | undefined;

  /** Only a server expects the preface. */
  constructor(expectsPreface: boolean, onFrame: OnFrame) {
    this.#matchedPrefaceBytes = expectsPreface ? 0 : clientPreface.length;
    this.#onFrame = onFrame;
  }

  /** Passes each complete frame to the callback. Throws an `Http2Error` for a wrong preface or an oversized frame. */
  read(bytes: Uint8Array): void {
    let at = 0;
    for (; at < bytes.length && this.#matchedPrefaceBytes < clientPreface.length; at++, this.#matchedPrefaceBytes++)
      if (bytes[at] !== clientPreface[this.#matchedPrefaceBytes])
        throw protocolError('the connection does not start with the HTTP/2 preface');
    while (at < bytes.length) {
      if (this.#partial) {
        const bytesConsumed = this.#gather(this.#partial, bytes, at);
        if (bytesConsumed === undefined) return;
        at += bytesConsumed;
        continue;
      }
      const start = at + frameHeaderBytes;
      // The length is unknown if the header itself is incomplete.
      const length = start <= bytes.length ? checkedPayloadLength(bytes, at) : 0;
      if (start + length > bytes.length)
        this.#partial = { bytes: new Uint8Array(frameHeaderBytes + length), filledBytes: 0 };
      else if (!this.#onFrame(bytes, at, start, start + length)) return;
      else at = start + length;
    }
  }

  /**
   * Adds bytes to the incomplete frame, and delivers it once it is complete. Returns the number of bytes consumed, or
   * undefined if the callback asked to stop.
   */
  #gather(partial: PartialFrame, chunk: Uint8Array, from: number): number | undefined {
    const consumedBytes = Math.min(partial.bytes.length - partial.filledBytes, chunk.length - from);
    partial.bytes.set(chunk.subarray(from, from + consumedBytes), partial.filledBytes);
    partial.filledBytes += consumedBytes;
    if (partial.filledBytes < partial.bytes.length) return consumedBytes;
    const frameBytes = frameHeaderBytes + checkedPayloadLength(partial.bytes, 0);
    if (partial.filledBytes < frameBytes) {
      // Only the header is complete. Make room for the payload.
      const frameBuffer = new Uint8Array(frameBytes);
      frameBuffer.set(partial.bytes);
      partial.bytes = frameBuffer;
      return consumedBytes;
    }
    this.#partial = undefined;
    const shouldContinue = this.#onFrame(partial.bytes, 0, frameHeaderBytes, frameBytes);
    return shouldContinue ? consumedBytes : undefined;
  }
}

/** Reads the payload length from a frame header. Throws if it exceeds our limit (RFC 9113 §4.2). */
function checkedPayloadLength(bytes: Uint8Array, at: number): number {
  const length = (bytes[at]! << 16) | (bytes[at + 1]! << 8) | bytes[at + 2]!;
  if (length > defaultFrameBytes)
    throw new Http2Error(ErrorCode.frameSizeError, `frame is ${length} bytes; the limit is ${defaultFrameBytes}`);
  return length;
}
