import { assert, returnTied } from '#base';
import { entrySize } from '../core/entry-size.ts';
import type { Entry } from '../core/message.ts';
import { ArchivedEntry, EntryArchive } from './entry-archive.ts';
import { LogWindow } from './log-window.ts';

/** Approximate overhead of an entry in bytes, for limits. */
export const entryOverheadBytes = 64;

/** Returns an entry's weight: the size that counts towards the log's limits. */
export function entryWeight(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}

/** Maximum total weight of the newest entries, which are not archived because they are still being sent and applied. */
const maxRecentBytes = 524_288;

/** Consecutive entries of a log in memory. The data of older entries is copied into reusable blocks, the archive. */
export class EntryLog extends LogWindow<Entry | ArchivedEntry | undefined> {
  readonly #archive = new EntryArchive();
  /** The last archived index, and the total weight of the entries after it. */
  #archivedIndex = 0;
  #recentBytes = 0;

  constructor() {
    super(/* stride */ 1, /* placeholder */ undefined);
  }

  /** The entry at `index`, or undefined if it is not here. */
  at(index: number): Entry | undefined {
    const item = index < this.firstIndex ? undefined : this.items[this.position(index)];
    return item instanceof ArchivedEntry ? item.toEntry() : item;
  }

  /** See `LogReader.entries`. */
  slice(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined {
    if (lo < this.firstIndex) return undefined;
    if (hi > this.lastIndex + 1)
      assert(false, `requested entries up to ${hi}, but the last index is ${this.lastIndex}`);
    const entries: Entry[] = [];
    let bytes = 0;
    for (let index = lo; index < hi; index++) {
      const entry = this.at(index)!;
      bytes += entrySize(entry);
      if (bytes > maxBytes && index > lo) break;
      entries.push(entry);
    }
    return entries;
  }

  /**
   * Adds entries, replacing any with the same or higher indexes. The first entry must not leave a gap or fall within
   * the compacted range.
   */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.assertAppendable(entry.index);
      if (entry.index <= this.lastIndex) {
        this.#forgetRecent(entry.index, this.lastIndex);
        this.#archivedIndex = Math.min(this.#archivedIndex, entry.index - 1);
        this.truncateFrom(entry.index);
      }
      this.items.push(entry);
      this.addWeight(entryWeight(entry));
      this.#recentBytes += entryWeight(entry);
    }
  }

  /**
   * Moves the oldest entries into the archive until the rest weigh at most `maxRecentBytes`, but none after `index`.
   * Afterwards, `at` and `slice` return copies of the archived entries.
   */
  archive(index: number): void {
    while (this.#recentBytes > maxRecentBytes && this.#archivedIndex < index) {
      const at = this.position(++this.#archivedIndex);
      this.#recentBytes -= this.weightAt(at);
      this.items[at] = this.#archive.add(this.items[at] as Entry);
    }
  }

  /**
   * Returns the buffers of entries `first` to `last` to the buffer pool. The caller must then remove these entries
   * immediately, because their data may be overwritten.
   */
  returnBuffers(first: number, last: number): void {
    for (let index = Math.max(first, this.firstIndex); index <= Math.min(last, this.lastIndex); index++) {
      const item = this.items[this.position(index)]!;
      if (!(item instanceof ArchivedEntry)) returnTied(item.data);
    }
  }

  override compact(index: number): void {
    const last = Math.min(index, this.lastIndex);
    this.#forgetRecent(this.firstIndex, last);
    this.#archivedIndex = Math.max(this.#archivedIndex, last);
    super.compact(index);
    this.#archive.release(last);
  }

  override reset(index: number, term: number): void {
    super.reset(index, term);
    this.#archive.release(Number.POSITIVE_INFINITY);
    this.#archivedIndex = index;
    this.#recentBytes = 0;
  }

  /** Subtracts entries `first` to `last` from `#recentBytes`. Call it before removing them. */
  #forgetRecent(first: number, last: number): void {
    for (let index = Math.max(first, this.#archivedIndex + 1); index <= last; index++)
      this.#recentBytes -= this.weightAt(this.position(index));
  }

  protected termAt(at: number): number {
    return this.items[at]!.term;
  }

  protected weightAt(at: number): number {
    const item = this.items[at]!;
    return item instanceof ArchivedEntry ? item.length + entryOverheadBytes : entryWeight(item);
  }
}
