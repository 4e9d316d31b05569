import { AssertionError } from '#base';
import { ApplyLimit } from './apply-limit.ts';
import { countWithin, entriesSize } from './entry-size.ts';
import type { LogReader } from './log-reader.ts';
import { type Entry, noEntries, type Snapshot } from './message.ts';
import type { Trace } from './trace.ts';
import { Unstable } from './unstable.ts';

/**
 * The complete log: the stored part, followed by the unstable part, which is not yet durable. (Raft §5.3)
 *
 * Invariant: applied <= applying <= committed <= lastIndex. `committed` never decreases.
 */
export class RaftLog {
  readonly unstable: Unstable;
  readonly applyLimit: ApplyLimit;
  /** Highest index that is known to be stored on a quorum. */
  committed: number;
  /** Highest index that has been handed to the driver to apply. */
  applying: number;
  /** Highest index that is known to be applied. */
  applied: number;
  readonly #storage: LogReader;
  readonly #maxApplyingBytes: number;
  readonly #trace: Trace | undefined;
  /** Size of the entries that have been handed to the driver but not yet reported as applied. */
  #applyingBytes = 0;
  /** Whether `nextCommitted` is holding back entries until the driver has applied earlier ones. */
  #isApplyingPaused = false;

  constructor(storage: LogReader, maxApplyingBytes: number, trace: Trace | undefined, maxAheadBytes = 0) {
    this.#storage = storage;
    this.#maxApplyingBytes = maxApplyingBytes;
    this.#trace = trace;
    const snapshotIndex = storage.firstIndex() - 1;
    this.committed = snapshotIndex;
    this.applying = snapshotIndex;
    this.applied = snapshotIndex;
    this.unstable = new Unstable(storage.lastIndex() + 1, trace);
    this.applyLimit = new ApplyLimit(this.unstable, maxAheadBytes);
  }

  get firstIndex(): number {
    const snapshot = this.unstable.snapshot;
    return snapshot === undefined ? this.#storage.firstIndex() : snapshot.metadata.index + 1;
  }

  get lastIndex(): number {
    return this.unstable.lastIndex ?? this.#storage.lastIndex();
  }

  get lastTerm(): number {
    const term = this.term(this.lastIndex);
    return term ?? invariantViolated(`the log does not know the term of its last index ${this.lastIndex}`);
  }

  /** Term at `index`, from `firstIndex - 1` to `lastIndex`. Undefined for other indexes. */
  term(index: number): number | undefined {
    const term = this.unstable.term(index);
    if (term !== undefined) return term;
    if (index + 1 < this.firstIndex || index > this.lastIndex) return undefined;
    return this.#storage.term(index);
  }

  hasEntry(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Whether a log that ends at (`index`, `term`) is at least as up-to-date as this one. (Raft §5.4.1) */
  isUpToDate(index: number, term: number): boolean {
    const lastTerm = this.lastTerm;
    return term > lastTerm || (term === lastTerm && index >= this.lastIndex);
  }

  /** Appends entries that this node created as leader. */
  append(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const first = entries[0]!.index;
    if (first <= this.committed)
      invariantViolated(`entry ${first} would replace a committed entry (commit index ${this.committed})`);
    this.unstable.replaceFrom(entries);
  }

  /**
   * Appends a leader's entries after (`prevIndex`, `prevTerm`), and advances the commit index up to `commit`. Returns
   * the last index that now matches the leader's log, or undefined if the log does not have the previous entry.
   * Existing entries stay unless they conflict: a delayed message must not remove newer ones. (Raft §5.3, figure 2)
   */
  tryAppend(prevIndex: number, prevTerm: number, entries: readonly Entry[], commit: number): number | undefined {
    if (!this.hasEntry(prevIndex, prevTerm)) return undefined;
    const lastNew = prevIndex + entries.length;
    const conflictAt = this.#firstConflict(entries);
    if (conflictAt < entries.length) {
      const index = entries[conflictAt]!.index;
      if (index <= this.committed)
        invariantViolated(`entry ${index} conflicts with a committed entry (commit index ${this.committed})`);
      this.unstable.replaceFrom(conflictAt === 0 ? entries : entries.slice(conflictAt));
    }
    this.commitTo(Math.min(commit, lastNew));
    return lastNew;
  }

  /**
   * Returns the highest index up to `index` whose term is at most `term`, along with its term, which is 0 if unknown. A
   * log that contains (`index`, `term`) cannot match this log at a higher index. After a rejected append, this lets the
   * leader skip whole terms instead of retrying entry by entry. (Raft §5.3, last paragraphs)
   */
  findConflictByTerm(index: number, term: number): { readonly index: number; readonly term: number } {
    for (; index > 0; index--) {
      const own = this.term(index);
      if (own === undefined) return { index, term: 0 };
      if (own <= term) return { index, term: own };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: number): void {
    if (index <= this.committed) return;
    const last = this.lastIndex;
    if (index > last)
      invariantViolated(`commit ${index} is past the log's end ${last}: was the log truncated, corrupted or lost?`);
    this.committed = index;
  }

  /**
   * Commits up to `index` if that entry's term is `term`. A leader may commit by counting replicas only for entries
   * from its own term. (Raft §5.4.2)
   */
  tryCommit(index: number, term: number): boolean {
    if (term === 0 || index <= this.committed || !this.hasEntry(index, term)) return false;
    this.commitTo(index);
    return true;
  }

  /** Returns up to `maxBytes` of entries, starting at `lo`, or undefined if they have been compacted. */
  entriesFrom(lo: number, maxBytes: number): readonly Entry[] | undefined {
    const last = this.lastIndex;
    return lo > last ? noEntries : this.slice(lo, last + 1, maxBytes);
  }

  /**
   * Returns the entries with `lo <= index < hi`, limited to `maxBytes`. The first entry is included regardless of its
   * size. Returns undefined if `lo` has been compacted.
   */
  slice(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined {
    if (lo > hi || hi > this.lastIndex + 1)
      invariantViolated(`entries ${lo} to ${hi} are out of range; the log ends at ${this.lastIndex}`);
    if (lo < this.firstIndex) return undefined;
    if (lo === hi) return noEntries;
    const offset = this.unstable.offset;
    if (lo >= offset) {
      const count = countWithin(this.unstable.peek(), lo - offset, hi - offset, maxBytes);
      return this.unstable.slice(lo, lo + count);
    }
    const storedEnd = Math.min(hi, offset);
    const storedEntries = this.#storage.entries(lo, storedEnd, maxBytes);
    // If storage returned fewer entries, the next one would exceed the limit.
    if (storedEntries === undefined || hi <= offset || storedEntries.length < storedEnd - lo) return storedEntries;
    const remainingBytes = maxBytes - entriesSize(storedEntries);
    if (remainingBytes <= 0) return storedEntries;
    const unstable = this.unstable.peek();
    const count = countWithin(unstable, 0, hi - offset, remainingBytes);
    // `countWithin` always includes one entry, but only the first entry of the result may exceed the limit.
    if (count === 1 && entriesSize(unstable.slice(0, 1)) > remainingBytes) return storedEntries;
    return storedEntries.concat(this.unstable.slice(offset, offset + count));
  }

  /** Whether `nextCommitted` would return entries. */
  hasNextCommitted(allowUnstable: boolean): boolean {
    return (
      !this.#isApplyingPaused &&
      this.unstable.snapshot === undefined &&
      this.applying < this.#maxAppliable(allowUnstable)
    );
  }

  /**
   * Returns the next committed entries to apply. Returns none while a preceding snapshot is being written, or while
   * `maxApplyingBytes` of entries are being applied. If `allowUnstable` is set, includes all entries that are not on
   * disk yet, which the same `Ready` writes. Otherwise, `applyLimit` decides.
   */
  nextCommitted(allowUnstable: boolean): readonly Entry[] {
    if (!this.hasNextCommitted(allowUnstable)) return noEntries;
    const entries = this.slice(
      this.applying + 1,
      this.#maxAppliable(allowUnstable) + 1,
      this.#maxApplyingBytes - this.#applyingBytes,
    );
    if (entries === undefined)
      invariantViolated(`committed entries from index ${this.applying + 1} were compacted before they were applied`);
    return entries;
  }

  /** Marks the entries up to `index` as being applied. `bytes` is their total size. */
  acceptApplying(index: number, bytes: number, allowUnstable: boolean): void {
    if (index > this.committed) invariantViolated(`cannot apply entry ${index} (commit index ${this.committed})`);
    this.applying = index;
    this.#applyingBytes += bytes;
    // If entries were left out because of the limit, the next one would exceed it.
    this.#isApplyingPaused = this.#applyingBytes >= this.#maxApplyingBytes || index < this.#maxAppliable(allowUnstable);
  }

  /** Marks the entries up to `index` as applied, and releases their `bytes` from the limit on entries being applied. */
  appliedTo(index: number, bytes: number): void {
    if (index < this.applied || index > this.committed)
      invariantViolated(`applied ${index} is not between ${this.applied} and the commit index ${this.committed}`);
    this.applied = index;
    this.applying = Math.max(this.applying, index);
    this.#applyingBytes = Math.max(0, this.#applyingBytes - bytes);
    this.#isApplyingPaused = this.#applyingBytes >= this.#maxApplyingBytes;
  }

  snapshot(): Snapshot | undefined {
    return this.unstable.snapshot ?? this.#storage.snapshot();
  }

  /** Replaces the entire log with a snapshot. */
  restore(snapshot: Snapshot): void {
    const { index, term } = snapshot.metadata;
    this.#trace?.({
      kind: 'log-restoring',
      committed: this.committed,
      applied: this.applied,
      applying: this.applying,
      unstableOffset: this.unstable.offset,
      unstableInProgress: this.unstable.inProgress,
      unstableLength: this.unstable.length,
      index,
      term,
    });
    this.committed = index;
    this.unstable.restore(snapshot);
  }

  /**
   * Position of the first entry that is missing from the log or has a different term there. `entries.length` if there
   * is none.
   */
  #firstConflict(entries: readonly Entry[]): number {
    const last = this.lastIndex;
    for (let i = 0; i < entries.length; i++) {
      const { index, term } = entries[i]!;
      const ownTerm = index > last ? undefined : this.term(index);
      if (ownTerm === term) continue;
      if (index <= last) this.#trace?.({ kind: 'conflict-found', index, ownTerm: ownTerm ?? 0, term });
      return i;
    }
    return entries.length;
  }

  #maxAppliable(allowUnstable: boolean): number {
    return allowUnstable ? this.committed : this.applyLimit.lastIndex(this.committed);
  }
}

/**
 * Reports a violated invariant. Unlike with `assert`, the message is built only on failure, which matters on the write
 * path.
 */
function invariantViolated(message: string): never {
  throw new AssertionError(message);
}
