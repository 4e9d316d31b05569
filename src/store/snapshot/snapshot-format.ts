import { crc32 } from 'node:zlib';
import { ByteReader, BytesError, unfilledBytes } from '#base';
import { StoreError } from '../errors.ts';
import type { EvictionPolicy } from '../options.ts';

/**
 * A snapshot is a sequence of frames. It can be divided into chunks at any position.
 *
 * ```
 * u32    length of the payload, at most MAX_PAYLOAD_BYTES
 * u8     kind
 * bytes  payload
 * u32    CRC-32 of kind and payload
 * ```
 *
 * The order is: one `header`, the entries in the order of their queues (small before main, oldest first), the ghosts
 * (oldest first), and `end` with the state hash, which verifies the restored state. Ghosts are the fingerprints of
 * recently evicted keys.
 *
 * ```
 * header     u32 'dcst', u8 version, u8 policy, varint maxBytes, maxKeyBytes, maxValueBytes, nowMs,
 *            varint entries, varint position of the oldest ghost
 * entry      u8 EntryBit, varint revision, [varint expiry], [varint flags], varint-length key,
 *            varint value length, and the value unless it comes in parts
 * part       the next bytes of the previous entry's value, or of a large item
 * items      the next items of the previous entry, whose value only describes them. Each part of a
 *            collection (see `entry-parts.ts`) begins a new frame.
 * largeItem  varint length of an item that follows in parts
 * ghost      u32, u32
 * end        text: the state hash
 * ```
 *
 * Append only: these numbers define the format. A new layout needs a new version. A snapshot without collections has
 * version 1, so that earlier versions of the program can read it.
 */
export const MAGIC = 0x64637374;
export const VERSION = 1;
/** The format version of a snapshot that contains collections. */
export const COLLECTIONS_VERSION = 2;
/** The format version of a snapshot that contains expiring hash fields. */
export const FIELDS_VERSION = 3;
export const FrameKind = { header: 1, entries: 2, part: 3, ghosts: 4, end: 5, items: 6, largeItem: 7 } as const;
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];
/**
 * The bits of an entry's first byte: its eviction state (access count, small queue, SIEVE's hand), whether an expiry
 * time and flags follow, and whether its value follows in `part` frames.
 */
export const EntryBit = {
  touches: 0x03,
  small: 0x04,
  hand: 0x08,
  expires: 0x10,
  flags: 0x20,
  parts: 0x40,
  /** Must be 0. */
  unknown: 0x80,
} as const;
/** The index of a policy is its number in the snapshot. */
export const POLICIES: readonly EvictionPolicy[] = ['none', 'fifo', 'sieve', 's3fifo', 'volatile'];

/**
 * Maximum size of a payload, in bytes. Payloads are normally far smaller. The limit leaves room for a key that exceeds
 * the key size limit, which snapshots of earlier versions can contain.
 */
const MAX_PAYLOAD_BYTES = 65 << 20;
/** Values up to this size are in the payload of their entry. Larger ones follow in parts. */
export const MAX_WHOLE_VALUE_BYTES: number = 64 * 1024;
/**
 * Approximate size of a chunk, in bytes. A chunk is written and read without interruption, so a larger one with
 * thousands of small entries would block the event loop for milliseconds.
 */
export const CHUNK_BYTES: number = 16 * 1024;
const KIND_OFFSET = 4;
/** The length and kind before a payload. */
const HEAD_BYTES = 5;
/** The checksum after a payload. */
const TAIL_BYTES = 4;
const MAX_FRAME_BYTES = HEAD_BYTES + MAX_PAYLOAD_BYTES + TAIL_BYTES;

/** Creates a frame with a payload. */
export function encodeFrame(kind: FrameKind, payload: Uint8Array): Uint8Array {
  const frame = unfilledBytes(HEAD_BYTES + payload.length + TAIL_BYTES);
  const view = new DataView(frame.buffer);
  view.setUint32(0, payload.length);
  frame[KIND_OFFSET] = kind;
  frame.set(payload, HEAD_BYTES);
  view.setUint32(HEAD_BYTES + payload.length, crc32(frame.subarray(KIND_OFFSET, HEAD_BYTES + payload.length)));
  return frame;
}

/** Reads frames from chunks of any size. Buffers at most one frame. */
export class SnapshotFrameReader {
  #buffer: Uint8Array = new Uint8Array(HEAD_BYTES + TAIL_BYTES);
  #bufferedBytes = 0;
  #streamOffset = 0;

  /** Whether the last frame is incomplete. */
  get hasPartialFrame(): boolean {
    return this.#bufferedBytes > 0;
  }

  /** Adds input and calls `onFrame` for each completed frame. The payload is valid only during the call. */
  write(bytes: Uint8Array, onFrame: (kind: number, payload: Uint8Array) => void): void {
    for (let from = 0; from < bytes.length;) {
      // A frame that is complete within the input needs no copy.
      const frameBytes = this.#bufferedBytes === 0 && from + HEAD_BYTES <= bytes.length ? frameBytesAt(bytes, from) : 0;
      if (frameBytes > 0 && frameBytes <= Math.min(bytes.length - from, MAX_FRAME_BYTES)) {
        this.#streamOffset += frameBytes;
        this.#deliver(bytes.subarray(from, from + frameBytes), onFrame);
        from += frameBytes;
        continue;
      }
      const needed = this.#bufferedBytes < HEAD_BYTES ? HEAD_BYTES : frameBytesAt(this.#buffer, 0);
      const part = bytes.subarray(from, from + needed - this.#bufferedBytes);
      this.#buffer.set(part, this.#bufferedBytes);
      this.#bufferedBytes += part.length;
      from += part.length;
      this.#streamOffset += part.length;
      if (this.#bufferedBytes === HEAD_BYTES) this.#reserve();
      else if (this.#bufferedBytes > HEAD_BYTES && this.#bufferedBytes === needed) {
        this.#bufferedBytes = 0;
        this.#deliver(this.#buffer.subarray(0, needed), onFrame);
      }
    }
  }

  /** Validates the length in the buffered frame header, and grows the buffer to hold the whole frame. */
  #reserve(): void {
    const bytes = frameBytesAt(this.#buffer, 0);
    if (bytes > MAX_FRAME_BYTES)
      throw corruptSnapshotError(
        `a frame before byte ${this.#streamOffset} claims ${bytes} bytes; the limit is 65 MiB`,
      );
    if (bytes <= this.#buffer.length) return;
    const grown = new Uint8Array(Math.min(MAX_FRAME_BYTES, bytes * 2));
    grown.set(this.#buffer.subarray(0, HEAD_BYTES));
    this.#buffer = grown;
  }

  /** Verifies the checksum of a complete frame, and passes the frame on. */
  #deliver(frame: Uint8Array, onFrame: (kind: number, payload: Uint8Array) => void): void {
    const end = frame.length - TAIL_BYTES;
    if (u32At(frame, end) !== crc32(frame.subarray(KIND_OFFSET, end)))
      throw corruptSnapshotError(`checksum mismatch in the frame that ends at byte ${this.#streamOffset}`);
    // The input may be a `Buffer`, whose `slice` would not copy.
    onFrame(frame[KIND_OFFSET]!, new Uint8Array(frame.buffer, frame.byteOffset + HEAD_BYTES, end - HEAD_BYTES));
  }
}

/** The total size of the frame that starts at `at`. */
function frameBytesAt(bytes: Uint8Array, at: number): number {
  return HEAD_BYTES + u32At(bytes, at) + TAIL_BYTES;
}

function u32At(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

/** Runs `read` on a payload once, or repeatedly until the end. It must read the whole payload. */
export function readPayload(payload: Uint8Array, mode: 'once' | 'repeated', read: (reader: ByteReader) => void): void {
  const reader = new ByteReader(payload);
  try {
    if (mode === 'once') read(reader);
    else while (reader.remaining > 0) read(reader);
    reader.end();
  } catch (cause) {
    if (!(cause instanceof BytesError)) throw cause;
    throw corruptSnapshotError(`the content of a frame does not match its kind: ${cause.message}`, cause);
  }
}

export function corruptSnapshotError(message: string, cause?: unknown): StoreError {
  return new StoreError('corrupt-snapshot', `the snapshot is damaged: ${message}`, { cause });
}
