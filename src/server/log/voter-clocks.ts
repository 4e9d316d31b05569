import type { TimeSource } from './waking-clock.ts';

/** Maximum number of stored clocks. It exceeds any cluster's size, because replaced nodes are included. */
const maxPeers = 256;

/**
 * The wall clocks of the other nodes, as received when each connection opened. A single wrong clock must neither expire
 * the whole cache nor prevent expiry, so a time counts as reached only when the clocks of a majority of the voters have
 * reached it.
 *
 * Each process uses its wall clock at startup plus the elapsed monotonic time, so setting a clock while it is running
 * has no effect here.
 */
export class VoterClocks {
  readonly #clock: TimeSource;
  readonly #ownOffsetMs: number;
  /**
   * Maps each Raft ID to the offset of that node's wall clock from this node's monotonic clock, oldest reading first.
   */
  readonly #peerOffsetsMs = new Map<number, number>();

  constructor(clock: TimeSource) {
    this.#clock = clock;
    this.#ownOffsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /** The wall time that this node sends to its peers. */
  wallMs(): number {
    return Math.max(0, this.#clock.monotonicMs() + this.#ownOffsetMs);
  }

  observePeer(id: number, wallMs: number): void {
    // Delete first, so that the new reading moves to the end of the map's order.
    this.#peerOffsetsMs.delete(id);
    this.#peerOffsetsMs.set(id, wallMs - this.#clock.monotonicMs());
    for (const oldest of this.#peerOffsetsMs.keys()) {
      if (this.#peerOffsetsMs.size <= maxPeers) return;
      this.#peerOffsetsMs.delete(oldest);
    }
  }

  /**
   * The latest time that the clocks of a majority of `voters` have reached. Undefined if too few are known. `self` is
   * this node.
   */
  agreedMs(voters: readonly number[], self: number): number | undefined {
    const offsets = voters
      .map((id) => (id === self ? this.#ownOffsetMs : this.#peerOffsetsMs.get(id)))
      .filter((offsetMs) => offsetMs !== undefined);
    const majority = Math.floor(voters.length / 2) + 1;
    const offsetMs = offsets.sort((a, b) => b - a)[majority - 1];
    return offsetMs === undefined ? undefined : this.#clock.monotonicMs() + offsetMs;
  }
}
