/**
 * Checks whether a history is linearizable: whether there is an order of its operations that is possible for a
 * sequential object, if each operation takes effect at one moment between its request and its response.
 *
 * The algorithm is that of Wing and Gong (Testing and verifying concurrent objects, JPDC 1993), in the form of Lowe's
 * just-in-time linearization with a cache of configurations (Testing for linearizability, CCPE 2017). It reads the
 * events of the history in order. A *configuration* is one possible result of the events so far: the state of the
 * object, and the operations in progress that have already taken effect. At each response, the search extends every
 * configuration in which this operation has not taken effect yet: it tries all orders in which operations in progress
 * can take effect until this one has. Configurations for which that is impossible are removed. If none is left, the
 * history is not linearizable, and the events so far are the shortest prefix that shows it. Only the current
 * configurations are stored, so the memory depends on the concurrency, not on the length of the history.
 *
 * Three rules reduce the number of configurations without losing a result:
 *
 * 1. *Free operations.* If an operation in progress would not change the state, such as a read with a matching result,
 *    it is marked as free, and not applied. If its response arrives while it is free, it took effect here.
 * 2. *Dominance.* One configuration dominates another with the same state if it has applied no additional operation,
 *    and if every operation that is applied or free in the other one is also applied or free here. The other one is
 *    removed. This includes operations without a response, which may never take effect. Of equal ones, the oldest is
 *    applied first. (Lowe's cache covers the case of equal configurations.)
 * 3. *Blur.* States that no future read can distinguish are combined, if the model supports it (`Model.blur`).
 *    Otherwise, ten concurrent appends before a put would give ten factorial states.
 */
import type { Operation } from '../history.ts';
import type { Model } from './model.ts';

/** The history has too much concurrency for the limits of memory or time. */
export class SearchLimitError extends Error {
  override readonly name = 'SearchLimitError';
}

export interface SearchLimits {
  /**
   * Maximum number of configurations at one moment. Above it, the search throws a `SearchLimitError`. Default 100,000.
   */
  readonly maxConfigurations?: number;
  /** Maximum number of comparisons between configurations, which take some ten nanoseconds each. Default 2^30. */
  readonly maxComparisons?: number;
}

export interface SearchOptions<State> extends SearchLimits {
  /**
   * Remaining steps, which several searches can share. Each attempt to continue reduces the number according to its
   * cost. The search gives up at 0. Default: no limit.
   */
  readonly steps?: { left: number };
  /** Possible states at the start. Default: that of the model. */
  readonly initialStates?: readonly State[];
  /** Called after each event with the possible states of the object. */
  readonly onEvent?: (position: number, states: () => State[]) => void;
}

/** One possible result of the events so far. The bits are slots of operations in progress that will be answered. */
interface Configuration<State> {
  readonly state: State;
  /** Operations that were applied. */
  readonly done: bigint;
  /** Operations that were applied or are free. Invariant: a superset of `done`. */
  readonly covered: bigint;
  /** Applied operations without a response. Bit n is the n-th such operation, in the order of requests. */
  readonly used: bigint;
}

interface Event<Action> {
  readonly position: number;
  readonly isReturn: boolean;
  readonly isRead: boolean;
  readonly operation: Operation<Action>;
}

/**
 * Checks `operations`, which must belong to one key. Returns undefined if they are linearizable. Otherwise returns the
 * first operation whose response is impossible: up to this response, no order explains the results of all operations,
 * and up to any earlier one there is an order.
 */
export function findUnexplained<State, Action>(
  model: Model<State, Action>,
  operations: readonly Operation<Action>[],
  options: SearchOptions<State> = {},
): Operation<Action> | undefined {
  const events = eventsOf(model, operations);
  const search = new Search(model, events, options);
  for (const event of events) {
    if (!search.take(event)) return event.operation;
    options.onEvent?.(event.position, () => search.states());
  }
  return undefined;
}

function eventsOf<State, Action>(
  model: Model<State, Action>,
  operations: readonly Operation<Action>[],
): Event<Action>[] {
  const events: Event<Action>[] = [];
  for (const operation of operations) {
    const isRead = model.isReadOnly(operation.action);
    // A read without a response gives no information.
    if (operation.returnedAt === undefined && isRead) continue;
    events.push({ position: operation.invokedAt, isReturn: false, isRead, operation });
    if (operation.returnedAt !== undefined)
      events.push({ position: operation.returnedAt, isReturn: true, isRead, operation });
  }
  return events.sort((a, b) => a.position - b.position);
}

/** An operation in progress. `bit` is its position in `done`, or in `used` if it has no response. */
interface Pending<Action> {
  readonly action: Action;
  readonly isRead: boolean;
  readonly isOpen: boolean;
  readonly bit: bigint;
  /** For an operation without a response, the bit of the previous equal one, which must be applied first. Else 0. */
  readonly after: bigint;
}

class Search<State, Action> {
  readonly #model: Model<State, Action>;
  readonly #budget: Budget;
  #configurations: ConfigurationSet<State>;
  readonly #pending = new Map<Operation<Action>, Pending<Action>>();
  /** Operations that will be answered, at the index of their bit. */
  readonly #slots: (Pending<Action> | undefined)[] = [];
  /** Read-only actions that have not started. The next one is last. */
  readonly #readsToCome: Action[];
  readonly #lastOpen = new Map<string, bigint>();
  #openCount = 0;
  readonly #steps: { left: number };

  constructor(model: Model<State, Action>, events: readonly Event<Action>[], options: SearchOptions<State>) {
    this.#model = model;
    this.#steps = options.steps ?? { left: Number.POSITIVE_INFINITY };
    this.#budget = {
      configurations: options.maxConfigurations ?? 100_000,
      comparisons: options.maxComparisons ?? 2 ** 30,
    };
    this.#readsToCome = events
      .filter(({ isRead, isReturn }) => isRead && !isReturn)
      .map(({ operation }) => operation.action)
      .reverse();
    this.#configurations = this.#emptySet();
    for (const state of options.initialStates ?? [model.initial])
      this.#configurations.add({ state, done: 0n, covered: 0n, used: 0n });
  }

  /** Returns false if no configuration is left. */
  take({ operation, isReturn, isRead }: Event<Action>): boolean {
    if (isReturn) this.#return(operation);
    else this.#invoke(operation, isRead);
    return this.#configurations.size > 0;
  }

  states(): State[] {
    return this.#configurations.states();
  }

  #invoke(operation: Operation<Action>, isRead: boolean): void {
    const { action } = operation;
    if (operation.returnedAt === undefined) {
      const kind = this.#model.describe(action);
      const bit = 1n << BigInt(this.#openCount++);
      this.#pending.set(operation, { action, isRead, isOpen: true, bit, after: this.#lastOpen.get(kind) ?? 0n });
      this.#lastOpen.set(kind, bit);
      return;
    }
    let slot = this.#slots.indexOf(undefined);
    if (slot < 0) slot = this.#slots.length;
    const pending = { action, isRead, isOpen: false, bit: 1n << BigInt(slot), after: 0n };
    this.#slots[slot] = pending;
    this.#pending.set(operation, pending);
    if (isRead) this.#readsToCome.pop();
    const next = this.#emptySet();
    for (const each of this.#configurations)
      next.add(this.#isFree(each.state, pending) ? { ...each, covered: each.covered | pending.bit } : each);
    this.#configurations = next;
  }

  #return(operation: Operation<Action>): void {
    const pending = this.#pending.get(operation)!;
    const { bit, isRead } = pending;
    const survivors = this.#emptySet();
    const seen = this.#emptySet();
    const queue: Configuration<State>[] = [];
    const visit = (configuration: Configuration<State>, coveredBefore: bigint): void => {
      const { state, done, covered, used } = configuration;
      // The operation was applied, or has just become free. Further steps can follow when they are needed.
      if ((done & bit) !== 0n || (covered & ~coveredBefore & bit) !== 0n)
        survivors.add({ state, done: done & ~bit, covered: covered & ~bit, used });
      // A free operation that is not a read can also be applied, if this makes a difference.
      if ((done & bit) !== 0n || (isRead && (covered & bit) !== 0n)) return;
      if (seen.add(configuration)) queue.push(configuration);
    };
    for (const each of this.#configurations) visit(this.#settled(each.state, each.done, each.covered, each.used), 0n);
    for (let from = queue.pop(); from !== undefined; from = queue.pop()) {
      // The cost of a step increases with the number of bits.
      this.#count(this.#pending.size * (1 + (this.#openCount >> 6)));
      for (const next of this.#pending.values()) {
        if (next.isRead || ((next.isOpen ? from.used : from.done) & next.bit) !== 0n) continue;
        if (next.after !== 0n && (from.used & next.after) === 0n) continue;
        const state = this.#model.step(from.state, next.action);
        if (state === undefined || state === from.state) continue;
        const done = next.isOpen ? from.done : from.done | next.bit;
        const used = next.isOpen ? from.used | next.bit : from.used;
        visit(this.#settled(state, done, from.covered | done, used), from.covered);
      }
    }
    this.#configurations = survivors;
    this.#pending.delete(operation);
    this.#slots[this.#slots.indexOf(pending)] = undefined;
  }

  #count(steps: number): void {
    this.#steps.left -= steps;
    if (this.#steps.left < 0) throw new SearchLimitError('too much concurrency to judge with the remaining steps');
  }

  /** Creates a configuration: blurs its state, and marks the free operations. */
  #settled(state: State, done: bigint, covered: bigint, used: bigint): Configuration<State> {
    this.#count(this.#slots.length);
    if (this.#model.blur !== undefined) {
      this.#count(this.#readsToCome.length);
      state = this.#model.blur(state, this.#observations());
    }
    for (const pending of this.#slots)
      if (pending !== undefined && (covered & pending.bit) === 0n && this.#isFree(state, pending))
        covered |= pending.bit;
    return { state, done, covered, used };
  }

  #isFree(state: State, { action }: Pending<Action>): boolean {
    return this.#model.step(state, action) === state;
  }

  /** All reads that may still take effect, approximately in the order of their start. */
  *#observations(): IterableIterator<Action> {
    for (const { action, isRead } of this.#pending.values()) if (isRead) yield action;
    for (let at = this.#readsToCome.length - 1; at >= 0; at--) yield this.#readsToCome[at]!;
  }

  #emptySet(): ConfigurationSet<State> {
    return new ConfigurationSet(this.#budget);
  }
}

/**
 * The remaining budget of a search. `configurations` is a limit for each set, and `comparisons` decreases over all of
 * them.
 */
interface Budget {
  readonly configurations: number;
  comparisons: number;
}

/** A set of configurations in which none dominates another (rule 2). */
class ConfigurationSet<State> {
  readonly #budget: Budget;
  readonly #byState = new Map<State, Configuration<State>[]>();
  #size = 0;

  constructor(budget: Budget) {
    this.#budget = budget;
  }

  get size(): number {
    return this.#size;
  }

  states(): State[] {
    return [...this.#byState.keys()];
  }

  /** Returns false if the set contains a configuration that dominates this one. */
  add(configuration: Configuration<State>): boolean {
    const known = this.#byState.get(configuration.state);
    if (known === undefined) {
      this.#byState.set(configuration.state, [configuration]);
    } else {
      this.#budget.comparisons -= 2 * known.length;
      if (known.some((other) => dominates(other, configuration))) return false;
      const kept = known.filter((other) => !dominates(configuration, other));
      this.#size -= known.length - kept.length;
      kept.push(configuration);
      this.#byState.set(configuration.state, kept);
    }
    this.#size++;
    if (this.#size > this.#budget.configurations || this.#budget.comparisons < 0)
      throw new SearchLimitError(`too much concurrency to judge: ${this.#size} possible configurations at one moment`);
    return true;
  }

  *[Symbol.iterator](): IterableIterator<Configuration<State>> {
    for (const group of this.#byState.values()) yield* group;
  }
}

function dominates<State>(a: Configuration<State>, b: Configuration<State>): boolean {
  return (a.done & ~b.done) === 0n && (a.used & ~b.used) === 0n && (b.covered & ~a.covered) === 0n;
}
