import { type Clock, redactKey } from '#base';
import type { Stored } from '../core/record/entry.ts';
import { CacheError } from '../errors.ts';
import { startKeepAliveTimer } from '../time/wait.ts';

/**
 * The result of a fill: a value as the cache holds it, no value, or a value that cannot be cached and therefore belongs
 * to one caller.
 */
export type FillResult = Stored | Uncacheable | undefined;

/**
 * How a caller obtained its value:
 * - `hit`: a fresh value, from memory or the second tier.
 * - `stale`: an expired value within its grace period.
 * - `filled`: this caller's filler ran.
 * - `shared`: another caller's filler ran, on this node or another one.
 */
export type FillOutcome = 'hit' | 'stale' | 'filled' | 'shared';

export class Uncacheable {
  readonly #value: unknown;
  #isTaken = false;

  constructor(value: unknown) {
    this.#value = value;
  }

  /** Returns the value to the first caller only, because it cannot be copied and must not be shared. */
  take(): { readonly value: unknown } | undefined {
    if (this.#isTaken) return undefined;
    this.#isTaken = true;
    return { value: this.#value };
  }
}

/** How long a caller waits for a fill. */
export interface JoinLimit {
  readonly hardTimeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Whether the caller is blocked on the result. Only then does the timeout keep the process alive. */
  readonly isAwaited: boolean;
  /** How many invalidations of tags, prefixes and namespaces this node had seen when the caller arrived. Default 0. */
  readonly invalidations?: number;
  /** Creates the timeout error. Defaults to `fill-timeout`. */
  readonly timeoutError?: (key: string) => Error;
}

/** A call that waits for a flight. `cleanUp` stops its timer and its listener. */
interface Caller {
  readonly resolve: (result: FillResult) => void;
  readonly reject: (error: unknown) => void;
  readonly cleanUp: () => void;
}

const noFlights: ReadonlySet<Flight> = new Set();
const doNothing = (): void => {};

/**
 * An in-progress fill or update, and the callers waiting for it. A fill loads a value by running the `getOrSet`
 * callback, the filler. A caller that aborts or exceeds its time limit leaves. If the last one leaves, the flight is
 * aborted. A background refresh continues without callers.
 *
 * If the data changes while the filler is running, the result is outdated: it is returned to the callers that arrived
 * before the change, and is not cached. The same applies to the result of a filler that received an outdated result
 * from another fill.
 *
 * Example: two requests miss k, and share a flight. Then k is deleted. A third request starts another flight, because
 * the first filler may have read the old data.
 */
export class Flight {
  readonly key: string;
  readonly isBackground: boolean;
  /** Lets a new flight of the key start. An abort calls it, and the owner calls it when the work has ended. */
  readonly onEnd: () => void;
  /** How the result was obtained, for the caller that started the flight. `shared` means from another node. */
  outcome: FillOutcome = 'shared';
  /** Whether a forced refresh started this flight. */
  isForced = false;
  /** How many invalidations this node had seen when the filler was called. Infinity until then. */
  invalidationsAtStart: number = Number.POSITIVE_INFINITY;
  /** Whether the key was written or deleted since the filler was called. */
  isOverwritten: () => boolean = () => false;
  /** Called when a later fill of the key begins, because this one is outdated. */
  onReplaced: () => void = doNothing;
  /** The lock request that this flight is waiting for. `probe` starts deadlock detection. */
  blocked: { readonly id: number; readonly probe: () => void } | undefined;
  /** Number of flights whose functions are waiting for this one. */
  #parentCount = 0;
  /** Whether the filler received an outdated result from another fill. */
  #hasOutdatedInput = false;
  /** Created when the filler reads the signal, because it costs more than the rest of the flight. */
  #controller: AbortController | undefined;
  #abortReason: Error | undefined;
  /** Rejects the promise that `race` has last returned. */
  #interrupt: ((reason: Error) => void) | undefined;
  readonly #clock: Clock;
  /** Settles a caller's promise with the result. Undefined until there is one. */
  #answer: ((caller: Caller) => void) | undefined;
  #callers: Caller[] = [];
  /** Number of callers that have not left. */
  #callerCount = 0;
  /** The flights that this flight's filler is waiting for. */
  #dependencies: Set<Flight> | undefined;
  /** In a batch, the flight that runs the shared filler call. */
  #batchLeader: Flight | undefined;

  constructor(key: string, clock: Clock, isBackground: boolean, onEnd: () => void) {
    this.key = key;
    this.onEnd = onEnd;
    this.#clock = clock;
    this.isBackground = isBackground;
  }

  /** The signal that tells the filler that this flight was aborted. It is created on first access. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#abortReason !== undefined) this.#controller.abort(this.#abortReason);
    }
    return this.#controller.signal;
  }

  get isSettled(): boolean {
    return this.#answer !== undefined;
  }

  /** Whether the filler has started, so that it may have read its source. */
  get hasStarted(): boolean {
    return this.invalidationsAtStart !== Number.POSITIVE_INFINITY;
  }

  get isAborted(): boolean {
    return this.#abortReason !== undefined;
  }

  throwIfAborted(): void {
    if (this.#abortReason !== undefined) throw this.#abortReason;
  }

  /** Settles like `promise`, or rejects with the abort reason if this flight is aborted first. Calls must not overlap. */
  race<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#abortReason !== undefined) reject(this.#abortReason);
      this.#interrupt = reject;
      // Also after an abort, because an unhandled rejection would end the process.
      promise.then(resolve, reject);
    });
  }

  /** Gives the result to all callers, including those that join later. */
  resolve(result: FillResult): void {
    this.#settle((caller) => caller.resolve(result));
  }

  reject(error: unknown): void {
    this.#settle((caller) => caller.reject(error));
  }

  #settle(answer: (caller: Caller) => void): void {
    this.#answer = answer;
    for (const caller of this.#callers) {
      caller.cleanUp();
      answer(caller);
    }
    // A timer that the filler has started can keep this flight in memory, as part of its asynchronous context.
    this.#callers = [];
  }

  /** Resolves when the flight has settled. Unlike `join`, this does not keep it from being aborted. */
  ended(): Promise<unknown> {
    return new Promise((resolve) => this.#add({ resolve, reject: resolve, cleanUp: doNothing }));
  }

  #add(caller: Caller): void {
    if (this.#answer === undefined) this.#callers.push(caller);
    else this.#answer(caller);
  }

  /** Makes this flight part of the batch whose filler runs in `leader`. */
  follow(leader: Flight): void {
    this.#batchLeader = leader;
  }

  /** Whether the result is too old for a caller that arrives now. */
  get isOutdated(): boolean {
    return this.isOverwritten() || this.dependsOnOutdated;
  }

  /** Whether the filler has received, or is waiting for, an outdated result of another fill. */
  get dependsOnOutdated(): boolean {
    if (this.#hasOutdatedInput || this.#batchLeader?.dependsOnOutdated === true) return true;
    for (const dependency of this.#dependencies ?? noFlights) if (dependency.isOutdated) return true;
    return false;
  }

  /**
   * Whether the result is outdated, and the caller arrived after an invalidation that the filler started too early to
   * see. This is known only after the fill, because the filler can set the result's tags.
   */
  isTooOldFor({ invalidations = 0 }: Pick<JoinLimit, 'invalidations'>): boolean {
    return invalidations > this.invalidationsAtStart && this.isOutdated;
  }

  abort(reason: Error): void {
    if (this.#abortReason !== undefined) return;
    this.#abortReason = reason;
    this.onEnd();
    this.#interrupt?.(reason);
    this.#controller?.abort(reason);
  }

  /** Waits for the result, up to the caller's time limit. `parent` is the flight whose filler is calling, if any. */
  join(limit: JoinLimit, parent: Flight | undefined): Promise<FillResult> {
    return parent === undefined || parent.isSettled ? this.#join(limit) : this.#joinFrom(parent, limit);
  }

  /** Joins on behalf of another flight, and records the dependency to detect deadlocks and outdated results. */
  async #joinFrom(parent: Flight, limit: JoinLimit): Promise<FillResult> {
    if (this.waitsFor(parent)) throw recursionError(parent.key, this.key);
    parent.#dependencies ??= new Set();
    parent.#dependencies.add(this);
    this.#parentCount++;
    // The new dependency may complete a cycle across nodes.
    for (const { probe } of this.pendingLockRequests()) probe();
    try {
      const result = await this.#join(limit);
      // A result that is too old for this caller is not used, so it does not outdate the parent.
      if (this.isOutdated && !this.isTooOldFor(limit)) parent.#hasOutdatedInput = true;
      return result;
    } finally {
      parent.#dependencies.delete(this);
      this.#parentCount--;
    }
  }

  #join({ hardTimeoutMs, signal, isAwaited, timeoutError }: JoinLimit): Promise<FillResult> {
    this.#callerCount++;
    return new Promise<FillResult>((resolve, reject) => {
      let cancelTimeout = doNothing;
      const cleanUp = (): void => {
        cancelTimeout();
        signal?.removeEventListener('abort', leave);
      };
      const leave = (): void => {
        const reason = signal?.aborted ? signal.reason : (timeoutError ?? fillTimeout(hardTimeoutMs))(this.key);
        cleanUp();
        reject(reason);
        this.#leave(reason as Error);
      };
      if (signal?.aborted === true) return leave();
      this.#add({ resolve, reject, cleanUp });
      if (this.isSettled) return;
      signal?.addEventListener('abort', leave);
      if (hardTimeoutMs !== Number.POSITIVE_INFINITY)
        cancelTimeout = isAwaited
          ? startKeepAliveTimer(this.#clock, hardTimeoutMs, leave)
          : this.#clock.after(hardTimeoutMs, leave);
    });
  }

  /** Whether another flight's filler or updater is waiting for this flight. */
  get hasDependents(): boolean {
    return this.#parentCount > 0;
  }

  /** Yields the lock requests that this flight is waiting for, directly or indirectly. */
  *pendingLockRequests(seen: Set<Flight> = new Set()): Generator<NonNullable<Flight['blocked']>> {
    if (seen.has(this)) return;
    seen.add(this);
    if (this.blocked !== undefined) yield this.blocked;
    if (this.#batchLeader !== undefined) yield* this.#batchLeader.pendingLockRequests(seen);
    for (const dependency of this.#dependencies ?? noFlights) yield* dependency.pendingLockRequests(seen);
  }

  /** Whether this flight is `other` or is waiting for it, directly or indirectly. */
  waitsFor(other: Flight): boolean {
    if (this === other) return true;
    if (this.#batchLeader?.waitsFor(other) === true) return true;
    for (const dependency of this.#dependencies ?? noFlights) if (dependency.waitsFor(other)) return true;
    return false;
  }

  #leave(reason: Error): void {
    this.#callerCount--;
    if (this.#callerCount === 0 && !this.isBackground && !this.isSettled) this.abort(reason);
  }
}

function fillTimeout(hardTimeoutMs: number): (key: string) => Error {
  return (key) =>
    new CacheError('fill-timeout', `the filler for '${redactKey(key)}' timed out after ${hardTimeoutMs} ms`);
}

function recursionError(callerKey: string, requestedKey: string): CacheError {
  const caller = redactKey(callerKey);
  const requested = redactKey(requestedKey);
  const target = callerKey === requestedKey ? 'its own key' : `'${requested}', whose filler waits for '${caller}'`;
  return new CacheError('recursive-fill', `deadlock: the filler for '${caller}' requested ${target}`);
}
