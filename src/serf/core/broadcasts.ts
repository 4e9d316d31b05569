import type { SwimMessage } from './message.ts';

/** A message in the gossip queue. */
export interface Broadcast {
  readonly message: SwimMessage;
  /** Size of the message in a packet. */
  readonly sizeBytes: number;
  /** The member that the message is about. If set, a newer message with the same subject replaces this one. */
  readonly subject: string | undefined;
  /** Called once, when the message is removed from the queue. */
  readonly done: (() => void) | undefined;
  /** Sequence number. Higher is newer. */
  readonly order: number;
  /** How many times the message has been sent. */
  transmits: number;
}

const minMessageBytes = 16;

/**
 * Number of times that each message is sent: `mult · ceil(log10(n + 1))`. After O(log n) transmissions, all members
 * have it with high probability (SWIM §4.1).
 */
export function transmitLimit(retransmitMult: number, nodeCount: number): number {
  return retransmitMult * Math.ceil(Math.log10(nodeCount + 1));
}

/**
 * Messages waiting for space in a packet. `take` prefers those with the fewest transmissions, then the longest that
 * fits, then the newest. There is one sorted list (tier) per transmission count, so `take` scans little more than it
 * returns.
 *
 * Serf's queues are bounded by `prune`. SWIM's queue needs no pruning, because it holds at most one claim (an alive,
 * suspect or dead message) per member.
 */
export class BroadcastQueue {
  /** Invariant: `#tiers[t]` contains the broadcasts with `transmits === t`, longest first, then newest first. */
  readonly #tiers: Broadcast[][] = [];
  readonly #bySubject = new Map<string, Broadcast>();
  #length = 0;
  #nextOrder = 0;

  get length(): number {
    return this.#length;
  }

  /** Whether there is a claim about the subject in the queue. */
  hasSubject(subject: string): boolean {
    return this.#bySubject.has(subject);
  }

  add(message: SwimMessage, sizeBytes: number, subject?: string, done?: () => void): void {
    if (subject !== undefined) {
      const older = this.#bySubject.get(subject);
      if (older !== undefined) this.#remove(older);
    }
    const broadcast: Broadcast = { message, sizeBytes, subject, done, order: this.#nextOrder++, transmits: 0 };
    if (subject !== undefined) this.#bySubject.set(subject, broadcast);
    this.#insert(broadcast);
    this.#length++;
  }

  /**
   * Appends as many messages to `into` as fit in `budgetBytes`, allowing `overheadBytes` per message, and returns the
   * number of bytes used. A message is removed from the queue once it has been taken `maxTransmits` times. `into` grows
   * to at most `maxMessages`.
   */
  take(
    into: SwimMessage[],
    budgetBytes: number,
    overheadBytes: number,
    maxTransmits: number,
    maxMessages: number,
  ): number {
    let usedBytes = 0;
    if (this.#length === 0) return usedBytes;
    const selection: Broadcast[] = [];
    // No message is smaller than `minMessageBytes`, so stop when less is left.
    for (let transmits = 0; transmits < this.#tiers.length && usedBytes + minMessageBytes <= budgetBytes; transmits++) {
      const tier = this.#tiers[transmits]!;
      if (tier.length === 0) continue;
      // Compact the tier in place, keeping the messages that are not taken.
      let remainingCount = 0;
      for (let i = 0; i < tier.length; i++) {
        const broadcast = tier[i]!;
        const cost = broadcast.sizeBytes + overheadBytes;
        if (usedBytes + cost <= budgetBytes && into.length < maxMessages) {
          usedBytes += cost;
          into.push(broadcast.message);
          selection.push(broadcast);
        } else tier[remainingCount++] = broadcast;
      }
      if (remainingCount === 0) this.#tiers[transmits] = [];
      else if (remainingCount < tier.length) tier.length = remainingCount;
    }
    // Requeue only now, so that no message is taken again from the next tier.
    for (const broadcast of selection) {
      broadcast.transmits++;
      if (broadcast.transmits < maxTransmits) this.#insert(broadcast);
      else this.#finishRemoval(broadcast);
    }
    return usedBytes;
  }

  /**
   * Removes messages until at most `maxLength` are left: those with the most transmissions first, then the oldest.
   * Returns how many were removed.
   */
  prune(maxLength: number): number {
    let prunedCount = 0;
    for (let transmits = this.#tiers.length - 1; transmits >= 0 && this.#length > maxLength; transmits--) {
      const tier = this.#tiers[transmits]!;
      while (tier.length > 0 && this.#length > maxLength) {
        let oldestIndex = 0;
        for (let i = 1; i < tier.length; i++) if (tier[i]!.order < tier[oldestIndex]!.order) oldestIndex = i;
        this.#remove(tier[oldestIndex]!);
        prunedCount++;
      }
    }
    return prunedCount;
  }

  #insert(broadcast: Broadcast): void {
    while (this.#tiers.length <= broadcast.transmits) this.#tiers.push([]);
    const index = this.#indexOf(broadcast);
    const tier = this.#tiers[broadcast.transmits]!;
    if (index === tier.length) tier.push(broadcast);
    else tier.splice(index, 0, broadcast);
  }

  /** The position of the broadcast in its tier, or where to insert it. */
  #indexOf(broadcast: Broadcast): number {
    const tier = this.#tiers[broadcast.transmits]!;
    let low = 0;
    let high = tier.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (comesFirst(tier[middle]!, broadcast)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #remove(broadcast: Broadcast): void {
    this.#tiers[broadcast.transmits]!.splice(this.#indexOf(broadcast), 1);
    this.#finishRemoval(broadcast);
  }

  /** Completes the removal of a broadcast that is no longer in any tier. */
  #finishRemoval(broadcast: Broadcast): void {
    if (broadcast.subject !== undefined && this.#bySubject.get(broadcast.subject) === broadcast)
      this.#bySubject.delete(broadcast.subject);
    this.#length--;
    broadcast.done?.();
  }
}

function comesFirst(a: Broadcast, b: Broadcast): boolean {
  return a.sizeBytes > b.sizeBytes || (a.sizeBytes === b.sizeBytes && a.order > b.order);
}
