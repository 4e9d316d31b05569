import type { Entry, Snapshot } from './message.ts';
import { noEntries } from './message.ts';
import type { Trace } from './trace.ts';

/**
 * The end of the log that may not be on disk yet, and a snapshot that is being written.
 *
 * ```
 *        offset          inProgress            offset + entries.length
 *          |  being written  |  waiting for write |
 * ```
 *
 * Invariant: offset <= inProgress <= offset + entries.length. `entries[i]` has index offset + i. A new snapshot is at
 * offset - 1, and replaces everything before it.
 */
export class Unstable {
  /** Index of the first entry that is not known to be on disk. */
  offset: number;
  /** Index of the first entry that has not been handed to the driver. The entries before it are being written. */
  inProgress: number;
  snapshot: Snapshot | undefined = undefined;
  snapshotInProgress = false;
  #entries: Entry[] = [];
  readonly #trace: Trace | undefined;

  constructor(offset: number, trace: Trace | undefined) {
    this.offset = offset;
    this.inProgress = offset;
    this.#trace = trace;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** The index of the last unstable entry or snapshot. Undefined if there is neither. */
  get lastIndex(): number | undefined {
    if (this.#entries.length > 0) return this.offset + this.#entries.length - 1;
    return this.snapshot?.metadata.index;
  }

  /** Term at `index`, if this part of the log knows it. */
  term(index: number): number | undefined {
    if (index >= this.offset) return this.#entries[index - this.offset]?.term;
    return this.snapshot?.metadata.index === index ? this.snapshot.metadata.term : undefined;
  }

  /** A copy of the entries with `lo <= index < hi`. */
  slice(lo: number, hi: number): readonly Entry[] {
    return this.#entries.slice(lo - this.offset, hi - this.offset);
  }

  /** Returns the internal array without copying it. Element `i` is the entry at index `offset + i`. */
  peek(): readonly Entry[] {
    return this.#entries;
  }

  get hasNext(): boolean {
    return this.inProgress < this.offset + this.#entries.length;
  }

  /** Returns the entries that have not yet been handed to the driver for writing. */
  next(): readonly Entry[] {
    return this.hasNext ? this.#entries.slice(this.inProgress - this.offset) : noEntries;
  }

  get nextSnapshot(): Snapshot | undefined {
    return this.snapshotInProgress ? undefined : this.snapshot;
  }

  /** Marks the entries of `next` and the snapshot of `nextSnapshot` as being written. */
  accept(): void {
    this.inProgress = this.offset + this.#entries.length;
    if (this.snapshot !== undefined) this.snapshotInProgress = true;
  }

  /**
   * Records that the entries up to (`index`, `term`) are on disk. Ignored if the entry at `index` now has another term:
   * it was replaced during the write, and the replacement is still to be written.
   */
  stableTo(index: number, term: number): void {
    const ownTerm = this.term(index);
    if (ownTerm === undefined || index < this.offset || ownTerm !== term) {
      const knownTermReason = index < this.offset ? 'snapshot' : 'mismatch';
      const reason = ownTerm === undefined ? 'missing' : knownTermReason;
      this.#trace?.({ kind: 'stable-ignored', reason, index, term, ownTerm: ownTerm ?? 0 });
      return;
    }
    const stableCount = index + 1 - this.offset;
    this.#entries = stableCount === this.#entries.length ? [] : this.#entries.slice(stableCount);
    this.offset = index + 1;
    this.inProgress = Math.max(this.inProgress, this.offset);
  }

  /** Records that the snapshot at `index` is on disk. Ignored if another snapshot has replaced it. */
  stableSnapshotTo(index: number): void {
    if (this.snapshot?.metadata.index !== index) return;
    this.snapshot = undefined;
    this.snapshotInProgress = false;
  }

  /** Replaces all entries with a snapshot. */
  restore(snapshot: Snapshot): void {
    this.offset = snapshot.metadata.index + 1;
    this.inProgress = this.offset;
    this.#entries = [];
    this.snapshot = snapshot;
    this.snapshotInProgress = false;
  }

  /** Appends entries. Existing entries from their first index on are removed. */
  replaceFrom(entries: readonly Entry[]): void {
    const from = entries[0]!.index;
    if (from === this.offset + this.#entries.length) {
      for (let i = 0; i < entries.length; i++) this.#entries.push(entries[i]!);
    } else if (from <= this.offset) {
      this.#trace?.({ kind: 'unstable-replaced', index: from });
      this.#entries = entries.slice();
      this.offset = from;
      this.inProgress = from;
    } else {
      this.#trace?.({ kind: 'unstable-truncated', index: from });
      this.#entries = this.#entries.slice(0, from - this.offset).concat(entries);
      this.inProgress = Math.min(this.inProgress, from);
    }
  }
}
