// Limits what a node has published but its peers have not yet read. Redis buffers those bytes once for each subscriber,
// and they count against its `maxmemory`.
//
// Each of n members sends to each other member, so one such pair gets 1/n² of the budget. A broadcast that fits into
// this window is published once, on the shared channel. Any other broadcast is queued for each peer, so a slow peer
// neither delays the others nor collects their messages in Redis.

import type { Frame } from './redis-frame.js';
import { envelopeBytes, Lane } from './redis-lane.js';

/** The name of the channel to which all nodes subscribe. */
export const everyone = 'all';
/** Redis holds at most this much for the shared channel, and twice as much for all other channels together. */
const budgetBytes = 2 * 1024 * 1024;
/** A smaller window would need more acknowledgments than messages. The buffers of the sockets absorb this much. */
const minWindowBytes = 4 * 1024;
/** Where the positions of the shared channel begin. An acknowledgment repeats a position, and so identifies its channel. */
const firstSharedPosition = 2 ** 47;

interface Receiver {
  readonly lane: Lane;
  /** How far the peer has acknowledged the shared channel. */
  sharedPosition: number;
}

export class Outbox {
  readonly #maxQueueBytes: number;
  readonly #publish: (to: string, frame: Frame) => void;
  /** The peers by instance. */
  readonly #receivers = new Map<string, Receiver>();
  /** The last known number of subscribers of the shared channel, including this node. */
  subscribers = 0;
  /** How far this node has sent on the shared channel, and asked for acknowledgments. */
  #sentPosition = firstSharedPosition;
  #probedPosition = firstSharedPosition;

  constructor(maxQueueBytes: number, publish: (to: string, frame: Frame) => void) {
    this.#maxQueueBytes = maxQueueBytes;
    this.#publish = publish;
  }

  get isEmpty(): boolean {
    for (const { lane } of this.#receivers.values()) if (!lane.isEmpty) return false;
    return true;
  }

  add(instance: string): void {
    const windowBytes = (): number => this.#windowOf(lane);
    const lane: Lane = new Lane(this.#maxQueueBytes, windowBytes, (frame) => this.#publish(instance, frame));
    this.#receivers.set(instance, { lane, sharedPosition: this.#sentPosition });
  }

  remove(instance: string): void {
    this.#receivers.delete(instance);
  }

  /** Sends to one peer. Returns false if its queue is full. */
  send(instance: string, bytes: Uint8Array): boolean {
    return this.#receivers.get(instance)!.lane.send(bytes);
  }

  /** Sends to all peers. Returns the number of peers whose queue was full. */
  broadcast(bytes: Uint8Array): number {
    if (this.#receivers.size === 0) return 0;
    if (!this.#canShare(bytes.length + envelopeBytes)) {
      const isBroadcast = true;
      return [...this.#receivers.values()].filter(({ lane }) => !lane.send(bytes, isBroadcast)).length;
    }
    this.#publish(everyone, { kind: 'shared', position: this.#sentPosition, size: bytes.length, offset: 0, bytes });
    this.#sentPosition += bytes.length + envelopeBytes;
    if (this.#sentPosition - this.#probedPosition >= this.#pairBytes / 2) this.#probe();
    return 0;
  }

  acknowledge(instance: string, position: number): void {
    const receiver = this.#receivers.get(instance)!;
    if (position < firstSharedPosition) receiver.lane.acknowledge(position);
    else if (position <= this.#sentPosition) receiver.sharedPosition = Math.max(receiver.sharedPosition, position);
  }

  /** Repeats the probes that may have been lost. */
  tick(): void {
    const pairBytes = this.#pairBytes;
    for (const { lane } of this.#receivers.values()) lane.tick(pairBytes);
    if (this.#unacknowledgedSharedBytes >= pairBytes / 2) this.#probe();
  }

  /** The window of one sender for one receiver. */
  get #pairBytes(): number {
    return Math.max(minWindowBytes, budgetBytes / (this.#receivers.size + 1) ** 2);
  }

  get #unacknowledgedSharedBytes(): number {
    let oldest = this.#sentPosition;
    for (const { sharedPosition } of this.#receivers.values()) oldest = Math.min(oldest, sharedPosition);
    return this.#sentPosition - oldest;
  }

  #canShare(bytes: number): boolean {
    // A subscriber that is not a member may be a frozen process, for which Redis would keep everything.
    if (this.subscribers > this.#receivers.size + 1) return false;
    // A broadcast must not overtake the queued ones.
    return this.isEmpty && this.#unacknowledgedSharedBytes + bytes <= this.#pairBytes;
  }

  /** A lane can also use what the other lanes leave of this node's share, which speeds up a state transfer. */
  #windowOf(lane: Lane): number {
    let freeBytes = budgetBytes / (this.#receivers.size + 1);
    for (const other of this.#receivers.values()) if (other.lane !== lane) freeBytes -= other.lane.unacknowledgedBytes;
    return Math.max(this.#pairBytes, freeBytes);
  }

  #probe(): void {
    this.#probedPosition = this.#sentPosition;
    this.#publish(everyone, { kind: 'probe', position: this.#sentPosition });
  }
}
