import type { Clock } from '../time/clock.ts';

export interface SharedBudgetOptions {
  /** Limit for all clients together. */
  readonly maxBytes: number;
  /** How long a client may stall while others are waiting for memory before it is evicted. Default 5,000 ms. */
  readonly stallMs?: number;
  /**
   * Whether the server stops reading from a client that is waiting for memory. Such a client is not responsible for the
   * stall, and is not evicted. Default false.
   */
  readonly pausesWaiting?: boolean;
  readonly clock: Clock;
}

interface PendingReservation {
  readonly bytes: number;
  readonly settle: (isGranted: boolean) => void;
}

const defaultStallMs = 5_000;
const tickMs = 1_000;
/**
 * A client that holds less than 1/`minEvictionDivisor` of the budget is not evicted, because that would free too little
 * memory.
 */
const minEvictionDivisor = 16_384;
/** How many shares may exceed the limit at a time: the one that has waited longest, and the most recent arrival. */
const maxOverLimitShares = 2;

/**
 * Memory that all clients of a server share. A client may hold as many bytes as are free for the others (the dynamic
 * threshold of Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998). So a
 * single client can use half of the budget, and even a hundred greedy clients leave something for a new one.
 *
 * A client that needs more waits. If the budget is full, the client that has waited longest and the most recent arrival
 * may both exceed the limit, because incomplete requests could otherwise deadlock. While clients are waiting, those
 * that make no progress are evicted, starting with the client that has been stalled longest.
 */
export class SharedBudget {
  #maxBytes: number;
  readonly pausesWaiting: boolean;
  readonly #stallTicks: number;
  readonly #clock: Clock;
  readonly #holders = new Set<Share>();
  /** Shares that are waiting for memory, oldest first. */
  readonly #waitingShares = new Set<Share>();
  /** Shares that were allowed to exceed the limit. */
  readonly #overLimit = new Set<Share>();
  #usedBytes = 0;
  #stopTicks: (() => void) | undefined;
  #cancelAdmission: (() => void) | undefined;
  /** A coarse clock for stall detection. It pauses while no client is waiting and at least half the budget is free. */
  ticks = 0;

  constructor(options: SharedBudgetOptions) {
    this.#maxBytes = options.maxBytes;
    this.pausesWaiting = options.pausesWaiting ?? false;
    this.#stallTicks = Math.max(1, Math.round((options.stallMs ?? defaultStallMs) / tickMs));
    this.#clock = options.clock;
  }

  get maxBytes(): number {
    return this.#maxBytes;
  }

  /** Changes the limit. Clients keep what they hold. */
  resize(maxBytes: number): void {
    this.#maxBytes = maxBytes;
    if (this.#waitingShares.size > 0) this.#admitSoon();
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /**
   * Creates a share for a client. `evict` is called at most once, and must cancel the work that holds the memory and
   * close the share. `hasReadAll` returns whether no output is waiting for the client to read it.
   */
  open(evict: () => void, hasReadAll?: () => boolean): Share {
    return new Share(this, evict, hasReadAll);
  }

  /** Records that a share's size changed by `bytes`. Only `Share` calls this method, `fits`, `wait` and `closed`. */
  changed(share: Share, bytes: number): void {
    this.#usedBytes += bytes;
    if (share.bytes > 0) this.#holders.add(share);
    else this.#holders.delete(share);
    if (bytes < 0 && this.#waitingShares.size > 0) this.#admitSoon();
    if (this.#usedBytes * 2 > this.#maxBytes) this.#startTicks();
  }

  /** Whether the share would still hold no more than remains free. Anything fits into an unused budget. */
  fits(share: Share, bytes: number): boolean {
    return this.#usedBytes === 0 || share.bytes + bytes <= this.#maxBytes - this.#usedBytes - bytes;
  }

  /** Queues a share that has a pending reservation. */
  wait(share: Share): void {
    this.#waitingShares.add(share);
    this.#startTicks();
    this.#admitSoon();
  }

  /** Removes a closed share from the queue. */
  closed(share: Share): void {
    this.#waitingShares.delete(share);
  }

  /** Batches changes for one millisecond, because `#admit` scans every waiting share. */
  #admitSoon(): void {
    this.#cancelAdmission ??= this.#clock.after(1, () => this.#admit());
  }

  /** Grants the pending reservations that fit, then lets up to two shares exceed the limit to avoid deadlock. */
  #admit(): void {
    this.#cancelAdmission?.();
    this.#cancelAdmission = undefined;
    // Once the budget is within its limit again, other shares get their turn to exceed it.
    if (this.#usedBytes <= this.#maxBytes) this.#overLimit.clear();
    // An empty share loses its permission to exceed the limit. Check this here rather than whenever a share becomes
    // empty, because a client releases the memory reserved for a reply and immediately holds it again as unread output.
    for (const share of this.#overLimit) if (share.bytes === 0) this.#overLimit.delete(share);
    for (const share of this.#waitingShares) {
      if (this.#usedBytes >= this.#maxBytes) break;
      while (share.next && this.fits(share, share.next.bytes)) share.admit();
      if (!share.next) this.#waitingShares.delete(share);
    }
    // Keep granting memory to the shares that may exceed the limit. A request of unknown size needs room several times,
    // and frees nothing until it is complete.
    if (this.pausesWaiting) for (const share of this.#overLimit) this.#grantNext(share);
    if (this.#waitingShares.size === 0 || this.#overLimit.size >= maxOverLimitShares) return;
    const eligible = [...this.#waitingShares].filter(
      (share) => !this.#overLimit.has(share) && this.#isMakingProgress(share),
    );
    for (const share of new Set([eligible[0], eligible.at(-1)])) {
      if (!share || this.#overLimit.size >= maxOverLimitShares) continue;
      this.#overLimit.add(share);
      this.#grantNext(share);
    }
  }

  /** Grants a share's oldest pending reservation regardless of the limit, and dequeues the share if it has no other. */
  #grantNext(share: Share): void {
    share.admit();
    if (!share.next) this.#waitingShares.delete(share);
  }

  /** Whether a client is active enough to exceed the limit. A stalled client must not be granted more memory. */
  #isMakingProgress(share: Share): boolean {
    return this.pausesWaiting || share.bytes === 0 || share.isStarved || this.ticks - share.movedAt <= 1;
  }

  #startTicks(): void {
    this.#stopTicks ??= this.#clock.every(tickMs, () => this.#tick());
  }

  #tick(): void {
    this.ticks++;
    if (this.#waitingShares.size > 0) this.#evictStalled();
    else if (this.#usedBytes * 2 <= this.#maxBytes) {
      this.#stopTicks?.();
      this.#stopTicks = undefined;
    }
  }

  #isEvictable(share: Share): boolean {
    const isStalled = this.ticks - share.movedAt >= this.#stallTicks;
    const isPausedByServer = share.isPaused || (this.pausesWaiting && share.next !== undefined);
    const isWorthEvicting = share.bytes * minEvictionDivisor >= this.#maxBytes;
    return isStalled && !isPausedByServer && isWorthEvicting;
  }

  /** Evicts stalled clients, longest stall first, until no share is waiting for memory. */
  #evictStalled(): void {
    const stalled = [...this.#holders]
      .filter((share) => this.#isEvictable(share))
      .sort((a, b) => a.movedAt - b.movedAt);
    // Retry the waiting shares before each eviction, because the previous eviction may have freed enough.
    for (const share of stalled) {
      this.#admit();
      if (this.#waitingShares.size === 0) return;
      share.evict();
    }
    this.#admit();
  }
}

/**
 * The part of a `SharedBudget` that one client holds. Reserve memory with `take`, `wait` or `hold`, and release it with
 * `give`. Call `moved` whenever the client makes progress, or it may be evicted as stalled.
 */
export class Share {
  readonly #budget: SharedBudget;
  readonly #evict: () => void;
  readonly #hasReadAll: (() => boolean) | undefined;
  /** The reservations that are waiting for memory, oldest first. */
  readonly #pendingReservations: PendingReservation[] = [];
  #bytes = 0;
  #isClosed = false;
  /** The tick at which the client last made progress. */
  movedAt: number;
  #isPaused = false;

  constructor(budget: SharedBudget, evict: () => void, hasReadAll?: () => boolean) {
    this.#budget = budget;
    this.#evict = evict;
    this.#hasReadAll = hasReadAll;
    this.movedAt = budget.ticks;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether the client has disconnected or been evicted. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the server has stopped reading from the client for another reason. A paused client is not evicted. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  set isPaused(isPaused: boolean) {
    this.#isPaused = isPaused;
    this.moved();
  }

  /**
   * Whether the client has read everything and is waiting for memory. It can still hold memory for later responses of
   * its pipeline, which cannot be sent before the one that is waiting.
   */
  get isStarved(): boolean {
    return this.next !== undefined && this.#hasReadAll?.() === true;
  }

  /** This share's oldest pending reservation. */
  get next(): PendingReservation | undefined {
    return this.#pendingReservations[0];
  }

  /** Whether there is room for this number of additional bytes. */
  fits(bytes: number): boolean {
    return this.#pendingReservations.length === 0 && this.#budget.fits(this, bytes);
  }

  /** Whether the given `bytes` are the only memory in use. If so, the reservation may grow to any size. */
  isOnly(bytes: number): boolean {
    return this.#pendingReservations.length === 0 && this.#budget.usedBytes === bytes;
  }

  /** Reserves memory if there is enough. Returns whether it did. */
  take(bytes: number): boolean {
    if (!this.fits(bytes)) return false;
    this.hold(bytes);
    return true;
  }

  /** Reserves memory as soon as there is enough. Resolves with false if the share is closed first. */
  wait(bytes: number): Promise<boolean> {
    if (this.#isClosed) return Promise.resolve(false);
    return new Promise((settle) => {
      this.#pendingReservations.push({ bytes, settle });
      this.#budget.wait(this);
    });
  }

  /** Reserves memory for existing data, regardless of the limit. */
  hold(bytes: number): void {
    if (this.#isClosed || bytes === 0) return;
    this.#bytes += bytes;
    this.#budget.changed(this, bytes);
  }

  /** Releases reserved memory. */
  give(bytes: number): void {
    if (this.#isClosed || bytes === 0) return;
    this.#bytes -= bytes;
    this.moved();
    this.#budget.changed(this, -bytes);
  }

  /** Moves some bytes to a new share, for work that continues if this one is closed. That share is never evicted. */
  split(bytes: number): Share {
    const other = this.#budget.open(() => {});
    other.isPaused = true;
    other.hold(bytes);
    this.give(bytes);
    return other;
  }

  /** Records progress: the client has sent or read data. */
  moved(): void {
    this.movedAt = this.#budget.ticks;
  }

  /** Releases all memory. Pending `wait` calls resolve with false. */
  close(): void {
    if (this.#isClosed) return;
    this.give(this.#bytes);
    this.#isClosed = true;
    this.#budget.closed(this);
    for (const { settle } of this.#pendingReservations.splice(0)) settle(false);
  }

  /** Grants the oldest pending reservation. Only `SharedBudget` calls this method and `evict`. */
  admit(): void {
    const next = this.#pendingReservations.shift();
    if (!next) return;
    this.hold(next.bytes);
    this.moved();
    next.settle(true);
  }

  /** Cancels the client's work, and closes the share. */
  evict(): void {
    if (this.#isClosed) return;
    this.#evict();
    this.close();
  }
}
