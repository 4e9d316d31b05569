/**
 * A message from a request or response body, without its five-byte prefix (gRPC over HTTP/2,
 * "Length-Prefixed-Message").
 */
export interface Message {
  readonly bytes: Buffer;
  readonly isCompressed: boolean;
}

/** The size of a message's prefix: a compression flag, and the length as a big-endian 32-bit integer. */
export const prefixBytes = 5;

/** Stands for a message's size until its prefix has arrived. */
const unknownSize = Number.POSITIVE_INFINITY;

const emptyBuffer: Buffer = Buffer.alloc(0);

/** Why a body cannot be read. `no-room` means that the client stalled while other clients needed the memory. */
export type BodyFault = 'too-large' | 'no-room' | 'malformed';

/**
 * Divides a body into messages. A message that arrives in one piece is not copied. Otherwise its parts are collected in
 * a buffer that grows with them. A subclass provides this buffer.
 */
export abstract class MessageReader {
  /** Holds the part of the incomplete message that has arrived so far. */
  protected buffer: Buffer = emptyBuffer;
  readonly #maxBytes: number;
  #heldBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Makes `buffer` at least `length` bytes long. `messageBytes` is the message size, or Infinity if unknown. */
  protected abstract ensureCapacity(length: number, messageBytes: number): void;

  /** Whether a partial message has arrived. */
  get hasPartialMessage(): boolean {
    return this.#heldBytes > 0;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The size of the incomplete message with its prefix. Undefined if it is not known yet. */
  get neededBytes(): number | undefined {
    return this.#heldBytes < prefixBytes ? undefined : prefixBytes + this.buffer.readUInt32BE(1);
  }

  /** Returns the messages that these bytes complete, or an error. After an error, do not call it again. */
  read(bytes: Buffer): readonly Message[] | BodyFault {
    const messages: Message[] = [];
    let at = 0;
    while (at < bytes.length) {
      const messageBytes =
        this.#heldBytes === 0
          ? this.#messageSize(bytes, at, bytes.length)
          : this.#messageSize(this.buffer, 0, this.#heldBytes);
      if (typeof messageBytes === 'string') return messageBytes;
      const isWholeMessage = this.#heldBytes === 0 && messageBytes <= bytes.length - at;
      if (isWholeMessage) {
        messages.push(messageOf(bytes.subarray(at, at + messageBytes)));
        at += messageBytes;
        continue;
      }
      const targetBytes = messageBytes === unknownSize ? prefixBytes : messageBytes;
      const length = Math.min(targetBytes - this.#heldBytes, bytes.length - at);
      this.#appendToBuffer(bytes.subarray(at, at + length), messageBytes);
      at += length;
      // The prefix may be complete only now. Check its size before a caller reserves memory for it.
      const totalBytes = this.#messageSize(this.buffer, 0, this.#heldBytes);
      if (typeof totalBytes === 'string') return totalBytes;
      if (this.#heldBytes !== totalBytes) continue;
      messages.push(messageOf(this.buffer.subarray(0, this.#heldBytes)));
      this.release();
    }
    return messages;
  }

  /** Lets go of the buffer, and drops any incomplete message. Messages that were already returned stay valid. */
  release(): void {
    this.buffer = emptyBuffer;
    this.#heldBytes = 0;
  }

  /** Copies the bytes, because a few of them would keep the whole socket buffer in memory. */
  #appendToBuffer(part: Buffer, messageBytes: number): void {
    const length = this.#heldBytes + part.length;
    this.ensureCapacity(length, messageBytes);
    part.copy(this.buffer, this.#heldBytes);
    this.#heldBytes = length;
  }

  /** The size of the message that starts here, with its prefix. `unknownSize` if the prefix is incomplete. */
  #messageSize(bytes: Buffer, start: number, end: number): number | BodyFault {
    // The compression flag must be 0 or 1.
    if (bytes[start]! > 1) return 'malformed';
    if (end - start < prefixBytes) return unknownSize;
    const length = bytes.readUInt32BE(start + 1);
    return length > this.#maxBytes ? 'too-large' : prefixBytes + length;
  }
}

function messageOf(bytes: Buffer): Message {
  return { bytes: bytes.subarray(prefixBytes), isCompressed: bytes[0] === 1 };
}
