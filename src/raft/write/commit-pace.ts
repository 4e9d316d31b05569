/** A single slow commit marks the quorum as slow for at most this many times the limit. */
const maxSlowFactor = 10;

/**
 * Detects a quorum that takes longer than a limit to store new entries. It times one entry until that entry commits, and
 * then the leader's newest entry. Times are in ticks.
 */
export class CommitPace {
  readonly #limitTicks: number;
  #timedIndex = 0;
  /** How long the timed entry has been waiting for its commit. */
  #waitedTicks = 0;
  /** For how much longer the quorum counts as slow. */
  #slowTicksLeft = 0;

  constructor(limitTicks: number) {
    this.#limitTicks = limitTicks;
  }

  /**
   * Whether a recent entry has exceeded the limit. This stays true after the commit for as long as the commit took,
   * because the next entry needs time to exceed the limit too, even if the quorum is as slow as before.
   */
  get isSlow(): boolean {
    return this.#slowTicksLeft > 0;
  }

  /** Advances time. `commit` and `lastIndex` are the current indexes of the leader's log. */
  tick(ticks: number, commit: number, lastIndex: number): void {
    this.#slowTicksLeft = Math.max(0, this.#slowTicksLeft - ticks);
    // The log of a former leader can lose its last entries, including the timed entry.
    if (commit >= Math.min(this.#timedIndex, lastIndex)) {
      this.#timedIndex = lastIndex;
      this.#waitedTicks = 0;
      return;
    }
    this.#waitedTicks += ticks;
    if (this.#waitedTicks <= this.#limitTicks) return;
    this.#slowTicksLeft = Math.max(this.#slowTicksLeft, Math.min(this.#waitedTicks, maxSlowFactor * this.#limitTicks));
  }
}
