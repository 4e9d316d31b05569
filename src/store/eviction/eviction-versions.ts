/**
 * Maps each policy and version to its algorithm. The algorithms of earlier versions must never change, because old logs
 * are replayed with them. An entry's "touches" are its recorded accesses, and ID 0 means no entry.
 */

import type { EvictionPolicy, EvictionVersion } from '../options.ts';
import { Bit, Queue } from '../records/entries.ts';
import { Arc } from './arc.ts';
import { Eviction, type EvictionHost, Fifo, MAX_STEPS } from './eviction.ts';
import { Volatile, VolatileLru } from './volatile.ts';

/**
 * Creates a policy. When switching from an `earlier` policy, entries stay in their queues, so the switch takes constant
 * time.
 */
export function createEviction(
  policy: EvictionPolicy,
  version: EvictionVersion,
  host: EvictionHost,
  earlier?: Eviction,
): Eviction {
  // From version 2 on, the policy names `sieve` and `s3fifo` select the same algorithm.
  const Policy = {
    1: { sieve: Sieve, s3fifo: FirstS3Fifo, volatile: VolatileSieve, fifo: Fifo, none: Fifo },
    2: { sieve: CountingS3Fifo, s3fifo: CountingS3Fifo, volatile: CountingClock, fifo: Fifo, none: Fifo },
    3: { sieve: S3Fifo, s3fifo: S3Fifo, volatile: VolatileClock, fifo: Fifo, none: Fifo },
    4: { sieve: Arc, s3fifo: Arc, volatile: VolatileLru, fifo: Fifo, none: Fifo },
  }[version][policy];
  return new Policy(host, earlier?.smallBytes ?? 0);
}

/**
 * Zhang, Yang, Yue, Vigfusson, Rashmi: SIEVE is Simpler than LRU, NSDI 2024, algorithm 1. A hand moves from old to new
 * entries. It resets the access bit of each entry that has one, and evicts the first entry without it. The next search
 * starts after this entry. Entries never move.
 */
class Sieve extends Eviction {
  selectVictim(): number {
    this.migrateSmallQueue();
    const { entries } = this.host;
    let id = this.hand === 0 ? entries.oldest[Queue.main] : this.hand;
    for (let step = 0; step < MAX_STEPS && entries.touches(id) !== 0; step++) {
      entries.setTouches(id, 0);
      const newer = entries.newer(id);
      id = newer === 0 ? entries.oldest[Queue.main] : newer;
    }
    this.hand = id;
    return id;
  }
}

/**
 * SIEVE restricted to entries with an expiry time. Other entries are kept in the small queue, so the hand never has to
 * skip them. After a policy change, the hand moves them there as it encounters them. If no victim is found within
 * `MAX_STEPS`, the entry that expires next is evicted.
 */
class VolatileSieve extends Volatile {
  override selectVictim(): number {
    const { entries, expiry } = this.host;
    for (let step = 0; step <= MAX_STEPS; step++) {
      const id = this.hand === 0 ? entries.oldest[Queue.main] : this.hand;
      if (id === 0) break;
      this.hand = id;
      if ((entries.bits(id) & Bit.expires) === 0) this.move(id, Queue.small);
      else if (entries.touches(id) === 0 || step === MAX_STEPS) return id;
      else {
        entries.setTouches(id, 0);
        this.hand = entries.newer(id);
      }
    }
    return expiry.first;
  }
}

/** S3-FIFO with the paper's constants: the small queue gets 10% of the memory, and two accesses promote an entry. */
class FirstS3Fifo extends Eviction {
  override readonly maxTouches = 3;
  override readonly hasGhosts = true;

  selectVictim(): number {
    const { entries, maxBytes } = this.host;
    let step = 0;
    if (entries.counts[Queue.main] === 0 || this.smallBytes * 10 >= maxBytes) {
      for (let id = entries.oldest[Queue.small]; id !== 0; id = entries.oldest[Queue.small]) {
        if (entries.touches(id) < 2 || step++ >= MAX_STEPS) return id;
        this.move(id, Queue.main);
        entries.setTouches(id, 0);
      }
    }
    // In the main queue, each recorded access spares an entry for one more round.
    for (;;) {
      const id = entries.oldest[Queue.main];
      const touches = entries.touches(id);
      if (touches === 0 || step++ >= MAX_STEPS) return id;
      entries.setTouches(id, touches - 1);
      entries.unlink(id);
      entries.push(id, Queue.main);
    }
  }
}

/**
 * Yang, Zhang, Qiu, Yue, Rashmi: FIFO Queues are All You Need for Cache Eviction, SOSP 2023, algorithm 1. A new entry
 * starts in the small queue. If it is accessed there, it moves to the main queue. Otherwise it is evicted, and the
 * keyspace remembers its key (`Ghosts`). An entry with a remembered key starts in the main queue. In the main queue, an
 * access keeps an entry for another round.
 *
 * Unlike in the paper, an entry has a single access bit, and keeps it when it is promoted. Otherwise, if all bits in
 * the main queue were set, a pass would evict the entries that were just promoted, and keep abandoned ones.
 * `small-queue.ts` sets the size of the small queue.
 */
class S3Fifo extends Eviction {
  override readonly hasGhosts = true;

  selectVictim(): number {
    this.continueAtHand();
    const { entries } = this.host;
    for (let step = 0; ; step++) {
      const queue = this.oversizedQueue();
      const id = entries.oldest[queue];
      const touches = entries.touches(id);
      if (touches === 0 || step === MAX_STEPS) return id;
      this.move(id, Queue.main, this.touchesAfterMove(queue === Queue.small, touches));
    }
  }

  /** Returns the access count of an entry that is spared. `isPromoted` means that it is leaving the small queue. */
  protected touchesAfterMove(isPromoted: boolean, _touches: number): number {
    return isPromoted ? 1 : 0;
  }
}

/** Version 2 of S3-FIFO: counts up to three accesses per entry, and resets the count on promotion. */
class CountingS3Fifo extends S3Fifo {
  override readonly maxTouches = 3;

  protected override touchesAfterMove(isPromoted: boolean, touches: number): number {
    return isPromoted ? 0 : touches - 1;
  }

  /** One access is enough for promotion, so further accesses in the small queue change nothing. */
  override needsTouch(id: number): boolean {
    const { entries } = this.host;
    return entries.touches(id) < (entries.queue(id) === Queue.small ? 1 : this.maxTouches);
  }
}

/** Version 3 of `volatile`: CLOCK with one access bit per entry. */
class VolatileClock extends Volatile {}

/** Version 2 of `volatile`: counts up to three accesses per entry. */
class CountingClock extends Volatile {
  override readonly maxTouches = 3;
}
