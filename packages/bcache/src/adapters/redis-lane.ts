import type { Frame, Part } from './redis-frame.js';

const partBytes = 256 * 1024;
/**
 * The maximum amount of unacknowledged data. By default, Redis disconnects a subscriber that is 32 MB behind, or 8 MB
 * for a minute.
 */
const windowBytes = 2 * 1024 * 1024;
/** The lane asks for an acknowledgment several times per window, so that it rarely has to pause. */
const probeIntervalBytes = windowBytes / 4;
/** Approximate memory overhead per queued message. */
const overheadBytes = 256;
/**
 * Number of large messages that are exempt from the queue limit. A state transfer sends eight chunks ahead, each with
 * at least one value, and starts over if one is lost.
 */
const exemptMessages = 8;

/**
 * The send queue for one channel. Pub/sub has no flow control, so the lane splits messages into parts, and pauses until
 * the receiver has acknowledged the earlier parts.
 */
export class Lane {
  readonly #kind: Part['kind'];
  readonly #maxBytes: number;
  readonly #publish: (frame: Frame) => void;
  readonly #queue: { readonly bytes: Uint8Array; readonly isExempt: boolean }[] = [];
  #nonExemptBytes = 0;
  #exemptCount = 0;
  /** How many bytes of the first queued message have been sent. */
  #offset = 0;
  /** Byte positions in the lane's output: how far it has sent, asked for an acknowledgment, and received one. */
  #sentPosition = 0;
  #probedPosition = 0;
  #acknowledgedPosition = 0;

  constructor(kind: Part['kind'], maxBytes: number, publish: (frame: Frame) => void) {
    this.#kind = kind;
    this.#maxBytes = maxBytes;
    this.#publish = publish;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** Queues a message. Returns false if the queue is full. */
  send(bytes: Uint8Array): boolean {
    const isExempt = this.#kind === 'direct' && bytes.length > partBytes && this.#exemptCount < exemptMessages;
    if (isExempt) this.#exemptCount++;
    else if (this.#nonExemptBytes > this.#maxBytes) return false;
    else this.#nonExemptBytes += bytes.length + overheadBytes;
    this.#queue.push({ bytes, isExempt });
    this.#drain();
    return true;
  }

  acknowledge(position: number): void {
    if (position <= this.#sentPosition) this.#acknowledgedPosition = Math.max(this.#acknowledgedPosition, position);
    this.#drain();
  }

  /**
   * Probes the receiver again if messages are waiting. Call it periodically, because a probe or its acknowledgment can
   * be lost.
   */
  tick(): void {
    if (!this.isEmpty) this.#probe();
  }

  /** Asks the receiver to acknowledge everything sent so far. */
  #probe(): void {
    this.#probedPosition = this.#sentPosition;
    this.#publish({ kind: 'probe', position: this.#sentPosition });
  }

  /** Publishes queued parts until the window is full. All parts of a message carry the position at which it starts. */
  #drain(): void {
    let completedCount = 0;
    while (completedCount < this.#queue.length && this.#sentPosition - this.#acknowledgedPosition < windowBytes) {
      const { bytes: message, isExempt } = this.#queue[completedCount]!;
      const offset = this.#offset;
      const bytes = message.subarray(offset, offset + partBytes);
      this.#publish({ kind: this.#kind, position: this.#sentPosition - offset, size: message.length, offset, bytes });
      this.#sentPosition += bytes.length;
      this.#offset += bytes.length;
      if (this.#offset === message.length) {
        completedCount++;
        this.#offset = 0;
        // Count the overhead too, so that the window also limits the number of small messages.
        this.#sentPosition += overheadBytes;
        if (isExempt) this.#exemptCount--;
        else this.#nonExemptBytes -= message.length + overheadBytes;
      }
      if (this.#sentPosition - this.#probedPosition >= probeIntervalBytes) this.#probe();
    }
    if (completedCount > 0) this.#queue.splice(0, completedCount);
  }
}

/** Limit for all incomplete messages together. */
const maxPendingBytes = 256 * 1024 * 1024;

/** Reassembles the messages of all senders. A message with a missing part is dropped. */
export class Assembler {
  readonly #partialMessages = new Map<
    string,
    { readonly position: number; readonly buffer: Uint8Array; filled: number }
  >();
  #pendingBytes = 0;

  /** Adds a part. Once the message is complete, returns it in a newly allocated buffer. */
  add(instance: string, { kind, position, size, offset, bytes }: Part): Uint8Array | undefined {
    if (bytes.length === size) return new Uint8Array(bytes);
    const laneKey = instance + kind;
    if (offset === 0) {
      this.#drop(laneKey);
      if (this.#pendingBytes + size > maxPendingBytes) return undefined;
      this.#pendingBytes += size;
      this.#partialMessages.set(laneKey, { position, buffer: new Uint8Array(size), filled: 0 });
    }
    const message = this.#partialMessages.get(laneKey);
    const isNext = message?.position === position && message.filled === offset && message.buffer.length === size;
    if (isNext) {
      message.buffer.set(bytes, offset);
      message.filled += bytes.length;
      if (message.filled < size) return undefined;
    }
    this.#drop(laneKey);
    return isNext ? message.buffer : undefined;
  }

  /** Drops the incomplete messages of a sender that has left. */
  forget(instance: string): void {
    for (const kind of ['direct', 'shared']) this.#drop(instance + kind);
  }

  #drop(laneKey: string): void {
    this.#pendingBytes -= this.#partialMessages.get(laneKey)?.buffer.length ?? 0;
    this.#partialMessages.delete(laneKey);
  }
}
