import { FrameReader, lendBuffer, maxEagerBytes } from '#base';
import { RaftError } from '../errors.ts';

/**
 * The frames in the byte stream between peers:
 *
 * ```text
 *  0        4      5
 *  +--------+------+-----------------+
 *  | length | kind | payload         |
 *  | u32 be | u8   | length - 1 bytes|
 *  +--------+------+-----------------+
 * ```
 *
 * `length` includes the kind and the payload. A frame above the reader's limit closes the connection. The reader never
 * allocates memory for a claimed length, only for received bytes.
 */

// These numbers are part of the protocol. Never renumber them.
export const FrameKind = {
  /** A batch of Raft messages. See `codec.ts`. */
  raft: 1,
  /** A piece of a snapshot. See `wire/snapshot-frame.ts`. */
  snapshot: 2,
  /** The progress of a snapshot. See `wire/snapshot-frame.ts`. */
  snapshotAck: 3,
  /** Requests a pong, to detect half-open connections. */
  ping: 4,
  pong: 5,
  /** Kinds 64 to 255 belong to the application. */
  application: 64,
} as const;

/** Size of the header: length and kind. */
export const frameHeaderBytes = 5;

/** Encodes a frame. Large frames use a pooled buffer from `lendBuffer`. */
export function encodeFrame(kind: number, payload: Uint8Array): Uint8Array {
  const length = frameHeaderBytes + payload.length;
  const frame = length > maxEagerBytes ? lendBuffer(length) : new Uint8Array(length);
  writeFrameHeader(frame, kind, payload.length);
  frame.set(payload, frameHeaderBytes);
  return frame;
}

/** Writes the header into the first five bytes of `frame`. */
export function writeFrameHeader(frame: Uint8Array, kind: number, payloadBytes: number): void {
  const length = payloadBytes + 1;
  frame[0] = length >>> 24;
  frame[1] = length >>> 16;
  frame[2] = length >>> 8;
  frame[3] = length;
  frame[4] = kind;
}

/**
 * Creates a frame reader. See `FrameReader` for the lifetime of a payload. If the stream is invalid, `push` throws a
 * `corrupt` or `too-large` error, and the caller must close the connection.
 */
export function createFrameReader(maxBytes: number, onFrame: (kind: number, payload: Uint8Array) => void): FrameReader {
  return new FrameReader(
    maxBytes,
    (bytes, start, end) => {
      if (start === end) throw new RaftError('corrupt', 'invalid frame of length 0: the kind byte is missing');
      onFrame(bytes[start]!, bytes.subarray(start + 1, end));
    },
    (message) => new RaftError('too-large', message),
  );
}
