import { MessageReader } from '../message-reader.js';

/** Limits a buffer to this multiple of the bytes received so far, because the declared length is untrusted. */
const growthFactor = 16;
const minBytes = 65_536;

/** Reads response messages. Their buffers are never pooled or reused, because the application may retain them. */
export class ResponseReader extends MessageReader {
  /** Grows through fractions of the final size, so that the last resize copies only a sixteenth of the message. */
  protected ensureCapacity(length: number, needed: number): void {
    if (length <= this.buffer.length) return;
    let capacity = Number.isFinite(needed) ? needed : length;
    while (capacity > minBytes && capacity >= length * growthFactor) capacity = Math.ceil(capacity / growthFactor);
    const larger = Buffer.allocUnsafe(capacity);
    this.buffer.copy(larger, 0, 0, this.heldBytes);
    this.buffer = larger;
  }
}
