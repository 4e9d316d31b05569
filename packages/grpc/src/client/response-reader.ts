import { MessageReader } from '../message-reader.js';

/** A buffer is at most this many times as large as the received part of its message, because the stated length can be false. */
const growth = 16;
const minBytes = 65_536;

/** Reads the messages of a response. Their buffers are never lent or used again, because the application keeps them. */
export class ResponseReader extends MessageReader {
  /** Each size is a fraction of the whole, so the last step copies only a sixteenth of the message. */
  protected makeRoom(length: number, needed: number): void {
    if (length <= this.held.length) return;
    let capacity = Number.isFinite(needed) ? needed : length;
    while (capacity > minBytes && capacity >= length * growth) capacity = Math.ceil(capacity / growth);
    const larger = Buffer.allocUnsafe(capacity);
    this.held.copy(larger, 0, 0, this.heldBytes);
    this.held = larger;
  }
}
