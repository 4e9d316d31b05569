import { Bit, type Entries, Queue } from './entries.js';
import type { ExpiryTree } from './expiry-tree.js';
import type { EvictionPolicy } from './options.js';

/**
 * Maximum number of accessed entries that a write skips before it evicts the next one. In the papers, a write can visit
 * the whole queue if all entries were accessed. 4,096 steps take less than a millisecond, and the limit is rarely
 * reached.
 */
const MAX_STEPS = 4096;

/** Number of entries that one eviction takes from the second queue of an earlier policy. */
const ADOPTED = 64;

/** The parts of the engine that a policy uses. */
export interface EvictionHost {
  readonly entries: Entries;
  readonly maxBytes: number;
  readonly expiry: Pick<ExpiryTree, 'first'>;
  /** Logical bytes of an entry. */
  sizeOf(id: number): number;
}

/** `earlier` is the policy that the store had until now. Its entries stay in their queues, so a change takes constant time. */
export function createEviction(policy: EvictionPolicy, host: EvictionHost, earlier?: Eviction): Eviction {
  const Policy = { sieve: Sieve, volatile: Volatile, s3fifo: S3Fifo, fifo: Fifo, none: Fifo }[policy];
  return new Policy(host, earlier?.smallBytes ?? 0);
}

/**
 * Chooses the entries to evict. The choice depends only on the entries, their order and their bits, which are
 * replicated state. The engine removes them.
 */
export abstract class Eviction {
  /** Maximum number of accesses that an entry counts. */
  abstract readonly maxTouches: number;
  /** The next entry that SIEVE checks, or 0 for the oldest. Replicated state. */
  hand = 0;
  /** Logical bytes of the entries in the small queue. */
  smallBytes: number;
  protected readonly host: EvictionHost;

  constructor(host: EvictionHost, smallBytes: number) {
    this.host = host;
    this.smallBytes = smallBytes;
  }

  /** Returns the entry to evict. There must be one that the policy may evict. May move others and reset their access counts. */
  abstract victim(): number;

  /** Must be called before an entry is removed. */
  leaving(id: number, bytes: number): void {
    if (this.hand === id) this.hand = this.host.entries.newer(id);
    this.grew(id, -bytes);
  }

  /** Must be called when an entry was added or its size has changed by `bytes`. */
  grew(id: number, bytes: number): void {
    if ((this.host.entries.bits(id) & Bit.small) !== 0) this.smallBytes += bytes;
  }

  /** Must be called when an entry has got or lost its expiry time. */
  retimed(_id: number): void {}

  /** Makes an entry the newest one of the other queue. */
  protected move(id: number, queue: Queue): void {
    const bytes = this.host.sizeOf(id);
    this.leaving(id, bytes);
    this.host.entries.unlink(id);
    this.host.entries.push(id, queue);
    this.grew(id, bytes);
  }

  /** For policies with one queue: takes over some entries that an earlier policy has left in the other one. */
  protected adopt(): void {
    const { oldest } = this.host.entries;
    for (let step = 0; step < ADOPTED && oldest[Queue.small] !== 0; step++) this.move(oldest[Queue.small], Queue.main);
  }
}

/** Evicts the oldest entry. Also used for `none`, which evicts nothing. */
class Fifo extends Eviction {
  readonly maxTouches = 0;

  victim(): number {
    this.adopt();
    return this.host.entries.oldest[Queue.main];
  }
}

/**
 * Zhang, Yang, Yue, Vigfusson, Rashmi: SIEVE is Simpler than LRU, NSDI 2024, algorithm 1. A hand moves from old to new
 * entries. It resets the access bit of each entry that has one, and evicts the first entry without it. The next search
 * starts after this entry. Entries never move.
 */
class Sieve extends Eviction {
  readonly maxTouches = 1;

  victim(): number {
    this.adopt();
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
 * SIEVE among the entries that have an expiry time. The others are in the small queue, so the hand does not visit them, however many
 * there are. After a change of the policy, the hand moves them there when it meets them. If it finds no victim within its steps, the
 * entry that expires next is evicted.
 */
class Volatile extends Eviction {
  readonly maxTouches = 1;

  victim(): number {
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

  override retimed(id: number): void {
    const { entries } = this.host;
    const queue = (entries.bits(id) & Bit.expires) === 0 ? Queue.small : Queue.main;
    if (entries.queue(id) !== queue) this.move(id, queue);
  }
}

/**
 * Yang, Zhang, Qiu, Yue, Rashmi: FIFO Queues are All You Need for Cache Eviction, SOSP 2023, algorithm 1. A new entry
 * starts in the small queue, which has a tenth of the memory. If it was accessed twice there, it moves to the main
 * queue. Otherwise it is evicted, and the engine remembers its key (`Ghosts`). An entry with a remembered key starts in
 * the main queue. In the main queue, each access keeps an entry for another round.
 */
class S3Fifo extends Eviction {
  readonly maxTouches = 3;

  victim(): number {
    const { entries, maxBytes } = this.host;
    let step = 0;
    if (entries.counts[Queue.main] === 0 || this.smallBytes * 10 >= maxBytes) {
      for (let id = entries.oldest[Queue.small]; id !== 0; id = entries.oldest[Queue.small]) {
        if (entries.touches(id) < 2 || step++ >= MAX_STEPS) return id;
        this.move(id, Queue.main);
        entries.setTouches(id, 0);
      }
    }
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
