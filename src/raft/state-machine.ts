import type { ConfChangeV2 } from './core/conf-change.ts';
import type { ConfState, SnapshotMetadata } from './core/message.ts';

/**
 * The replicated state machine. One `RaftNode` makes all calls, one at a time, in the order of the log. The result of
 * applying an entry must depend only on the entries: no clock, no randomness, no I/O.
 *
 * An exception stops the node, because a state machine that failed to apply an entry must not apply the next one.
 */
export interface StateMachine<Reply> {
  /**
   * The approximate size of a snapshot of the current state. If it is set, an idle node compacts a log and a snapshot
   * that are much larger than the state.
   */
  readonly sizeBytes?: number;
  /**
   * Running total of applied bytes that only had to be copied, such as large values. Replaying them is about as fast as
   * loading a snapshot, so the log may accumulate more of them between snapshots.
   */
  readonly bulkBytes?: number;
  /**
   * Applies one committed entry. If it was proposed on this node, the proposal resolves with the result. You may keep
   * `data`, but it is a view of a larger buffer, so copy any small, long-lived parts. Return quickly, because the node
   * yields only between entries.
   */
  apply(entry: AppliedEntry): Reply;
  /** Called for each membership change. `change.context` is the proposer's data, which Raft does not interpret. */
  applyMembership(change: ConfChangeV2, confState: ConfState, index: number): void;
  /**
   * Returns an immutable view of the state as of the last applied entry. Later entries are applied while it is open. At
   * most one view is open at a time.
   */
  snapshot(): StateMachineSnapshot;
  /**
   * Replaces the whole state. If `chunks` rejects, the state may be incomplete: `restore` is called again before the
   * next entry is applied or the state is read. Each chunk is valid only until the next iteration.
   */
  restore(chunks: AsyncIterable<Uint8Array>, metadata: SnapshotMetadata): Promise<void>;
}

export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
}

/** An immutable view of the state. */
export interface StateMachineSnapshot {
  /**
   * Returns the serialized state. Called once. Each iteration should take well under 5 ms and yield a new array of up
   * to about 256 KiB. Larger arrays are split. Each array is retained until it is acknowledged.
   */
  chunks(): Iterable<Uint8Array>;
  /** Releases the view. Called exactly once, possibly before `chunks` has ended. */
  close(): void;
}
