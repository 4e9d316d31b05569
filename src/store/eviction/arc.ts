import { Queue } from '../records/entries.ts';
import { Eviction, MAX_STEPS } from './eviction.ts';

/**
 * The default policy, based on ARC (Megiddo and Modha, FAST 2003). At eviction version 4, the policy names `s3fifo` and
 * `sieve` both select it.
 *
 * A new entry starts in the small queue, and every access makes it the newest entry of the main queue. A key that the
 * small queue has recently evicted (`Ghosts`) starts in the main queue. `small-queue.ts` moves the boundary between the
 * queues.
 */
export class Arc extends Eviction {
  override readonly hasGhosts = true;

  /**
   * Selects the oldest entry of the queue that exceeds its share. An entry that an earlier eviction version marked as
   * accessed gets a second chance, and moves to the main queue instead. This class sets no such marks.
   */
  selectVictim(): number {
    this.continueAtHand();
    const { entries } = this.host;
    for (let step = 0; ; step++) {
      const id = entries.oldest[this.oversizedQueue()];
      if (entries.touches(id) === 0 || step === MAX_STEPS) return id;
      this.move(id, Queue.main, /* touches */ 0);
    }
  }

  /** A few accesses per period are enough to keep an entry near the newest end. See `AccessPeriods`. */
  override needsTouch(id: number): boolean {
    return this.host.periods.noteRead(id);
  }

  override touch(id: number): void {
    this.moveToNewest(id);
  }
}
