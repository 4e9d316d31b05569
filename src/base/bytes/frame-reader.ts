import { returnBuffer } from './buffer-pool.ts';

const lengthPrefixBytes = 4;
/** The buffered parts of an incomplete frame are merged once there are this many. */
const maxParts = 1024;

/**
 * Splits a stream into frames. Each has a four-byte big-endian length, followed by that many bytes. Buffers only the
 * received part of one frame, so a false length cannot cause a large allocation.
 */
export class FrameReader {
  /** Maximum length of a frame, without its four length bytes. Can change between frames. */
  maxBytes: number;
  readonly #onFrame: (bytes: Uint8Array, start: number, end: number) => void;
  readonly #createTooLongError: (message: string) => Error;
  /** The received parts of an incomplete frame. */
  #parts: Uint8Array[] = [];
  #heldBytes = 0;
  /** Length of the incomplete frame, including its length bytes. 0 if it is not known yet. */
  #frameBytes = 0;

  /**
   * `onFrame` gets the position of each frame, either in the received chunk or in a new array. Copy the data to keep
   * it, because a small frame keeps the whole chunk in memory. `createTooLongError` creates the error that `push`
   * throws for a frame above `maxBytes`.
   */
  constructor(
    maxBytes: number,
    onFrame: (bytes: Uint8Array, start: number, end: number) => void,
    createTooLongError: (message: string) => Error,
  ) {
    this.maxBytes = maxBytes;
    this.#onFrame = onFrame;
    this.#createTooLongError = createTooLongError;
  }

  /** Size of the received part of an incomplete frame. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Processes the next chunk, and may release it to the buffer pool if it is borrowed. Must not be called after it has
   * thrown.
   */
  push(chunk: Uint8Array): void {
    if (this.#heldBytes > 0) {
      const rest = this.#continueFrame(chunk);
      if (rest === undefined) return;
      chunk = rest;
    }
    let at = 0;
    while (chunk.length - at >= lengthPrefixBytes) {
      const end = at + lengthPrefixBytes + this.#readLength(chunk, at);
      if (chunk.length < end) {
        this.#frameBytes = end - at;
        break;
      }
      this.#onFrame(chunk, at + lengthPrefixBytes, end);
      at = end;
    }
    if (at < chunk.length) {
      this.#parts = [chunk.subarray(at)];
      this.#heldBytes = chunk.length - at;
    }
  }

  /**
   * Adds the chunk to the incomplete frame. Returns the bytes that remain to be parsed, or undefined if it needs more.
   */
  #continueFrame(chunk: Uint8Array): Uint8Array | undefined {
    if (this.#frameBytes === 0) {
      // The length itself is incomplete. At most three bytes are buffered, so a copy costs little.
      const joined = Buffer.concat([...this.#parts, chunk]);
      this.#parts = [];
      this.#heldBytes = 0;
      return joined;
    }
    const missingBytes = this.#frameBytes - this.#heldBytes;
    if (chunk.length < missingBytes) {
      this.#parts.push(chunk);
      this.#heldBytes += chunk.length;
      // Merge the parts, because the overhead of many small buffers would exceed the size of their contents.
      if (this.#parts.length >= maxParts) this.#parts = [Buffer.concat(this.#parts)];
      return undefined;
    }
    this.#parts.push(chunk.subarray(0, missingBytes));
    const frame = Buffer.concat(this.#parts, this.#frameBytes);
    for (const part of this.#parts) returnBuffer(part);
    this.#parts = [];
    this.#heldBytes = 0;
    this.#frameBytes = 0;
    this.#onFrame(frame, lengthPrefixBytes, frame.length);
    return chunk.subarray(missingBytes);
  }

  #readLength(chunk: Uint8Array, at: number): number {
    const length = ((chunk[at]! << 24) | (chunk[at + 1]! << 16) | (chunk[at + 2]! << 8) | chunk[at + 3]!) >>> 0;
    if (length > this.maxBytes)
      throw this.#createTooLongError(`frame is ${length} bytes; the limit is ${this.maxBytes}`);
    return length;
  }
}
