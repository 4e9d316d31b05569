import type { ExpiryTree } from '../expiry/expiry-tree.ts';
import { Bit, type Entries, Queue } from '../records/entries.ts';
import type { AccessPeriods } from './access-periods.ts';

/**
 * Maximum number of accessed entries that a write skips before it evicts the next one. The published SIEVE and S3-FIFO
 * algorithms can visit the whole queue if all entries were accessed. 4,096 steps take less than a millisecond, and the
 * limit is rarely reached.
 */
export const MAX_STEPS = 4096;

/** The maximum number of entries that one eviction migrates out of a previous policy's small queue. */
const MAX_MIGRATED_ENTRIES = 64;

/** The parts of the keyspace that a policy uses. */
export interface EvictionHost {
  readonly entries: Entries;
  readonly periods: AccessPeriods;
  readonly maxBytes: number;
  readonly liveBytes: number;
  /** Logical bytes of the entries that have an expiry time. */
  readonly expiringBytes: number;
  /** The adjustment to the small queue's default size. */
  readonly extraSmallBytes: number;
  readonly expiry: Pick<ExpiryTree, 'first'>;
  /** Logical bytes of an entry. */
  sizeOf(id: number): number;
}

/**
 * Chooses the entries to evict. The choice depends only on the entries, their order and their bits, which are
 * replicated state. The keyspace removes them.
 *
 * Each entry is in the main queue or the small queue. Depending on the policy, the small queue holds new entries or
 * entries without a TTL. A touch is an access that is recorded in the replicated state.
 */
export abstract class Eviction {
  /** The cap on an entry's access count before version 4, or 0 if the policy ignores accesses. */
  readonly maxTouches: number = 1;
  /** Whether new keys start in the small queue, and those that are evicted from it are remembered. */
  readonly hasGhosts: boolean = false;
  /** The next entry that SIEVE checks, or 0 for the oldest. Replicated state. */
  hand = 0;
  /** Logical bytes of the entries in the small queue. */
  smallBytes: number;
  protected readonly host: EvictionHost;

  constructor(host: EvictionHost, smallBytes: number) {
    this.host = host;
    this.smallBytes = smallBytes;
  }

  /**
   * Returns the entry to evict. An evictable entry must exist. May move other entries and reset their access counts.
   */
  abstract selectVictim(): number;

  /** Whether another access would change when the entry is evicted. Only such reads are worth recording in the log. */
  needsTouch(id: number): boolean {
    return this.host.entries.touches(id) < this.maxTouches;
  }

  /** Records an access in the replicated state. */
  touch(id: number): void {
    const { entries } = this.host;
    const touches = entries.touches(id);
    if (touches < this.maxTouches) entries.setTouches(id, touches + 1);
  }

  /** Must be called before an entry is removed. */
  beforeRemove(id: number, bytes: number): void {
    if (this.hand === id) this.hand = this.host.entries.newer(id);
    this.onResize(id, -bytes);
  }

  /** Must be called after an entry is added or its size changes by `bytes`. */
  onResize(id: number, bytes: number): void {
    if ((this.host.entries.bits(id) & Bit.small) !== 0) this.smallBytes += bytes;
  }

  /** Must be called when an entry gains or loses its expiry time. */
  onExpiryChange(_id: number): void {}

  /**
   * Records an access by moving the entry to the newest end of the main queue. Any access mark set by an earlier
   * eviction version is kept, because unused entries that are still marked would otherwise outlive this one.
   */
  protected moveToNewest(id: number): void {
    this.continueAtHand();
    if (this.host.entries.newest[Queue.main] !== id) this.move(id, Queue.main);
    this.host.periods.noteAccess(id);
  }

  /** For policies with two queues: the queue that exceeds its share of the memory. */
  protected oversizedQueue(): Queue {
    const { entries, maxBytes, extraSmallBytes } = this.host;
    // The small queue's share is a quarter of the limit, plus `extraSmallBytes`.
    const isSmall = entries.counts[Queue.main] === 0 || (this.smallBytes - extraSmallBytes) * 4 > maxBytes;
    return isSmall ? Queue.small : Queue.main;
  }

  /** Makes an entry the newest one of a queue, and optionally sets its access count. */
  protected move(id: number, queue: Queue, touches?: number): void {
    const { entries } = this.host;
    // Read the size only if the queue changes, because reading the record usually causes a CPU cache miss.
    const bytes = entries.queue(id) === queue ? 0 : this.host.sizeOf(id);
    this.beforeRemove(id, bytes);
    entries.unlink(id);
    entries.push(id, queue, touches);
    this.onResize(id, bytes);
  }

  /**
   * After a switch from SIEVE, resumes where its hand stopped. The entries behind the hand are the oldest and have lost
   * their access counts, so they would otherwise be evicted first even though they are in use.
   */
  protected continueAtHand(): void {
    if (this.hand === 0) return;
    this.host.entries.rotateTo(this.hand);
    this.hand = 0;
  }

  /** For single-queue policies: migrates some of the entries that a previous policy left in the small queue. */
  protected migrateSmallQueue(): void {
    const { oldest } = this.host.entries;
    for (let step = 0; step < MAX_MIGRATED_ENTRIES && oldest[Queue.small] !== 0; step++)
      this.move(oldest[Queue.small], Queue.main);
  }
}

/** Evicts the oldest entry. Also used for `none`, which evicts nothing. */
export class Fifo extends Eviction {
  override readonly maxTouches = 0;

  selectVictim(): number {
    this.migrateSmallQueue();
    return this.host.entries.oldest[Queue.main];
  }
}
