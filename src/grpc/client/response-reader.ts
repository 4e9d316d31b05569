import { MessageReader } from '../message-reader.ts';

/** Limits a buffer to this multiple of the bytes received so far, because the declared length is untrusted. */
const growthFactor = 16;
const minBytes = 65_536;

/** Reads response messages. Their buffers are never pooled or reused, because the application may retain them. */
export class ResponseReader extends MessageReader {
  /** Grows through fractions of the final size, so that the last resize copies only a sixteenth of the message. */
  protected ensureCapacity(length: number, messageBytes: number): void {
    if (length <= this.buffer.length) return;
    let capacity = Number.isFinite(messageBytes) ? messageBytes : length;
    while (capacity > minBytes && capacity >= length * growthFactor) capacity = Math.ceil(capacity / growthFactor);
    const newBuffer = Buffer.allocUnsafe(capacity);
    this.buffer.copy(newBuffer, 0, 0, this.heldBytes);
    this.buffer = newBuffer;
  }
}
