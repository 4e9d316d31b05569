/** After a slow commit, the quorum counts as slow for at most this many times the limit. */
const maxPenaltyFactor = 10;

/** Tells whether a quorum stores new entries within a time limit. It follows one entry at a time. Times are in ticks. */
export class CommitPace {
  readonly #limit: number;
  /** The entry that is being followed, and the time since it was chosen. */
  #index = 0;
  #age = 0;
  /** The remaining time for which the quorum counts as slow. */
  #penalty = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** A slow quorum looks prompt for a moment after each commit, so this stays true for as long as that commit took. */
  get isSlow(): boolean {
    return this.#penalty > 0;
  }

  /** Advances time. `commit` and `lastIndex` are the current indexes of the leader's log. */
  tick(ticks: number, commit: number, lastIndex: number): void {
    this.#penalty = Math.max(0, this.#penalty - ticks);
    // The log of a former leader can lose its last entries.
    if (commit >= Math.min(this.#index, lastIndex)) {
      this.#index = lastIndex;
      this.#age = 0;
      return;
    }
    this.#age += ticks;
    if (this.#age > this.#limit)
      this.#penalty = Math.max(this.#penalty, Math.min(this.#age, maxPenaltyFactor * this.#limit));
  }
}
