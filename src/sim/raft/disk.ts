import { assert } from '#base';
import {
  type ConfState,
  type Entry,
  EntryType,
  entrySize,
  type HardState,
  type InitialState,
  type LogReader,
  type Snapshot,
} from '#raft';

/** An atomic write. */
export interface Frame {
  readonly hardState?: HardState | undefined;
  /** Replace all entries with the same or higher indexes. */
  readonly entries?: readonly Entry[];
  /** Replaces the whole log, like a leader's snapshot. */
  readonly snapshot?: Snapshot | undefined;
  /** A snapshot of the node's own state. */
  readonly ownSnapshot?: Snapshot;
  /** Removes the entries up to this index. */
  readonly compactTo?: number;
}

const noMembers: ConfState = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
const emptySnapshot: Snapshot = { metadata: { index: 0, term: 0, confState: noMembers }, data: new Uint8Array() };

/** The content of a log at one moment. */
class LogImage {
  hardState: HardState = { term: 0, vote: 0, commit: 0 };
  snapshot: Snapshot = emptySnapshot;
  /** The index before the first entry. */
  baseIndex = 0;
  baseTerm = 0;
  entries: Entry[] = [];

  get lastIndex(): number {
    return this.baseIndex + this.entries.length;
  }

  term(index: number): number | undefined {
    return index === this.baseIndex ? this.baseTerm : this.entries[index - this.baseIndex - 1]?.term;
  }

  has(index: number, term: number): boolean {
    return index < this.baseIndex || (index <= this.lastIndex && this.term(index) === term);
  }

  write(frame: Frame): void {
    if (frame.snapshot !== undefined) {
      const { index, term } = frame.snapshot.metadata;
      this.snapshot = frame.snapshot;
      this.baseIndex = index;
      this.baseTerm = term;
      this.entries = [];
    }
    for (const entry of frame.entries ?? []) {
      assert(entry.index <= this.lastIndex + 1, `entry ${entry.index} would leave a gap after ${this.lastIndex}`);
      if (entry.index <= this.baseIndex) continue;
      this.entries.length = entry.index - this.baseIndex - 1;
      this.entries.push(entry);
    }
    if (frame.hardState !== undefined) this.hardState = frame.hardState;
    if (frame.ownSnapshot !== undefined && frame.ownSnapshot.metadata.index > this.snapshot.metadata.index) {
      this.snapshot = frame.ownSnapshot;
      // Applied entries are committed, even if the commit index was not written yet.
      const commit = Math.max(this.hardState.commit, frame.ownSnapshot.metadata.index);
      this.hardState = { ...this.hardState, commit };
    }
    if (frame.compactTo !== undefined && frame.compactTo > this.baseIndex) {
      const term = this.term(frame.compactTo);
      assert(term !== undefined, `compaction to ${frame.compactTo}, which is not in the log`);
      this.entries.splice(0, frame.compactTo - this.baseIndex);
      this.baseIndex = frame.compactTo;
      this.baseTerm = term;
    }
  }

  clone(): LogImage {
    const copy = new LogImage();
    Object.assign(copy, this);
    copy.entries = [...this.entries];
    return copy;
  }
}

/**
 * A log on a simulated disk. Written data can be read at once, but only synced data certainly survives a crash. Of the
 * unsynced frames, a crash keeps a random number from the start. The next one is torn, and recovery removes it with all
 * later ones, like a log with checksums.
 */
export class LogDisk implements LogReader {
  #view = new LogImage();
  #durable = new LogImage();
  #beforeWipe: LogImage | undefined;
  #unsynced: Frame[] = [];
  /** Number of frames that were lost in crashes. */
  lostFrames = 0;
  /** Takes a snapshot of the applied state, because the one on disk may be too old for a new member. */
  freshSnapshot: () => Snapshot | undefined = () => this.storedSnapshot();

  initialState(): InitialState {
    return { hardState: this.#view.hardState, confState: this.#view.snapshot.metadata.confState };
  }

  firstIndex(): number {
    return this.#view.baseIndex + 1;
  }

  lastIndex(): number {
    return this.#view.lastIndex;
  }

  term(index: number): number | undefined {
    return this.#view.term(index);
  }

  entries(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined {
    const { baseIndex, entries, lastIndex } = this.#view;
    if (lo <= baseIndex) return undefined;
    assert(hi <= lastIndex + 1, `requested entries up to ${hi}, but the last index is ${lastIndex}`);
    const found: Entry[] = [];
    let bytes = 0;
    for (const entry of entries.slice(lo - baseIndex - 1, hi - baseIndex - 1)) {
      bytes += entrySize(entry);
      if (bytes > maxBytes && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  snapshot(): Snapshot | undefined {
    return this.freshSnapshot();
  }

  /** The snapshot with which a restart begins. */
  storedSnapshot(): Snapshot | undefined {
    return this.#view.snapshot.metadata.index === 0 ? undefined : this.#view.snapshot;
  }

  write(frame: Frame): void {
    this.#view.write(frame);
    this.#unsynced.push(frame);
  }

  /** Number of unsynced frames. */
  get unsyncedFrames(): number {
    return this.#unsynced.length;
  }

  /** Makes the first `count` unsynced frames durable. */
  sync(count: number = this.#unsynced.length): void {
    for (const frame of this.#unsynced.splice(0, count)) this.#durable.write(frame);
  }

  /** Simulates a power failure. `keep` returns how many of `count` unsynced frames have reached the disk. */
  crash(keep: (count: number) => number): void {
    this.sync(keep(this.#unsynced.length));
    this.lostFrames += this.#unsynced.length;
    this.#unsynced = [];
    this.#view = this.#durable.clone();
  }

  /** Removes everything, as for a log in memory. */
  wipe(): void {
    this.#beforeWipe = this.#durable;
    this.#view = new LogImage();
    this.#durable = new LogImage();
    this.#unsynced = [];
  }

  /** The hard state that would certainly survive a crash. */
  get durableHardState(): HardState {
    return this.#durable.hardState;
  }

  /** Whether the log contains a membership change after `index`. */
  hasChangeAfter(index: number): boolean {
    const { entries, baseIndex } = this.#view;
    return entries.slice(Math.max(0, index - baseIndex)).some(({ type }) => type !== EntryType.normal);
  }

  /**
   * Whether the entry, or a snapshot that covers it, would certainly survive a crash. For a log in memory, whether it
   * existed before the crash: a leader may rely on acknowledgements of nodes in a lost minority.
   */
  hasDurable(index: number, term: number): boolean {
    return this.#durable.has(index, term) || this.#beforeWipe?.has(index, term) === true;
  }

  get durableLastIndex(): number {
    return this.#durable.lastIndex;
  }

  /** For a mutation test: removes the last hard state. */
  forgetHardState(): void {
    const { commit } = this.#durable.hardState;
    this.#durable.hardState = { term: 0, vote: 0, commit };
    this.#view = this.#durable.clone();
    this.#unsynced = [];
  }
}
