import type { Change } from '../core/record/change.ts';
import { Suspensions, shiftExpiry, withLag, withoutLag } from '../core/record/suspensions.ts';
import type { Replicator } from '../core/replication/replicator.ts';

/** Makes the records in files and in the second tier expire on time although the machine was suspended. */
export class Aging {
  readonly #replicator: Replicator;
  readonly #suspensions = new Suspensions();
  #monotonicMs = 0;
  #wallMs = 0;
  #suspendedMs = 0;

  constructor(replicator: Replicator) {
    this.#replicator = replicator;
  }

  /** Advances the replicator's time, and records a suspension if `suspendedMs` has grown. */
  advance(wallMs: number, monotonicMs: number, suspendedMs: number): void {
    // If the machine was suspended since the last call, capture the clock offset from before the suspension.
    const offsetMs = suspendedMs > this.#suspendedMs ? this.#replicator.nowMs - this.#monotonicMs : undefined;
    this.#monotonicMs = monotonicMs;
    this.#wallMs = wallMs;
    this.#suspendedMs = suspendedMs;
    this.#replicator.advance(wallMs, monotonicMs, suspendedMs);
    if (offsetMs !== undefined) this.#suspensions.add(this.#replicator.stamp(), offsetMs);
  }

  /**
   * Shortens the TTL of a record from a file or the second tier to account for suspensions of the machine. Returns
   * undefined if the TTL was shortened and the grace period has passed. Other expired records are returned, so the
   * caller must still check for expiry.
   */
  aged(stored: Change): Change | undefined {
    const { nowMs } = this.#replicator;
    // Use the clock lag that `toStored` noted in the record if possible, or else the suspensions of this node.
    const record = withoutLag(stored, Math.max(0, this.#wallMs - nowMs), nowMs) ?? this.shortened(stored);
    // Drop only records that the adjustment has shortened. The callers handle ordinary expiry.
    return record.expiresAtMs >= stored.expiresAtMs || record.expiresAtMs + record.graceMs > nowMs ? record : undefined;
  }

  /** Returns the record with its TTL reduced by the time spent suspended since it was issued. */
  shortened(record: Change): Change {
    const offsetMs = this.#replicator.nowMs - this.#monotonicMs;
    const missedMs = record.expiresAtMs === 0 ? 0 : this.#suspensions.missedMs(record, offsetMs);
    return missedMs === 0 ? record : shiftExpiry(record, -missedMs);
  }

  /** Prepares a record for a file or the second tier by noting any clock lag. Its TTL must already be up to date. */
  toStored(record: Change): Change {
    return this.#suspendedMs === 0 ? record : withLag(record, this.#wallMs - this.#replicator.nowMs);
  }
}
