import type { Frame, Part } from './redis-frame.js';

const maxPartBytes = 256 * 1024;
/** The approximate size of the headers that the bus and Redis add to a message. */
export const envelopeBytes = 96;
/** Approximate memory overhead per queued message. */
const overheadBytes = 256;
/**
 * Number of large messages that are exempt from the queue limit. A state transfer sends eight chunks ahead, each with
 * at least one value, and starts over if one is lost.
 */
const exemptMessages = 8;

/**
 * The send queue for one peer. Pub/sub has no flow control, so the lane splits messages into parts, and pauses until the
 * receiver has acknowledged the earlier parts.
 */
export class Lane {
  readonly #maxBytes: number;
  readonly #windowBytes: () => number;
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

  /** `maxBytes` limits the queue. `windowBytes` returns the current limit of unacknowledged data. */
  constructor(maxBytes: number, windowBytes: () => number, publish: (frame: Frame) => void) {
    this.#maxBytes = maxBytes;
    this.#windowBytes = windowBytes;
    this.#publish = publish;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  get unacknowledgedBytes(): number {
    return this.#sentPosition - this.#acknowledgedPosition;
  }

  /** Queues a message. Returns false if the queue is full. Only a message for this peer alone can be exempt. */
  send(bytes: Uint8Array, isBroadcast = false): boolean {
    const isExempt = !isBroadcast && bytes.length > maxPartBytes && this.#exemptCount < exemptMessages;
    if (isExempt) this.#exemptCount++;
    else if (this.#nonExemptBytes > this.#maxBytes) return false;
    else this.#nonExemptBytes += bytes.length + overheadBytes;
    this.#queue.push({ bytes, isExempt });
    if (this.#queue.length === 1) this.#drain();
    return true;
  }

  acknowledge(position: number): void {
    if (position <= this.#sentPosition) this.#acknowledgedPosition = Math.max(this.#acknowledgedPosition, position);
    this.#drain();
  }

  /**
   * Probes the receiver if messages are waiting, or if more than `idleBytes` are unacknowledged. Call it periodically,
   * because a probe or its acknowledgment can be lost.
   */
  tick(idleBytes: number): void {
    if (!this.isEmpty || this.unacknowledgedBytes > idleBytes) this.#probe();
  }

  /** Asks the receiver to acknowledge everything sent so far. */
  #probe(): void {
    this.#probedPosition = this.#sentPosition;
    this.#publish({ kind: 'probe', position: this.#sentPosition });
  }

  /** Publishes queued parts until the window is full. All parts of a message carry the position at which it starts. */
  #drain(): void {
    const windowBytes = this.#windowBytes();
    const partBytes = Math.min(maxPartBytes, Math.ceil(windowBytes / 2));
    let completedCount = 0;
    while (completedCount < this.#queue.length) {
      const { bytes: message, isExempt } = this.#queue[completedCount]!;
      const offset = this.#offset;
      const bytes = message.subarray(offset, offset + partBytes);
      if (this.unacknowledgedBytes + bytes.length > windowBytes) {
        if (this.#probedPosition < this.#sentPosition) this.#probe();
        break;
      }
      this.#publish({ kind: 'direct', position: this.#sentPosition - offset, size: message.length, offset, bytes });
      this.#sentPosition += bytes.length;
      this.#offset += bytes.length;
      if (this.#offset === message.length) {
        completedCount++;
        this.#offset = 0;
        // Count the headers too, so that the window also limits the number of small messages.
        this.#sentPosition += envelopeBytes;
        if (isExempt) this.#exemptCount--;
        else this.#nonExemptBytes -= message.length + overheadBytes;
      }
      // Ask twice per window, so that the lane rarely has to pause.
      if (this.#sentPosition - this.#probedPosition >= windowBytes / 2) this.#probe();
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
