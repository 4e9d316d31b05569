// Decides which budget each namespace counts against, and evicts what exceeds it.
//
// Example: a node with room for 1,000 keys starts, and receives 300 sessions and 3,000 products. Only then does the
// application open `products` with a limit of 10,000. Until it has done so, the products count against a provisional
// budget, so they evict nothing. What a peer or a file holds was within limits, but later writes can be of any size. So
// once the initial data has arrived, the provisional budget may grow only by the cache's `maxBytes`.

import type { EvictReason } from '../record/entry.js';
import { Budget, type Limits } from './budget.js';
import type { EntriesOptions } from './entries-options.js';
import { maxSlots, type Slots } from './slots.js';
import type { Space } from './space.js';

/** The entries of the namespaces whose limits the application has not yet had the time to set. */
interface Provisional {
  readonly budget: Budget;
  readonly spaces: Set<Space>;
  /** The monotonic time at which these namespaces move to the shared budget. */
  untilMs: number;
  /** Writes that would exceed this size are dropped. Infinity while the initial data is arriving. */
  ceilingBytes: number;
}

export class Budgets {
  /** The budget of all namespaces that have no limits of their own. */
  #shared: Budget;
  #provisional: Provisional | undefined;
  readonly #options: EntriesOptions;
  readonly #slots: Slots;
  readonly #evict: (slot: number, cause: EvictReason) => void;

  constructor(options: EntriesOptions, slots: Slots, evict: (slot: number, cause: EvictReason) => void) {
    this.#options = options;
    this.#slots = slots;
    this.#evict = evict;
    this.#shared = this.#create(options);
  }

  /** Whether the shared budget has reached its limits. Namespaces with their own limits are not considered. */
  get isFull(): boolean {
    return this.#shared.isFull;
  }

  /** Returns the budget whose limits apply to the next write to a namespace. */
  of(space: Space): Budget {
    const provisional = this.#provisional?.budget;
    if (space.budget !== undefined && space.budget !== provisional) return space.budget;
    return provisional === undefined || space.isOpen ? this.#shared : provisional;
  }

  /** Chooses the budget of a namespace before its first entry is stored. */
  assign(space: Space): Budget {
    const budget = this.of(space);
    if (budget === this.#provisional?.budget) {
      this.#provisional.spaces.add(space);
      this.#slots.unlimit();
    }
    return budget;
  }

  /** Gives a namespace a budget of its own. Its entries no longer count towards the limits of the cache. */
  limit(space: Space, limits: Limits): void {
    if (this.#isOwn(space.budget) && space.budget.hasLimits(limits)) return;
    // The total number of entries can now exceed the cache's `maxKeys`.
    this.#slots.unlimit();
    this.#move(space, this.#create(limits));
  }

  /** Passes the limits of a closed namespace on to its replacement, which may already hold the writes of peers. */
  inherit(closed: Space, replacement: Space): void {
    if (this.#isOwn(closed.budget) && !this.#isOwn(replacement.budget)) this.#move(replacement, closed.budget);
  }

  /**
   * Until `untilMs`, keeps the namespaces that receive their first entry before the application opens them out of the
   * shared budget. Together, they may hold `maxBytes`.
   */
  defer(untilMs: number, maxBytes: number): void {
    const budget = this.#provisional?.budget ?? this.#create({ maxKeys: maxSlots >> 1, maxBytes });
    const spaces = this.#provisional?.spaces ?? new Set();
    this.#provisional = { budget, spaces, untilMs, ceilingBytes: Number.POSITIVE_INFINITY };
  }

  /** Lets the provisional budget grow by at most the cache's `maxBytes`, until the next call of `defer`. */
  limitGrowth(): void {
    const provisional = this.#provisional;
    if (provisional === undefined) return;
    provisional.ceilingBytes = Math.min(provisional.ceilingBytes, provisional.budget.bytes + this.#options.maxBytes);
  }

  /**
   * Whether a write must be dropped because the provisional budget cannot grow. Evicting instead would let one namespace
   * displace another that its limits will protect.
   */
  exceedsCeiling(space: Space, key: string, bytes: number): boolean {
    if (this.#provisional === undefined || this.of(space) !== this.#provisional.budget) return false;
    const slot = space.index.find(key);
    const replacedBytes = slot < 0 ? 0 : this.#slots.sizes[slot]!;
    return this.#provisional.budget.bytes + bytes - replacedBytes > this.#provisional.ceilingBytes;
  }

  /** Evicts entries after a write until the namespace's budget is within its limits. Spares the written entry. */
  enforce(space: Space, writtenSlot: number): void {
    if (space.budget === this.#provisional?.budget && space.isOpen) this.#move(space, this.#shared, writtenSlot);
    else this.#evictExcess(space.budget!, writtenSlot);
  }

  /**
   * Moves namespaces from the provisional to the shared budget. Opening a namespace does not do that immediately,
   * because a second call may still set its limits.
   */
  tick(nowMs: number): void {
    if (this.#provisional === undefined) return;
    const { spaces, untilMs } = this.#provisional;
    for (const space of spaces) if (space.isOpen || space.isFreed) this.#move(space, this.#shared);
    if (nowMs < untilMs) return;
    // An unopened namespace may hold bulk data from an earlier release. It may use free memory, but evicts nothing.
    for (const space of [...spaces].sort((a, b) => a.bytes - b.bytes))
      for (const slot of this.#transfer(space, this.#shared)) {
        const cause = this.#shared.excess;
        if (cause !== undefined) this.#evict(slot, cause);
      }
    this.#provisional = undefined;
  }

  /** Drops all references to entries. */
  release(): void {
    this.#shared = this.#create(this.#options);
    this.#provisional = undefined;
  }

  #create(limits: Limits): Budget {
    return new Budget(this.#options.createPolicy(this.#slots, limits.maxKeys), limits);
  }

  #isOwn(budget: Budget | undefined): budget is Budget {
    return budget !== undefined && budget !== this.#shared && budget !== this.#provisional?.budget;
  }

  /** Moves a namespace to another budget, and evicts what exceeds that budget. */
  #move(space: Space, budget: Budget, writtenSlot = -1): void {
    const moved = this.#transfer(space, budget);
    // Evict oversized entries first, so that they do not push out all the others.
    for (const slot of moved)
      if (budget.freeBytes < 0 && slot !== writtenSlot && !budget.mayEvictFor(this.#slots.sizes[slot]!))
        this.#evict(slot, 'maxBytes');
    // If nothing was just written, spare an arbitrary entry.
    const isStored = (slot: number): boolean => this.#slots.keyAt(slot) !== undefined;
    this.#evictExcess(budget, writtenSlot >= 0 ? writtenSlot : (moved.findLast(isStored) ?? -1));
  }

  /** Counts a namespace's entries against another budget. Returns their slots, roughly in the order of arrival. */
  #transfer(space: Space, budget: Budget): Int32Array {
    const moved = Int32Array.from(space.index.slots()).sort();
    const previous = space.budget;
    for (const slot of moved) {
      previous!.policy.removed(slot);
      budget.policy.inserted(slot);
    }
    if (previous !== undefined) {
      previous.count -= moved.length;
      previous.bytes -= space.bytes;
    }
    budget.count += moved.length;
    budget.bytes += space.bytes;
    space.budget = budget;
    const wasProvisional = this.#provisional?.spaces.delete(space) === true;
    if (wasProvisional && Number.isFinite(this.#provisional!.ceilingBytes)) this.limitGrowth();
    return moved;
  }

  #evictExcess(budget: Budget, sparedSlot: number): void {
    for (let cause = budget.excess; cause !== undefined; cause = budget.excess)
      this.#evict(budget.policy.victim(sparedSlot), cause);
  }
}
