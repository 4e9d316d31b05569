// Decides which budget each namespace counts against, and evicts what exceeds it.
//
// A node never holds more than the limits that its application has set so far. Example: a node with room for 1,000 keys
// starts, and keeps 1,000 of its peer's 3,000 products. The application then opens `products` with a limit of 10,000,
// and the node fetches the others again (`refetch.ts`). A declared namespace has its limits from the start.

import type { EvictReason } from '../record/entry.ts';
import { Budget, type Limits } from './budget.ts';
import type { EntriesOptions } from './entries-options.ts';
import type { Slots } from './slots.ts';
import type { Space } from './space.ts';

export class Budgets {
  /** The budget of all namespaces that have no limits of their own. */
  #shared: Budget;
  /** The budgets of the declared namespaces. They outlive a namespace that is closed and freed. */
  readonly #declared = new Map<string, Budget>();
  readonly #options: EntriesOptions;
  readonly #slots: Slots;
  readonly #evict: (slot: number, cause: EvictReason) => void;

  constructor(options: EntriesOptions, slots: Slots, evict: (slot: number, cause: EvictReason) => void) {
    this.#options = options;
    this.#slots = slots;
    this.#evict = evict;
    this.#shared = this.#create(options);
    for (const [name, limits] of options.namespaces ?? []) this.#declared.set(name, this.#create(limits));
    // The total number of entries can exceed the cache's `maxKeys`.
    if (this.#declared.size > 0) slots.unlimit();
  }

  get shared(): Budget {
    return this.#shared;
  }

  /** Returns the budget whose limits apply to a namespace. */
  of(space: Space): Budget {
    return space.budget ?? this.#declared.get(space.name) ?? this.#shared;
  }

  /** Whether the shared budget, the declared ones and those of these namespaces have all reached their limits. */
  areFull(spaces: Iterable<Space>): boolean {
    for (const space of spaces) if (!this.of(space).isFull) return false;
    return this.#shared.isFull && [...this.#declared.values()].every((budget) => budget.isFull);
  }

  /**
   * Gives a namespace a budget of its own. Its entries no longer count towards the limits of the cache. Returns false
   * if it already had these limits.
   */
  limit(space: Space, limits: Limits): boolean {
    const previous = this.of(space);
    if (this.#isOwn(previous) && previous.hasLimits(limits)) return false;
    // The total number of entries can now exceed the cache's `maxKeys`.
    this.#slots.unlimit();
    this.#move(space, this.#create(limits));
    return true;
  }

  /** Passes the limits of a closed namespace on to its replacement, which may already hold the writes of peers. */
  inherit(closed: Space, replacement: Space): void {
    if (this.#isOwn(closed.budget) && !this.#isOwn(replacement.budget)) this.#move(replacement, closed.budget);
  }

  /** Evicts entries until a budget is within its limits. */
  enforce(budget: Budget, sparedSlot: number): void {
    for (let cause = budget.excess; cause !== undefined; cause = budget.excess)
      this.#evict(budget.policy.victim(sparedSlot), cause);
  }

  /** Drops all references to entries. */
  release(): void {
    this.#declared.clear();
    this.#shared = this.#create(this.#options);
  }

  #create(limits: Limits): Budget {
    return new Budget(this.#options.createPolicy(this.#slots, limits.maxKeys), limits);
  }

  #isOwn(budget: Budget | undefined): budget is Budget {
    return budget !== undefined && budget !== this.#shared;
  }

  /** Moves a namespace to another budget, and evicts what exceeds that budget. */
  #move(space: Space, budget: Budget): void {
    // The order of the slots is roughly the order of arrival.
    const moved = Int32Array.from(space.index.slots()).sort();
    const previous = this.of(space);
    for (const slot of moved) {
      previous.policy.removed(slot);
      budget.policy.inserted(slot);
    }
    previous.count -= moved.length;
    previous.bytes -= space.bytes;
    budget.count += moved.length;
    budget.bytes += space.bytes;
    space.budget = budget;
    // Evict oversized entries first, so that they do not push out all the others.
    for (const slot of moved)
      if (budget.freeBytes < 0 && !budget.mayEvictFor(this.#slots.sizes[slot]!)) this.#evict(slot, 'maxBytes');
    // Nothing was just written, so spare an arbitrary entry.
    this.enforce(budget, moved.findLast((slot) => this.#slots.keyAt(slot) !== undefined) ?? -1);
  }
}
