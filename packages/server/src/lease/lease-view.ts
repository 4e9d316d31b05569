import type { Clock } from '@dcache/base';
import { Count, countsIn, groupOf, Time, timesIn } from './lease-layout.js';

/** Minimum time between two calls of `renew`, in milliseconds. */
const askAgainMs = 10;

/**
 * Decides whether a thread may read the store without a message. The order of the steps matters, because the node changes the table
 * meanwhile:
 *
 * 1. `isOpen`: the lease is valid.
 * 2. `isUnchanged`: no unapplied entry writes the key.
 * 3. The store is read.
 * 4. The value expires after `stampMs`, so no unapplied entry removes it.
 */
export class LeaseView {
  readonly #times: Float64Array;
  readonly #counts: Int32Array;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #renew: () => void;
  #askedMs = Number.NEGATIVE_INFINITY;

  /** `memory` is that of the `LeaseTable`. `clock` must not be behind that of the node. `renew` asks the node for a lease. */
  constructor(memory: SharedArrayBuffer, clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, renew: () => void) {
    this.#times = timesIn(memory);
    this.#counts = countsIn(memory);
    this.#clock = clock;
    this.#renew = renew;
  }

  /** Also asks for a lease if there is none, or if half of it has passed. */
  isOpen(): boolean {
    const times = this.#times;
    const nowMs = this.#clock.monotonicMs();
    const isBarred = Atomics.load(this.#counts, Count.barring) > 0;
    // On some systems, the monotonic clock stops while the machine is suspended.
    const isValid = nowMs < times[Time.until]! && this.#clock.wallMs() < times[Time.untilWall]!;
    // The clock of a thread goes back when it learns that of the node more exactly.
    if ((!isValid || nowMs >= times[Time.renew]!) && Math.abs(nowMs - this.#askedMs) >= askAgainMs) {
      this.#askedMs = nowMs;
      this.#renew();
    }
    return isValid && !isBarred;
  }

  isUnchanged(key: Uint8Array): boolean {
    return Atomics.load(this.#counts, groupOf(key)) === 0;
  }

  /** Whether the node has applied its whole log. A read that does not name its keys needs this. */
  get isSettled(): boolean {
    return Atomics.load(this.#counts, Count.all) === 0;
  }

  /** The log time that the unapplied entries reach. */
  get stampMs(): number {
    return this.#times[Time.stamp]!;
  }
}
