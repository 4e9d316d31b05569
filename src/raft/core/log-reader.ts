import type { ConfState, Entry, HardState, Snapshot } from './message.ts';

/** The stored state with which a node starts. */
export interface InitialState {
  /** All fields are 0 for a new node. */
  readonly hardState: HardState;
  /** The members as of the snapshot at the start of the log. Empty for a new node. */
  readonly confState: ConfState;
}

/**
 * Read access to the durable part of the log, synchronous and without side effects. After `advance()` (or the storage
 * response), it must contain everything that the `Ready` told the driver to write. It may contain it earlier.
 *
 * Invariant: a log knows the term at `firstIndex() - 1`, which is the index of its snapshot, or 0 without one.
 */
export interface LogReader {
  initialState(): InitialState;
  /** Index of the oldest entry; 1 for a new log. */
  firstIndex(): number;
  /** Index of the newest entry; `firstIndex() - 1` if the log is empty. */
  lastIndex(): number;
  /** Term at `index`, from `firstIndex() - 1` to `lastIndex()`. Undefined if it is compacted or beyond the end. */
  term(index: number): number | undefined;
  /**
   * Entries with `lo <= index < hi`. Their `entrySize`s add up to at most `maxBytes`, but at least one entry is
   * returned. Undefined if `lo` is compacted. `hi` is at most `lastIndex() + 1`.
   */
  entries(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined;
  /**
   * The newest snapshot, for a follower that needs one. Undefined if none is available; the core then asks again later.
   */
  snapshot(): Snapshot | undefined;
}
