import { CommandType, decodeLogEntry } from '#protocol/commands';
import type { Entry, LeaseMoment, LeaseReader } from '#raft';
import { changedKeysOf } from '#state';
import { CounterIndex, counterOf, countsIn, newLeaseMemory, TimeIndex, timesIn } from './lease-layout.ts';

/** A larger entry is treated as changing all keys, because decoding it a second time would take too long. */
const maxDecodedBytes = 262_144;

/**
 * Holds this node's read lease, and tracks the keys that unapplied log entries may change
 * (docs/design/reads.md#leases-of-followers). Raft writes it, and each thread reads it with a `LeaseView`.
 *
 * An eviction does not count as a change, so a node can still find a key that another node has just evicted, with the
 * value of its last write. Otherwise, any write to a full cache would stop all reads under the lease.
 */
export class LeaseTable implements LeaseReader {
  readonly memory: SharedArrayBuffer = newLeaseMemory();
  readonly #times = timesIn(this.memory);
  readonly #counts = countsIn(this.memory);
  #isOpen = false;
  #isSuspended = false;
  /** The end of the lease that Raft has granted. */
  #grantedUntil: LeaseMoment = { monotonicMs: 0, wallMs: 0 };
  /** The cap from `capExpiry`. The lease ends at the earlier of this time and `#grantedUntil`. */
  #limit: LeaseMoment = { monotonicMs: Number.POSITIVE_INFINITY, wallMs: Number.POSITIVE_INFINITY };

  constructor() {
    // `blocking` counts the reasons why no key may be read under the lease. The first is that the lease starts closed.
    Atomics.add(this.#counts, CounterIndex.blocking, 1);
  }

  /** Implements `LeaseReader.count`: marks an unapplied entry's keys as changing. Returns a function to undo that. */
  count({ data }: Pick<Entry, 'data'>): () => void {
    const counts = this.#counts;
    const indexes = this.#recordStampAndListCounters(data);
    indexes.push(CounterIndex.all);
    for (const index of indexes) Atomics.add(counts, index, 1);
    return () => {
      for (const index of indexes) Atomics.sub(counts, index, 1);
    };
  }

  /** Starts or extends the lease. Reads after the monotonic time `renewAtMs` request a renewal. */
  open(until: LeaseMoment, renewAtMs: number): void {
    this.#grantedUntil = until;
    this.#publishExpiry();
    this.#times.store(TimeIndex.renew, renewAtMs);
    if (!this.#isOpen) Atomics.sub(this.#counts, CounterIndex.blocking, 1);
    this.#isOpen = true;
  }

  /** Stops leased reads until the next `open`. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    Atomics.add(this.#counts, CounterIndex.blocking, 1);
    this.#times.store(TimeIndex.until, 0);
    this.#times.store(TimeIndex.renew, 0);
  }

  /** Caps all read leases at `until`, which is when the backup's writer lease expires. */
  capExpiry(until: LeaseMoment): void {
    this.#limit = until;
    if (this.#isOpen) this.#publishExpiry();
  }

  /** Blocks or unblocks all leased reads, regardless of any lease that Raft grants. */
  suspend(isSuspended: boolean): void {
    if (isSuspended === this.#isSuspended) return;
    Atomics.add(this.#counts, CounterIndex.blocking, isSuspended ? 1 : -1);
    this.#isSuspended = isSuspended;
  }

  #publishExpiry(): void {
    this.#times.store(TimeIndex.until, Math.min(this.#grantedUntil.monotonicMs, this.#limit.monotonicMs));
    this.#times.store(TimeIndex.untilWall, Math.min(this.#grantedUntil.wallMs, this.#limit.wallMs));
  }

  /** Returns the counters to increment for an entry. If it decodes the entry, also updates `TimeIndex.stamp`. */
  #recordStampAndListCounters(data: Uint8Array): number[] {
    if (data.length === 0) return [];
    if (data.length > maxDecodedBytes) return [CounterIndex.blocking];
    const indexes: number[] = [];
    try {
      const { stampMs, commands } = decodeLogEntry(data, () => {});
      this.#times.store(TimeIndex.stamp, Math.max(this.#times.load(TimeIndex.stamp), stampMs));
      for (const command of commands) {
        // Keys share counters by hash. A change of limits is treated as changing all keys.
        const keys = command.type === CommandType.configure ? 'all' : changedKeysOf(command);
        if (keys === 'all') return [CounterIndex.blocking];
        for (const key of keys) indexes.push(counterOf(key));
      }
    } catch {
      // If the malformed entry is committed, the state machine will report the error.
      return [CounterIndex.blocking];
    }
    return indexes;
  }
}
