// Publishes a node's broadcasts once, on the shared channel. Redis copies each one for every subscriber, so n members can
// together have 1/n of the budget in transit. This is called the share.
//
// Each node may publish 1/n of the share at any time. A message that exceeds this allowance is cut off there. All nodes
// see the incomplete messages in the same order, which makes them a queue: the first two senders divide the share,
// publish their next parts, and thereby move to the end. A node knows that Redis has passed a part on when it receives
// that part itself (the echo), so a turn needs no acknowledgments from the peers.

import type { Frame, Part } from './redis-frame.ts';
import { envelopeBytes, overheadBytes } from './redis-lane.ts';

/** Where the positions of the shared channel begin. An acknowledgment repeats a position, and so identifies its channel. */
export const firstSharedPosition: number = 2 ** 47;
/** How many senders have a turn at a time. With more than one, a paused sender does not hold up the queue. */
const concurrentTurns = 2;
/** A single message may exceed the allowance by this factor. Cutting it would double the cost of an ordinary write. */
const singleMessageFactor = 3;

/** A broadcast, or an action that must wait until the earlier broadcasts have been published. */
export type Queued = Uint8Array | (() => void);

export class SharedLane {
  readonly #instance: string;
  readonly #maxQueueBytes: number;
  readonly #publish: (frame: Frame) => void;
  readonly #queue: Queued[] = [];
  #queuedBytes = 0;
  /** How many bytes of the first queued message have been sent. */
  #offset = 0;
  /** Byte positions in the lane's output: how far it has sent, received its echo, and asked for acknowledgments. */
  #sentPosition = firstSharedPosition;
  #echoedPosition = firstSharedPosition;
  #probedPosition = firstSharedPosition;
  /** The instances whose latest part left a message incomplete, in the order of those parts. */
  readonly #waitingSenders = new Set<string>();
  /** Whether this node has cut off the first queued message, and so needs a turn to continue. */
  #needsTurn = false;

  constructor(instance: string, maxQueueBytes: number, publish: (frame: Frame) => void) {
    this.#instance = instance;
    this.#maxQueueBytes = maxQueueBytes;
    this.#publish = publish;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  get sentPosition(): number {
    return this.#sentPosition;
  }

  get probedPosition(): number {
    return this.#probedPosition;
  }

  /** Queues an item for `drain`. Returns false if it is a broadcast and the queue is full. */
  add(item: Queued): boolean {
    if (typeof item !== 'function') {
      if (this.#queuedBytes > this.#maxQueueBytes) return false;
      this.#queuedBytes += item.length + overheadBytes;
    }
    this.#queue.push(item);
    return true;
  }

  /** Removes all queued items, including a message that has been sent in part. */
  takeAll(): Queued[] {
    if (this.#needsTurn) {
      // The end of a message without a start makes the receivers drop the incomplete message, and frees the turn.
      this.#publish({ kind: 'shared', position: this.#sentPosition, size: 1, offset: 1, bytes: new Uint8Array(0) });
      this.#sentPosition += 1 + envelopeBytes;
    }
    this.#queuedBytes = 0;
    this.#offset = 0;
    this.#needsTurn = false;
    return this.#queue.splice(0);
  }

  /** Call this for each part on the shared channel, including this node's own. Returns whether it used a turn. */
  observe(sender: string, { position, size, offset, bytes }: Part): boolean {
    const end = offset + bytes.length;
    const hadTurn = this.#isAtFront(sender);
    this.#waitingSenders.delete(sender);
    if (end < size) this.#waitingSenders.add(sender);
    if (sender === this.#instance) this.#echoedPosition = position + (end < size ? end : end + envelopeBytes);
    return hadTurn;
  }

  forget(sender: string): void {
    this.#waitingSenders.delete(sender);
  }

  /** Drops the senders that have a turn. Call this if none of them has used it for a while. */
  skipTurns(): void {
    for (const sender of [...this.#waitingSenders].slice(0, concurrentTurns))
      if (sender !== this.#instance) this.#waitingSenders.delete(sender);
  }

  /** Asks for a turn again with an empty part, in case the previous part or its echo was lost. */
  tick(): void {
    if (this.#needsTurn && !this.#hasEcho) this.#publishPart(this.#queue[0] as Uint8Array, 0);
  }

  /** Publishes as much as this node's allowance or turn permits, and a probe after each share. */
  drain(shareBytes: number, memberCount: number): void {
    if (this.#needsTurn && !this.#hasTurn) return;
    const allowanceBytes = shareBytes / memberCount;
    const turnBytes = shareBytes / Math.min(this.#waitingSenders.size, concurrentTurns);
    const limitBytes = Math.floor(this.#needsTurn ? turnBytes : allowanceBytes);
    if (this.#needsTurn) this.#waitingSenders.delete(this.#instance);
    this.#needsTurn = false;
    let completedCount = 0;
    for (const item of this.#queue) {
      if (typeof item === 'function') item();
      else {
        const transitBytes = this.#sentPosition - this.#echoedPosition;
        const isUncut = transitBytes === 0 && item.length <= singleMessageFactor * allowanceBytes;
        this.#needsTurn = !this.#publishPart(item, isUncut ? item.length : Math.max(0, limitBytes - transitBytes));
        if (this.#needsTurn) break;
      }
      completedCount++;
    }
    this.#queue.splice(0, completedCount);
    if (this.#sentPosition - this.#probedPosition >= shareBytes) this.probe();
  }

  /** Asks all peers to acknowledge everything sent so far. */
  probe(): void {
    this.#probedPosition = this.#sentPosition;
    this.#publish({ kind: 'probe', position: this.#sentPosition });
  }

  get #hasEcho(): boolean {
    return this.#echoedPosition === this.#sentPosition && this.#waitingSenders.has(this.#instance);
  }

  get #hasTurn(): boolean {
    return this.#hasEcho && this.#isAtFront(this.#instance);
  }

  #isAtFront(sender: string): boolean {
    return this.#waitingSenders.has(sender) && [...this.#waitingSenders].indexOf(sender) < concurrentTurns;
  }

  /** Publishes up to `maxBytes` of the first message. Returns whether that completed it. */
  #publishPart(message: Uint8Array, maxBytes: number): boolean {
    const offset = this.#offset;
    const bytes = message.subarray(offset, offset + maxBytes);
    this.#publish({ kind: 'shared', position: this.#sentPosition - offset, size: message.length, offset, bytes });
    this.#sentPosition += bytes.length;
    this.#offset += bytes.length;
    if (this.#offset < message.length) return false;
    this.#offset = 0;
    // Count the headers too, so that the limits also apply to the number of small messages.
    this.#sentPosition += envelopeBytes;
    this.#queuedBytes -= message.length + overheadBytes;
    return true;
  }
}
