// Limits what a node has published but its peers have not yet read. Redis buffers those bytes once for each subscriber,
// and they count against its `maxmemory`.
//
// Broadcasts use the shared channel (`redis-shared-lane.ts`). A subscriber that has stopped reading would collect them
// all in Redis, so they are queued for each peer instead while there is one.
//
// Each of n members has a lane to each other member, with a window of 1/n² of the budget. With many members, that is too
// small for bulk data. So the lanes of a node take turns to borrow from a pool of 1/n of the budget.

import type { Clock } from '#base';
import type { Frame, Part } from './redis-frame.ts';
import { Lane } from './redis-lane.ts';
import { firstSharedPosition, SharedLane } from './redis-shared-lane.ts';

/** The name of the channel to which all nodes subscribe. */
export const everyone = 'all';
/** What Redis holds for all nodes together: for their allowances, their turns, their windows, or their pools. */
const budgetBytes = 2 * 1024 * 1024;
/** A smaller window would need more acknowledgments than messages. The buffers of the sockets absorb this much. */
const minWindowBytes = 4 * 1024;
const minPoolBytes = 64 * 1024;
/** Broadcasts pause while a peer is more than this many shares behind. It acknowledges once for each share. */
const maxLagShares = 1.5;
/** How many checks broadcasts wait for another node. Unlike a time limit, this tolerates our own pauses. */
const maxChecks = 5;
const checkIntervalMs = 100;

export interface OutboxSetup {
  readonly instance: string;
  readonly maxQueueBytes: number;
  readonly clock: Clock;
  readonly publish: (to: string, frame: Frame) => void;
  /** Called for each message that is dropped because a queue is full. */
  readonly onOverflow: () => void;
}

interface Receiver {
  readonly lane: Lane;
  /** How far the peer has acknowledged the shared channel. */
  sharedPosition: number;
  /** The checks since its last acknowledgment at which another peer had answered a later probe. */
  lateChecks: number;
}

export class Outbox {
  readonly #setup: OutboxSetup;
  readonly #shared: SharedLane;
  /** The peers by instance. */
  readonly #receivers = new Map<string, Receiver>();
  /** The last known number of subscribers of the shared channel, including this node. */
  subscribers = 0;
  /** The checks since the last turn on the shared channel at which broadcasts were waiting. */
  #idleChecks = 0;
  #cancelCheck: (() => void) | undefined;

  constructor(setup: OutboxSetup) {
    this.#setup = setup;
    this.#shared = new SharedLane(setup.instance, setup.maxQueueBytes, (frame) => setup.publish(everyone, frame));
  }

  get isEmpty(): boolean {
    return this.#shared.isEmpty && [...this.#receivers.values()].every(({ lane }) => lane.isEmpty);
  }

  add(instance: string): void {
    const lane = new Lane(this.#setup.maxQueueBytes, (frame) => this.#setup.publish(instance, frame));
    this.#receivers.set(instance, { lane, sharedPosition: this.#shared.sentPosition, lateChecks: 0 });
  }

  remove(instance: string): void {
    this.#receivers.delete(instance);
    this.#shared.forget(instance);
    this.#drain();
  }

  /** Sends to one peer. Unless the message is urgent, it waits for the earlier broadcasts. */
  send(instance: string, bytes: Uint8Array, isUrgent: boolean): void {
    const { lane } = this.#receivers.get(instance)!;
    const message = lane.reserve(bytes, 'direct');
    if (message === undefined) this.#setup.onOverflow();
    else if (isUrgent) lane.addUrgent(message);
    else
      this.#shared.add(() => {
        lane.add(message);
        this.#drainLanes();
      });
    this.#drain();
  }

  broadcast(bytes: Uint8Array): void {
    if (this.#receivers.size === 0) return;
    if (!this.#shared.add(bytes)) this.#setup.onOverflow();
    this.#drain();
  }

  /** Call this for each part on the shared channel, including this node's own. */
  observe(sender: string, part: Part): void {
    // Small writes need no turn, so they do not show that the queue is moving.
    if (this.#shared.observe(sender, part)) this.#idleChecks = 0;
    if (!this.#shared.isEmpty) this.#drain();
  }

  acknowledge(instance: string, position: number): void {
    const receiver = this.#receivers.get(instance)!;
    if (position < firstSharedPosition) {
      receiver.lane.acknowledge(position);
      // The other lanes get their turn first.
      this.#receivers.delete(instance);
      this.#receivers.set(instance, receiver);
    } else if (position <= this.#shared.sentPosition) {
      receiver.sharedPosition = Math.max(receiver.sharedPosition, position);
      receiver.lateChecks = 0;
      this.#scheduleCheck();
    }
    this.#drain();
  }

  /** Repeats the probes that may have been lost. */
  tick(): void {
    for (const { lane } of this.#receivers.values()) lane.tick();
    this.#shared.tick();
    if (this.#laggingPeers().length > 0) this.#shared.probe();
    this.#drain();
  }

  close(): void {
    this.#receivers.clear();
    this.#shared.takeAll();
    this.#cancelCheck?.();
  }

  get #shareBytes(): number {
    return budgetBytes / (this.#receivers.size + 1);
  }

  /** A peer lags if it has acknowledged less than this. */
  get #minPosition(): number {
    return this.#shared.sentPosition - maxLagShares * this.#shareBytes;
  }

  #laggingPeers(): Receiver[] {
    const minPosition = this.#minPosition;
    return [...this.#receivers.values()].filter(({ sharedPosition }) => sharedPosition < minPosition);
  }

  #drain(): void {
    if (!this.#shared.isEmpty) {
      const laggingPeers = this.#laggingPeers();
      if (!this.#canShare(laggingPeers)) this.#moveBroadcastsToLanes();
      else if (laggingPeers.length === 0) this.#shared.drain(this.#shareBytes, this.#receivers.size + 1);
      // The share shrinks when members join, so a peer can lag without having been asked.
      else if (this.#shared.probedPosition < this.#minPosition) this.#shared.probe();
    }
    this.#drainLanes();
    if (!this.#shared.isEmpty) this.#scheduleCheck();
  }

  #canShare(laggingPeers: readonly Receiver[]): boolean {
    if (laggingPeers.some(({ lateChecks }) => lateChecks >= maxChecks)) return false;
    // A subscriber that is not a member may be a frozen process.
    if (this.subscribers > this.#receivers.size + 1) return false;
    // A broadcast must not overtake the queued ones.
    for (const { lane } of this.#receivers.values()) if (lane.hasBroadcasts) return false;
    return true;
  }

  #moveBroadcastsToLanes(): void {
    for (const item of this.#shared.takeAll()) {
      if (typeof item === 'function') item();
      else
        for (const { lane } of this.#receivers.values()) {
          const message = lane.reserve(item, 'broadcast');
          if (message === undefined) this.#setup.onOverflow();
          else lane.add(message);
        }
    }
  }

  #scheduleCheck(): void {
    this.#cancelCheck ??= this.#setup.clock.after(checkIntervalMs, () => this.#check());
  }

  /** Finds the nodes that hold up the broadcasts. If all peers are equally late, no peer gains from its own queue. */
  #check(): void {
    this.#cancelCheck = undefined;
    const receivers = [...this.#receivers.values()];
    const leadPosition = Math.max(...receivers.map(({ sharedPosition }) => sharedPosition));
    const duePosition = Math.min(leadPosition, this.#shared.probedPosition);
    for (const receiver of receivers)
      if (receiver.sharedPosition < duePosition && ++receiver.lateChecks < maxChecks) this.#scheduleCheck();
    if (!this.#shared.isEmpty && ++this.#idleChecks % maxChecks === 0) this.#shared.skipTurns();
    this.#drain();
  }

  /** Lets the lanes send, in the order in which they have waited for the pool. */
  #drainLanes(): void {
    const pairBytes = Math.max(minWindowBytes, this.#shareBytes / (this.#receivers.size + 1));
    const poolBytes = Math.max(minPoolBytes, this.#shareBytes);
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
}
