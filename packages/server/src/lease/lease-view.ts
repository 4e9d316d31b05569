import type { Clock } from '@dcache/base';
import type { Found } from '@dcache/protocol/commands';
import { unlessExpired } from '@dcache/state';
import { Count, countsIn, groupOf, Time, timesIn } from './lease-layout.js';
import type { SharedNumbers } from './shared-numbers.js';

/** Minimum time between two calls of `renew`, in milliseconds. */
const askAgainMs = 10;

/**
 * Another thread than the node's only estimates log time, and adds this margin, in milliseconds. It is twice the interval at which the
 * node renews the estimate. With less, a value could be returned just after it has expired. With more, more reads go to the node.
 */
export const logTimeMarginMs = 100;

/** Lets a thread read the store without a message, while the node changes the `LeaseTable` and the store (docs/design/reads.md#leases-of-followers). */
export class LeaseView {
  readonly #times: SharedNumbers;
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

  /**
   * Returns the function through which every read under the lease goes. It answers `ask` if the read needs a barrier, or the node.
   *
   * `read` reads the store. `logMs` must not be behind log time. The node's thread knows that time exactly, and an I/O thread learns it
   * with a delay. An application may read after a suspension of the machine, before the node has noticed it.
   */
  guard<Entry extends Pick<Found, 'expiresAtMs' | 'collection'>>(
    read: (key: Uint8Array) => Entry | 'ask' | undefined,
    logMs: () => number,
  ): (key: Uint8Array) => Entry | 'ask' | undefined {
    // An unapplied entry removes what expires by its stamp, and other nodes may have applied it.
    const dueMs = (): number => Math.max(logMs(), this.#times.load(Time.stamp));
    return (key) => {
      // The lease comes first. Only a valid one proves that each acknowledged write is counted here, or is applied.
      // The count comes before the store. Otherwise the node could apply a write and end its count after the old value was read.
      if (!this.isOpen() || !this.#isUnchanged(key)) return 'ask';
      const found = read(key);
      return found === 'ask' || unlessExpired(found, dueMs) === found ? found : 'ask';
    };
  }

  /** Whether a read of these keys is worth a try. A read that does not name its keys needs a log without unapplied entries. */
  covers(keys: (() => readonly Uint8Array[] | undefined) | undefined): boolean {
    if (!this.isOpen()) return false;
    return Atomics.load(this.#counts, Count.all) === 0 || (keys?.()?.every((key) => this.#isUnchanged(key)) ?? false);
  }

  /** Also asks for a lease if there is none, or if half of it has passed. */
  isOpen(): boolean {
    const times = this.#times;
    const nowMs = this.#clock.monotonicMs();
    // On some systems, the monotonic clock stops while the machine is suspended.
    const isValid = nowMs < times.load(Time.until) && this.#clock.wallMs() < times.load(Time.untilWall);
    // The clock of a thread goes back when it learns that of the node more exactly.
    if ((!isValid || nowMs >= times.load(Time.renew)) && Math.abs(nowMs - this.#askedMs) >= askAgainMs) {
      this.#askedMs = nowMs;
      this.#renew();
    }
    // The node counts the entries that it has missed before it renews an ended lease. So the counts are read after the times.
    return isValid && Atomics.load(this.#counts, Count.barring) === 0;
  }

  #isUnchanged(key: Uint8Array): boolean {
    return Atomics.load(this.#counts, groupOf(key)) === 0;
  }
}
