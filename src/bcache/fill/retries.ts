import { type Clock, QueueMap } from '#base';
import { fullKey } from '../core/memory/space.ts';

/** The value that a refresh would replace. It is either fresh, or expired but within its grace period. */
export interface RefreshTarget {
  /** The cluster time of the value's write, which identifies the value. */
  readonly stamp: number;
  readonly graceMs: number;
}

interface Failure {
  /** The stamp of the value that could not be refreshed. The backoff applies only while the key has that value. */
  readonly stamp: number;
  /** Failed refreshes of this value on this node. 0 if the refresh was only postponed. */
  readonly count: number;
  /** Monotonic time of the next attempt. */
  readonly untilMs: number;
}

/**
 * The first retry delay, which doubles after each failure. If the value has a grace period, the first delay is at most
 * an eighth of that period.
 */
const firstDelayMs = 1_000;
const maxDelayMs = 60_000;
const postponeDelayMs = 1_000;
const maxTrackedKeys = 10_000;

export interface RetriesOptions {
  readonly clock: Clock;
  /** Returns the stamp and grace period of a key's current value. Despite the name, the value may still be fresh. */
  readonly expiredOf: (space: string, key: string) => RefreshTarget;
}

/**
 * Applies exponential backoff to failed refreshes, so that a data source that is down gets few calls regardless of the
 * number of readers.
 */
export class Retries {
  readonly #options: RetriesOptions;
  readonly #failures = new QueueMap<string, Failure>();

  constructor(options: RetriesOptions) {
    this.#options = options;
  }

  /** Whether a refresh may start: no backoff is in effect, or the value has changed since the failure. */
  mayTry(space: string, key: string): boolean {
    const failure = this.#failures.get(fullKey(space, key));
    if (failure === undefined || this.#nowMs >= failure.untilMs) return true;
    return failure.stamp !== this.#options.expiredOf(space, key).stamp;
  }

  /** Records a failed refresh. Returns whether it is the first known failure for this value. */
  recordFailure(space: string, key: string, target: RefreshTarget = this.#options.expiredOf(space, key)): boolean {
    const { stamp, graceMs } = target;
    const previousFailure = this.#failureOf(space, key, stamp);
    const count = (previousFailure?.count ?? 0) + 1;
    const baseDelayMs = graceMs > 0 ? Math.min(firstDelayMs, graceMs / 8) : firstDelayMs;
    this.#set(space, key, {
      stamp,
      count,
      untilMs: this.#nowMs + Math.min(maxDelayMs, baseDelayMs * 2 ** (count - 1)),
    });
    return previousFailure === undefined;
  }

  /** Postpones the next refresh, because another node is refreshing the value or recently failed to. */
  postpone(space: string, key: string): void {
    const { stamp } = this.#options.expiredOf(space, key);
    const count = this.#failureOf(space, key, stamp)?.count ?? 0;
    this.#set(space, key, { stamp, count, untilMs: this.#nowMs + postponeDelayMs });
  }

  recordSuccess(space: string, key: string): void {
    if (this.#failures.size > 0) this.#failures.delete(fullKey(space, key));
  }

  clear(): void {
    this.#failures.clear();
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  #failureOf(space: string, key: string, stamp: number): Failure | undefined {
    const failure = this.#failures.get(fullKey(space, key));
    return failure?.stamp === stamp ? failure : undefined;
  }

  /** Stores a failure, and drops the oldest one if there are too many. */
  #set(space: string, key: string, failure: Failure): void {
    const qualifiedKey = fullKey(space, key);
    this.#failures.delete(qualifiedKey);
    this.#failures.set(qualifiedKey, failure);
    if (this.#failures.size > maxTrackedKeys) this.#failures.delete(this.#failures.oldestKey()!);
  }
}
