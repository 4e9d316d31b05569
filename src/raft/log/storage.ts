import type { InitialState, LogReader } from '../core/log-reader.ts';
import type { ConfState, Entry, HardState, Snapshot, SnapshotMetadata } from '../core/message.ts';
import { EntryLog } from './entry-log.ts';

/**
 * The log of one node. The core reads it synchronously with the methods of `LogReader`. The driver writes it with the
 * other methods. It does not wait between calls, and they take effect in order. Appended entries can be read
 * immediately; the promise of `append` resolves when they are durable.
 *
 * The log does not contain the state of a snapshot. That is in the state machine. A durable storage also keeps it in a
 * file, which `writeSnapshot` creates and `openSnapshot` reads.
 *
 * Every implementation passes `testLogStorage`.
 */
export interface LogStorage extends LogReader {
  /** Whether the log survives a restart. */
  readonly isDurable: boolean;
  /** Whether the disk is full. Until space is freed, proposals are rejected but reads are still served. */
  readonly isFull: boolean;
  /** The space that the log has allocated and not used yet. It can be written even if the disk is full. */
  readonly reservedBytes?: number;
  /** Set if the storage has become unusable, even if no write has failed. This stops the node. */
  readonly failure?: Error | undefined;
  /** Size of the entries in the log. */
  readonly sizeBytes: number;
  /** Returns the first index of the longest log suffix that fits in `maxBytes`. At most `lastIndex() + 1`. */
  firstIndexWithin(maxBytes: number): number;
  /**
   * Writes entries, and the hard state if there is one. Replaces all entries with the same or higher indexes. Resolves
   * when both are durable, or returns undefined if the write completed synchronously, as it always does in memory.
   *
   * - Calls are atomic: after a crash, either all entries of a call exist or none do.
   * - Calls are ordered: if a call's entries survive a crash, so do the entries of all earlier calls.
   * - A write that changes only the commit index may be delayed, unless it commits a membership change. It must become
   *   durable no later than the next entries.
   * - After a rejection, the storage cannot be used again.
   *
   * `isAlone` promises that no other node receives these entries until a later call without `isAlone` has resolved. If
   * configured to do so, the storage may then resolve before the entries are durable.
   */
  append(entries: readonly Entry[], hardState: HardState | undefined, isAlone?: boolean): Promise<void> | undefined;
  /**
   * Called while the cluster has other members. A storage can use this and `noteAlone` to adjust its caching and
   * syncing, and to tell the user about the change. Safety must depend only on `append`'s `isAlone` argument.
   */
  noteOtherMembers?(): void;
  /** Called while this node is the leader and the only member. */
  noteAlone?(): void;
  /**
   * Replaces the log by an empty one that begins after `metadata.index`. Resolves when this and the hard state are
   * durable. `append` can be called before that.
   */
  applySnapshot(metadata: SnapshotMetadata, hardState: HardState | undefined): Promise<void>;
  /**
   * Removes the entries up to `index`, but keeps the term of `index`. Missing entries are not an error. The buffers of
   * removed entries within `unused` may be returned to the buffer pool.
   */
  compact(index: number, unused?: IndexRange): void;
  /**
   * Creates a file for the state of a snapshot. Returns undefined if the storage keeps no snapshots. A file that is not
   * finished is removed. So is a file that is not newer than the stored snapshot, unless `replacesNewer` is set. Set
   * it only if the log has not been compacted beyond `metadata.index`.
   */
  writeSnapshot(metadata: SnapshotMetadata, replacesNewer?: boolean): Promise<SnapshotFile> | undefined;
  /** Returns the latest snapshot, or undefined if there is none. */
  openSnapshot(): Promise<StoredSnapshot | undefined>;
  /** Waits for writes in progress, then releases files and locks. */
  close(): Promise<void>;
}

/** A snapshot in progress. */
export interface SnapshotFile {
  /** Resolves when the next chunk can be written, and the memory of this one can be reused. */
  write(chunk: Uint8Array): Promise<void>;
  /** Resolves when the snapshot is durable and `openSnapshot` returns it. */
  finish(): Promise<void>;
  /** Discards the snapshot. */
  abort(): Promise<void>;
}

/** A complete snapshot. */
export interface StoredSnapshot {
  readonly metadata: SnapshotMetadata;
  /** Rejects with `corrupt` if a checksum is wrong. Each chunk is valid only until the next iteration. */
  chunks(): AsyncIterable<Uint8Array>;
}

export const emptyHardState: HardState = { term: 0, vote: 0, commit: 0 };
export const emptyConfState: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/** An in-memory log, for nodes that get a new identity on every start. */
export class MemoryStorage implements LogStorage {
  readonly isDurable = false;
  readonly isFull = false;
  #hardState: HardState = emptyHardState;
  #confState: ConfState = emptyConfState;
  readonly #log = new EntryLog();

  get sizeBytes(): number {
    return this.#log.sizeBytes;
  }

  initialState(): InitialState {
    return { hardState: this.#hardState, confState: this.#confState };
  }

  firstIndex(): number {
    return this.#log.firstIndex;
  }

  lastIndex(): number {
    return this.#log.lastIndex;
  }

  term(index: number): number | undefined {
    return this.#log.term(index);
  }

  entries(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined {
    return this.#log.slice(lo, hi, maxBytes);
  }

  /** Always undefined: the storage contains no state. The driver takes it from the state machine. */
  snapshot(): Snapshot | undefined {
    return undefined;
  }

  firstIndexWithin(maxBytes: number): number {
    return this.#log.firstIndexWithin(maxBytes);
  }

  append(entries: readonly Entry[], hardState: HardState | undefined): undefined {
    this.#log.append(entries);
    this.#log.archive(this.#log.lastIndex);
    if (hardState !== undefined) this.#hardState = hardState;
  }

  async applySnapshot(metadata: SnapshotMetadata, hardState: HardState | undefined): Promise<void> {
    this.#log.reset(metadata.index, metadata.term);
    this.#confState = metadata.confState;
    if (hardState !== undefined) this.#hardState = hardState;
  }

  compact(index: number, unused?: IndexRange): void {
    if (unused) this.#log.returnBuffers(unused.first, Math.min(unused.last, index));
    this.#log.compact(index);
  }

  writeSnapshot(): undefined {
    return undefined;
  }

  async openSnapshot(): Promise<undefined> {
    return undefined;
  }

  async close(): Promise<void> {}
}

/**
 * An inclusive range of entries whose memory can be reused after compaction, because nothing will read their data
 * again.
 */
export interface IndexRange {
  readonly first: number;
  readonly last: number;
}
