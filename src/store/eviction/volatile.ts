import { Bit, Queue } from '../records/entries.ts';
import { Eviction, MAX_STEPS } from './eviction.ts';

/**
 * Evicts the oldest entry that has a TTL. Entries with a TTL belong in the main queue, and all others in the small
 * queue, so that the search does not visit them. After a policy change, both queues hold both kinds, and each eviction
 * moves some entries to the right queue.
 *
 * An entry whose accesses were counted before eviction version 4 is skipped once for each access. If the search finds
 * no victim within `MAX_STEPS`, the entry that expires next is evicted.
 */
export abstract class Volatile extends Eviction {
  selectVictim(): number {
    this.continueAtHand();
    const { entries, expiry, liveBytes, expiringBytes } = this.host;
    for (let step = 0; step <= MAX_STEPS; step++) {
      // If the main queue is too small to hold all entries with a TTL, some must be in the small queue.
      const hasExpiringInSmall = liveBytes - this.smallBytes < expiringBytes;
      // Spend at most half of the steps looking for those entries, and leave the rest for the main queue.
      const isSmall = entries.counts[Queue.main] === 0 || (hasExpiringInSmall && step < MAX_STEPS / 2);
      const id = entries.oldest[isSmall ? Queue.small : Queue.main];
      const touches = entries.touches(id);
      if ((entries.bits(id) & Bit.expires) === 0) this.move(id, Queue.small);
      else if (touches === 0 || step === MAX_STEPS) return id;
      else this.move(id, Queue.main, touches - 1);
    }
    return expiry.first;
  }

  override onExpiryChange(id: number): void {
    const { entries } = this.host;
    const queue = (entries.bits(id) & Bit.expires) === 0 ? Queue.small : Queue.main;
    if (entries.queue(id) !== queue) this.move(id, queue);
  }
}

/** Evicts the least recently used entry that has a TTL. */
export class VolatileLru extends Volatile {
  override needsTouch(id: number): boolean {
    return this.#hasExpiry(id) && this.host.periods.noteRead(id);
  }

  override touch(id: number): void {
    if (this.#hasExpiry(id)) this.moveToNewest(id);
  }

  #hasExpiry(id: number): boolean {
    return (this.host.entries.bits(id) & Bit.expires) !== 0;
  }
}
