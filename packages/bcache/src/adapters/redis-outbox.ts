// Limits what a node has published but its peers have not yet read. Redis buffers those bytes once for each subscriber,
// and they count against its `maxmemory`.
//
// Each of n members sends to each other member, so one such pair gets 1/n² of the budget. A broadcast that fits into
// this window is published once, on the shared channel. Any other broadcast is queued for each peer, so a slow peer
// neither delays the others nor collects their messages in Redis.
//
// With many members, that window is too small for bulk data. So the lanes of a node take turns to borrow from a pool of
// 1/n of the budget.

import type { Frame } from './redis-frame.js';
import { envelopeBytes, Lane } from './redis-lane.js';

/** The name of the channel to which all nodes subscribe. */
export const everyone = 'all';
/** Redis holds this much at most for the shared channel, for the windows of all lanes, and for the pools of all nodes. */
const budgetBytes = 2 * 1024 * 1024;
/** A smaller window would need more acknowledgments than messages. The buffers of the sockets absorb this much. */
const minWindowBytes = 4 * 1024;
const minPoolBytes = 64 * 1024;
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
    const lane = new Lane(this.#maxQueueBytes, (frame) => this.#publish(instance, frame));
    this.#receivers.set(instance, { lane, sharedPosition: this.#sentPosition });
  }

  remove(instance: string): void {
    this.#receivers.delete(instance);
    this.#drain();
  }

  /** Sends to one peer. Returns false if its queue is full. */
  send(instance: string, bytes: Uint8Array): boolean {
    const isQueued = this.#receivers.get(instance)!.lane.add(bytes, 'direct');
    this.#drain();
    return isQueued;
  }

  /** Sends to all peers. Returns the number of peers whose queue was full. */
  broadcast(bytes: Uint8Array): number {
    if (this.#receivers.size === 0) return 0;
    if (!this.#canShare(bytes.length + envelopeBytes)) {
      const fullLanes = [...this.#receivers.values()].filter(({ lane }) => !lane.add(bytes, 'broadcast'));
      this.#drain();
      return fullLanes.length;
    }
    this.#publish(everyone, { kind: 'shared', position: this.#sentPosition, size: bytes.length, offset: 0, bytes });
    this.#sentPosition += bytes.length + envelopeBytes;
    if (this.#sentPosition - this.#probedPosition >= this.#pairBytes / 2) this.#probe();
    return 0;
  }

  acknowledge(instance: string, position: number): void {
    const receiver = this.#receivers.get(instance)!;
    if (position >= firstSharedPosition) {
      if (position <= this.#sentPosition) receiver.sharedPosition = Math.max(receiver.sharedPosition, position);
      return;
    }
    receiver.lane.acknowledge(position);
    // The other lanes get their turn first.
    this.#receivers.delete(instance);
    this.#receivers.set(instance, receiver);
    this.#drain();
  }

  /** Repeats the probes that may have been lost. */
  tick(): void {
    for (const { lane } of this.#receivers.values()) lane.tick();
    if (this.#unacknowledgedSharedBytes >= this.#pairBytes / 2) this.#probe();
    this.#drain();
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

  /** Lets the lanes send, in the order in which they have waited for the pool. */
  #drain(): void {
    const pairBytes = this.#pairBytes;
    const poolBytes = Math.max(minPoolBytes, budgetBytes / (this.#receivers.size + 1));
    const partBytes = Math.floor(poolBytes / 4);
    // The pool does not wait for a stalled peer. That peer gets nothing more from it.
    const borrowedBy = (lane: Lane): number => (lane.isStalled ? 0 : Math.max(0, lane.unacknowledgedBytes - pairBytes));
    let freeBytes = poolBytes;
    for (const { lane } of this.#receivers.values()) freeBytes -= borrowedBy(lane);
    for (const { lane } of this.#receivers.values()) {
      freeBytes += borrowedBy(lane);
      const loanBytes = lane.isStalled ? 0 : Math.max(0, Math.min(freeBytes, poolBytes / 2));
      lane.drain({ windowBytes: pairBytes + loanBytes, partBytes, probeBytes: pairBytes / 2 });
      freeBytes -= borrowedBy(lane);
    }
  }

  #probe(): void {
    this.#probedPosition = this.#sentPosition;
    this.#publish(everyone, { kind: 'probe', position: this.#sentPosition });
  }
}
