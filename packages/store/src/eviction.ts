import { Bit, type Entries, Queue } from './entries.js';
import type { EvictionPolicy } from './options.js';

/**
 * Maximum number of accessed entries that a write skips before it evicts the next one. In the papers, a write can visit
 * the whole queue if all entries were accessed. 4,096 steps take less than a millisecond, and the limit is rarely
 * reached.
 */
const MAX_STEPS = 4096;

/**
 * Chooses the entries to evict. The choice depends only on the entries, their order and their bits, which are
 * replicated state. The engine removes them.
 */
export interface Eviction {
  /** Maximum number of accesses that an entry counts. */
  readonly maxTouches: number;
  /** The next entry that SIEVE checks, or 0 for the oldest. Replicated state. */
  hand: number;
  /** Returns the entry to evict. There must be at least one. May move other entries and reset their access counts. */
  victim(): number;
  /** Must be called before an entry is removed. */
  leaving(id: number, bytes: number): void;
  /** Must be called when an entry was added or its size has changed by `bytes`. */
  grew(id: number, bytes: number): void;
}

/** The parts of the engine that a policy uses. */
export interface EvictionHost {
  readonly entries: Entries;
  readonly maxBytes: number;
  /** Logical bytes of an entry. */
  sizeOf(id: number): number;
}

export function createEviction(policy: EvictionPolicy, host: EvictionHost): Eviction {
  if (policy === 'sieve') return new Sieve(host.entries);
  return policy === 's3fifo' ? new S3Fifo(host) : new Fifo(host.entries);
}

/** Evicts the oldest entry. Also used for `none`, which evicts nothing. */
class Fifo implements Eviction {
  readonly maxTouches = 0;
  hand = 0;
  readonly #entries: Entries;

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  victim(): number {
    return this.#entries.oldest[Queue.main];
  }

  leaving(): void {}
  grew(): void {}
}

/**
 * Zhang, Yang, Yue, Vigfusson, Rashmi: SIEVE is Simpler than LRU, NSDI 2024, algorithm 1. A hand moves from old to new
 * entries. It resets the access bit of each entry that has one, and evicts the first entry without it. The next search
 * starts after this entry. Entries never move.
 */
class Sieve implements Eviction {
  readonly maxTouches = 1;
  hand = 0;
  readonly #entries: Entries;

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  victim(): number {
    const entries = this.#entries;
    let id = this.hand === 0 ? entries.oldest[Queue.main] : this.hand;
    for (let step = 0; step < MAX_STEPS && entries.touches(id) !== 0; step++) {
      entries.setTouches(id, 0);
      const newer = entries.newer(id);
      id = newer === 0 ? entries.oldest[Queue.main] : newer;
    }
    this.hand = id;
    return id;
  }

  leaving(id: number): void {
    if (this.hand === id) this.hand = this.#entries.newer(id);
  }

  grew(): void {}
}

/**
 * Yang, Zhang, Qiu, Yue, Rashmi: FIFO Queues are All You Need for Cache Eviction, SOSP 2023, algorithm 1. A new entry
 * starts in the small queue, which has a tenth of the memory. If it was accessed twice there, it moves to the main
 * queue. Otherwise it is evicted, and the engine remembers its key (`Ghosts`). An entry with a remembered key starts in
 * the main queue. In the main queue, each access keeps an entry for another round.
 */
class S3Fifo implements Eviction {
  readonly maxTouches = 3;
  hand = 0;
  readonly #host: EvictionHost;
  #smallBytes = 0;

  constructor(host: EvictionHost) {
    this.#host = host;
  }

  victim(): number {
    const { entries, maxBytes } = this.#host;
    let step = 0;
    if (entries.counts[Queue.main] === 0 || this.#smallBytes * 10 >= maxBytes) {
      for (let id = entries.oldest[Queue.small]; id !== 0; id = entries.oldest[Queue.small]) {
        if (entries.touches(id) < 2 || step++ >= MAX_STEPS) return id;
        this.#smallBytes -= this.#host.sizeOf(id);
        entries.unlink(id);
        entries.push(id, Queue.main);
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

  leaving(id: number, bytes: number): void {
    this.grew(id, -bytes);
  }

  grew(id: number, bytes: number): void {
    if ((this.#host.entries.bits(id) & Bit.small) !== 0) this.#smallBytes += bytes;
  }
}
