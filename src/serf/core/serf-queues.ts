import { BroadcastQueue, transmitLimit } from './broadcasts.ts';
import type { Timing } from './config.ts';
import type { MessageCodec } from './context.ts';
import type { SerfMessage, SwimMessage, User } from './message.ts';

/** Serf's gossip queues, in order of priority: join and leave intents, queries, and user events. */
export class SerfQueues {
  readonly intents: BroadcastQueue = new BroadcastQueue();
  readonly queries: BroadcastQueue = new BroadcastQueue();
  readonly events: BroadcastQueue = new BroadcastQueue();
  readonly #codec: MessageCodec;
  readonly #timing: Timing;

  constructor(codec: MessageCodec, timing: Timing) {
    this.#codec = codec;
    this.#timing = timing;
  }

  get isEmpty(): boolean {
    return this.intents.length === 0 && this.queries.length === 0 && this.events.length === 0;
  }

  /**
   * Queues a message. `raw` is its received encoding, which is forwarded unchanged. `done` is called when the message
   * leaves the queue.
   */
  add(queue: BroadcastQueue, body: SerfMessage, raw?: Uint8Array, done?: () => void): void {
    const message: User = raw === undefined ? { type: 'user', body } : { type: 'user', body, raw };
    queue.add(message, this.#codec.sizeOf(message), undefined, done);
    // A timer calls `prune` periodically, but a flood can fill the queue between two calls.
    if (queue.length > 2 * this.#timing.maxQueueDepth) queue.prune(this.#timing.maxQueueDepth);
  }

  /**
   * Appends as many messages to `into` as fit in `budgetBytes`, allowing `overheadBytes` per message. `memberCount`
   * determines how often each message is retransmitted.
   */
  take(
    into: SwimMessage[],
    budgetBytes: number,
    overheadBytes: number,
    maxMessages: number,
    memberCount: number,
  ): void {
    const maxTransmits = transmitLimit(this.#timing.retransmitMult, memberCount);
    let remainingBytes = budgetBytes;
    remainingBytes -= this.intents.take(into, remainingBytes, overheadBytes, maxTransmits, maxMessages);
    remainingBytes -= this.queries.take(into, remainingBytes, overheadBytes, maxTransmits, maxMessages);
    this.events.take(into, remainingBytes, overheadBytes, maxTransmits, maxMessages);
  }

  prune(): void {
    for (const queue of [this.intents, this.queries, this.events]) queue.prune(this.#timing.maxQueueDepth);
  }
}
