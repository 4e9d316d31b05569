import type { Frame, Part } from './redis-frame.ts';

/** A message for one peer counts as large above this size. */
const largeBytes = 256 * 1024;
/** The approximate size of the headers that the bus and Redis add to a message. */
export const envelopeBytes = 96;
/** Approximate memory overhead per queued message. */
export const overheadBytes = 256;
/**
 * Number of large messages that are exempt from the queue limit. A state transfer sends eight chunks ahead, each with
 * at least one value, and starts over if one is lost.
 */
const exemptMessages = 8;

/** How a lane may send at the moment. */
export interface Pace {
  /** The limit of unacknowledged data. */
  readonly windowBytes: number;
  readonly partBytes: number;
  /** The lane asks for an acknowledgment each time it has sent this much. */
  readonly probeBytes: number;
}

/** Each kind has its own limit, so that a burst of broadcasts cannot displace the messages that repair its losses. */
type QueueKind = 'broadcast' | 'direct' | 'exempt';

/** A message that counts against the limits of a lane. */
export interface Reserved {
  readonly bytes: Uint8Array;
  readonly kind: QueueKind;
  readonly cost: number;
}

/**
 * The send queue for one peer. Pub/sub has no flow control, so the lane splits messages into parts, and pauses until the
 * receiver has acknowledged the earlier parts.
 */
export class Lane {
  readonly #limits: Readonly<Record<QueueKind, number>>;
  readonly #publish: (frame: Frame) => void;
  readonly #queue: Reserved[] = [];
  /** How many messages at the front of the queue an urgent message must not overtake, because they are urgent too. */
  #urgentCount = 0;
  /** The queued bytes of each kind, or the number of messages for `exempt`. */
  readonly #used: Record<QueueKind, number> = { broadcast: 0, direct: 0, exempt: 0 };
  /** How many bytes of the first queued message have been sent. */
  #offset = 0;
  /** Byte positions in the lane's output: how far it has sent, asked for an acknowledgment, and received one. */
  #sentPosition = 0;
  #probedPosition = 0;
  #acknowledgedPosition = 0;
  /** The ticks since the last acknowledgment at which a probe was unanswered. */
  #unansweredTicks = 0;

  constructor(maxBytes: number, publish: (frame: Frame) => void) {
    this.#limits = { broadcast: maxBytes, direct: maxBytes, exempt: exemptMessages - 1 };
    this.#publish = publish;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  get hasBroadcasts(): boolean {
    return this.#used.broadcast > 0;
  }

  get unacknowledgedBytes(): number {
    return this.#sentPosition - this.#acknowledgedPosition;
  }

  /** Whether the receiver has acknowledged nothing for a whole tick. */
  get isStalled(): boolean {
    return this.#unansweredTicks > 1;
  }

  /** Makes room for a message, which the caller must then add. Returns undefined if the queue is full. */
  reserve(bytes: Uint8Array, audience: 'broadcast' | 'direct'): Reserved | undefined {
    const hasRoom = (kind: QueueKind): boolean => this.#used[kind] <= this.#limits[kind];
    const kind = audience === 'direct' && bytes.length > largeBytes && hasRoom('exempt') ? 'exempt' : audience;
    if (!hasRoom(kind)) return undefined;
    const cost = kind === 'exempt' ? 1 : bytes.length + overheadBytes;
    this.#used[kind] += cost;
    return { bytes, kind, cost };
  }

  /** Queues a message for `drain`. */
  add(message: Reserved): void {
    this.#queue.push(message);
  }

  /** Queues a message ahead of those that are neither urgent nor partly sent. */
  addUrgent(message: Reserved): void {
    const index = Math.max(this.#urgentCount, this.#offset > 0 ? 1 : 0);
    this.#queue.splice(index, 0, message);
    this.#urgentCount = index + 1;
  }

  acknowledge(position: number): void {
    if (position > this.#sentPosition) return;
    this.#acknowledgedPosition = Math.max(this.#acknowledgedPosition, position);
    this.#unansweredTicks = 0;
  }

  /** Repeats an unanswered probe. Call it periodically, because a probe or its acknowledgment can be lost. */
  tick(): void {
    if (this.#acknowledgedPosition >= this.#probedPosition) return;
    this.#unansweredTicks++;
    this.#probe();
  }

  /** Publishes queued parts until the window is full. All parts of a message carry the position at which it starts. */
  drain({ windowBytes, partBytes, probeBytes }: Pace): void {
    // The interval shrinks when members join. Without a probe, an idle lane would keep more than its share for good.
    if (this.#sentPosition - this.#probedPosition >= probeBytes) this.#probe();
    let completedCount = 0;
    while (completedCount < this.#queue.length) {
      const { bytes: message, kind, cost } = this.#queue[completedCount]!;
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
        this.#used[kind] -= cost;
      }
      if (this.#sentPosition - this.#probedPosition >= probeBytes) this.#probe();
    }
    if (completedCount > 0) this.#queue.splice(0, completedCount);
    this.#urgentCount = Math.max(0, this.#urgentCount - completedCount);
  }

  /** Asks the receiver to acknowledge everything sent so far. */
  #probe(): void {
    this.#probedPosition = this.#sentPosition;
    this.#publish({ kind: 'probe', position: this.#sentPosition });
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
