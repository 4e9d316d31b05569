import type { Clock } from '#base';
import type { Found } from '#protocol/commands';
import { unlessExpired } from '#state';
import { CounterIndex, counterOf, countsIn, TimeIndex, timesIn } from './lease-layout.ts';
import type { SharedNumbers } from './shared-numbers.ts';

/** Minimum time between two calls of `renew`, in milliseconds. */
const renewIntervalMs = 10;

/**
 * Safety margin for threads that can only estimate log time. It is twice the interval at which the node updates the
 * estimate. A smaller margin could return a value that has just expired; a larger margin sends more reads to the node.
 */
export const logTimeMarginMs = 100;

/**
 * Lets a thread read the store without messaging the node, even while the node is updating the `LeaseTable` and the
 * store (docs/design/reads.md#leases-of-followers).
 */
export class LeaseView {
  readonly #times: SharedNumbers;
  readonly #counts: Int32Array;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #renew: () => void;
  #renewRequestedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * `memory` is the `LeaseTable`'s shared memory. `clock` must not be behind the node's clock. `renew` asks the node
   * for a lease.
   */
  constructor(memory: SharedArrayBuffer, clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, renew: () => void) {
    this.#times = timesIn(memory);
    this.#counts = countsIn(memory);
    this.#clock = clock;
    this.#renew = renew;
  }

  /**
   * Wraps `read` with the lease checks. The returned function returns `'ask'` if the caller must ask the node instead,
   * because the read requires a read barrier or must run on the node's thread.
   *
   * `logMs` must never be behind log time. The node's thread knows that time exactly, but an I/O thread learns it with
   * a delay, and an application may read after a machine suspension that the node has not noticed yet.
   */
  guard<Entry extends Pick<Found, 'expiresAtMs' | 'collection'>>(
    read: (key: Uint8Array) => Entry | 'ask' | undefined,
    logMs: () => number,
  ): (key: Uint8Array) => Entry | 'ask' | undefined {
    // An unapplied entry expires keys up to its timestamp, and other nodes may already have applied it.
    const expiryCutoffMs = (): number => Math.max(logMs(), this.#times.load(TimeIndex.stamp));
    return (key) => {
      // The order matters. Check the lease first, because only a valid lease proves that every acknowledged write is
      // counted or applied. Check the counter before reading, or the node could apply a write and decrement the counter
      // after the old value was read.
      if (!this.checkOpen() || !this.#isUnchanged(key)) return 'ask';
      const found = read(key);
      return found === 'ask' || unlessExpired(found, expiryCutoffMs) === found ? found : 'ask';
    };
  }

  /**
   * Returns whether a leased read of these keys is worth trying. If the keys are unknown, that is the case only when no
   * log entry is waiting to be applied. Like `checkOpen`, this may request a renewal.
   */
  covers(keys: (() => readonly Uint8Array[] | undefined) | undefined): boolean {
    if (!this.checkOpen()) return false;
    const isAllApplied = Atomics.load(this.#counts, CounterIndex.all) === 0;
    if (isAllApplied) return true;
    return keys?.()?.every((key) => this.#isUnchanged(key)) ?? false;
  }

  /** Returns whether leased reads are allowed now, and requests a renewal if the lease is missing or half expired. */
  checkOpen(): boolean {
    const times = this.#times;
    const nowMs = this.#clock.monotonicMs();
    // On some systems, the monotonic clock stops while the machine is suspended.
    const isValid = nowMs < times.load(TimeIndex.until) && this.#clock.wallMs() < times.load(TimeIndex.untilWall);
    const needsRenewal = !isValid || nowMs >= times.load(TimeIndex.renew);
    // Use the absolute difference, because a thread's clock moves back when it refines its estimate of the node's
    // clock.
    if (needsRenewal && Math.abs(nowMs - this.#renewRequestedAtMs) >= renewIntervalMs) {
      this.#renewRequestedAtMs = nowMs;
      this.#renew();
    }
    // Read the counters after the times, because the node counts any entries it missed before it renews an expired
    // lease.
    return isValid && Atomics.load(this.#counts, CounterIndex.blocking) === 0;
  }

  /** Whether no unapplied entry writes the key. Keys share counters, so this can be false for an unchanged key. */
  #isUnchanged(key: Uint8Array): boolean {
    return Atomics.load(this.#counts, counterOf(key)) === 0;
  }
}
