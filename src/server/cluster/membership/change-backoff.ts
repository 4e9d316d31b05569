import type { RaftStatus } from '#raft';
import { intervalMs } from './member-health.ts';

/** The log's progress. Once the log advances, whatever blocked a membership change may have cleared. */
type LogPosition = Pick<RaftStatus, 'term' | 'appliedIndex'>;

/** Backoff bounds, in intervals of the membership loop. The maximum is five seconds. */
const minPauseIntervals = 1;
const maxPauseIntervals = 5_000 / intervalMs;

/**
 * Decides when to retry a membership change that was blocked by an earlier change or whose result is unknown. The pause
 * doubles as long as the log makes no progress, and ends when an entry is applied or a new term begins.
 */
export class ChangeBackoff {
  /** The length of the current pause, and how much of it is left, in intervals. */
  #pauseIntervals = 0;
  #remaining = 0;
  #position: LogPosition | undefined;

  /** Starts a pause after a change has failed at `position`. */
  begin({ term, appliedIndex }: LogPosition): void {
    this.#pauseIntervals = this.#isSamePosition({ term, appliedIndex })
      ? Math.min(2 * this.#pauseIntervals, maxPauseIntervals)
      : minPauseIntervals;
    this.#remaining = this.#pauseIntervals;
    this.#position = { term, appliedIndex };
  }

  /** Whether changes have kept failing for more than a second without any progress in the log. */
  get isLong(): boolean {
    return this.#pauseIntervals * intervalMs > 1_000;
  }

  /** Call this once per interval. */
  tick(): void {
    if (this.#remaining > 0) this.#remaining--;
  }

  /** Whether changes must still wait, given the log's current position. */
  isActive(position: LogPosition): boolean {
    return this.#remaining > 0 && this.#isSamePosition(position);
  }

  #isSamePosition({ term, appliedIndex }: LogPosition): boolean {
    return this.#position?.term === term && this.#position.appliedIndex === appliedIndex;
  }
}
