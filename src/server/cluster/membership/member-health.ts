import type { MemberProgress } from '#raft';

/** Interval of the membership loop, in milliseconds. */
export const intervalMs = 200;
/**
 * A member counts as silent after this many intervals without a response. One interval is not enough, because the
 * leader may just have reset its activity flags, or this process may have been paused.
 */
const silentIntervals = 2_000 / intervalMs;
/**
 * After this many intervals, a voter that is silent or has a full disk is replaced. A restart takes less time, so it
 * does not cost a node its vote. Waiting longer would only reduce fault tolerance, because a demoted node remains a
 * member and keeps its data.
 */
const unfitIntervals = 10_000 / intervalMs;

/** Tracks each member's responsiveness and disk space, as observed by the leader. Empty on other nodes. */
export class MemberHealth {
  /** The number of consecutive intervals without a response, by Raft ID. */
  readonly #silentCounts = new Map<number, number>();
  /** The number of consecutive intervals in which a member was unresponsive or had a full disk, by Raft ID. */
  readonly #unfitCounts = new Map<number, number>();
  #membersFingerprint = '';
  #unchangedIntervals = 0;

  /**
   * Records the members' progress, which is empty on a follower. Call this once per interval. An idle node may call it
   * less often and pass `elapsedIntervals`, which affects only `unchangedMs`. `membersFingerprint` must change whenever
   * the members or their statuses do.
   */
  observe(progress: readonly MemberProgress[], membersFingerprint: string, elapsedIntervals = 1): void {
    const ids = new Set(progress.map(({ id }) => id));
    for (const counts of [this.#silentCounts, this.#unfitCounts])
      for (const id of counts.keys()) if (!ids.has(id)) counts.delete(id);
    for (const { id, isActive, hasRoom } of progress) {
      this.#silentCounts.set(id, isActive ? 0 : (this.#silentCounts.get(id) ?? 0) + 1);
      this.#unfitCounts.set(id, isActive && hasRoom !== false ? 0 : (this.#unfitCounts.get(id) ?? 0) + 1);
    }
    this.#unchangedIntervals =
      membersFingerprint === this.#membersFingerprint ? this.#unchangedIntervals + elapsedIntervals : 0;
    this.#membersFingerprint = membersFingerprint;
  }

  isSilent(id: number): boolean {
    return (this.#silentCounts.get(id) ?? 0) >= silentIntervals;
  }

  /** Whether the member has been unresponsive or out of disk space for long enough to lose its vote. */
  isUnfit(id: number): boolean {
    return (this.#unfitCounts.get(id) ?? 0) >= unfitIntervals;
  }

  /** Whether every member responded in the last interval and has disk space. */
  get isHealthy(): boolean {
    for (const count of this.#unfitCounts.values()) if (count > 0) return false;
    return true;
  }

  /** The time since the members or their statuses last changed, in milliseconds. */
  get unchangedMs(): number {
    return this.#unchangedIntervals * intervalMs;
  }
}
