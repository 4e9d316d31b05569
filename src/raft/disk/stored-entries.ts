import { entriesSize, entrySize } from '../core/entry-size.ts';
import type { Entry } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { EntryLog, entryWeight } from '../log/entry-log.ts';
import { EntryLocations } from './entry-places.ts';
import { type LogRecord, readEntryRecord } from './log-record.ts';
import type { WrittenEntry } from './log-writer.ts';
import type { Segment } from './segment-file.ts';
import type { SegmentStore } from './segment-store.ts';

/** Maximum size of one read for entries that are not in memory. */
const maxReadBytes = 2 * 1024 * 1024;
/** How far a read may exceed the requested size, which does not include the headers of records and frames. */
const readSlackBytes = 64 * 1024;

/** The cache size for serving followers that are slightly behind. Slower followers are served from disk. */
const followerCacheBytes = 8 * 1_048_576;
/**
 * The cache size without followers, when entries are only read to be applied. Entries that stayed longer could only be
 * freed by a full garbage collection.
 */
const singleNodeCacheBytes = 262_144;

/**
 * Provides read access to the log's entries by caching the newest and tracking where each is stored on disk. This class
 * does not write. Its caller reports which entries have been written or recovered.
 */
export class StoredEntries {
  readonly #segments: SegmentStore;
  /** At most this many bytes of written entries stay in memory. */
  readonly #cacheBytes: number;
  /** Whether the cluster has no other member. The caller sets this, and it selects the smaller cache size. */
  isAlone = true;
  readonly #locations = new EntryLocations();
  /** The newest entries. Invariant: contains all entries that have not been written yet. */
  readonly #cache = new EntryLog();

  constructor(segments: SegmentStore, cacheBytes: number) {
    this.#segments = segments;
    this.#cacheBytes = cacheBytes;
  }

  get firstIndex(): number {
    return this.#locations.firstIndex;
  }

  get lastIndex(): number {
    return this.#locations.lastIndex;
  }

  /** The total size of all entries, as computed by `entryWeight`. */
  get sizeBytes(): number {
    return this.#locations.sizeBytes;
  }

  term(index: number): number | undefined {
    return this.#locations.term(index);
  }

  /** See `LogStorage.firstIndexWithin`. */
  firstIndexWithin(maxBytes: number): number {
    return this.#locations.firstIndexWithin(maxBytes);
  }

  /** Adds entries that will be written next. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.#locations.assertAppendable(entry.index);
      this.#locations.append(entry.index, entry.term, entryWeight(entry));
    }
    this.#addToCache(entries);
  }

  /**
   * Records that entries were written in a frame whose payload starts at `position`. `firstUnwritten` is the first
   * unwritten index.
   */
  recordWritten(
    writtenEntries: readonly WrittenEntry[],
    segment: Segment,
    position: number,
    firstUnwritten: number,
  ): void {
    // Skip entries that were replaced during the write, because their index now belongs to another entry.
    for (const { entry, offset, length } of writtenEntries)
      if (this.#cache.at(entry.index) === entry)
        this.#locations.setLocation(entry.index, segment.sequence, position + offset, length);
    this.#evict(firstUnwritten, writtenEntries[0]?.entry.index);
  }

  /** Removes everything. The log then starts after `index`. */
  reset(index: number, term: number): void {
    this.#locations.reset(index, term);
    this.#cache.reset(index, term);
  }

  /** Removes entries up to `index`. */
  compact(index: number): void {
    this.#locations.compact(index);
    this.#cache.compact(index);
  }

  /** See `LogReader.entries`. Reads older entries from disk, which blocks the thread. */
  read(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined {
    if (lo < this.#locations.firstIndex) return undefined;
    const firstCachedIndex = this.#cache.firstIndex;
    if (lo >= firstCachedIndex) return this.#cache.slice(lo, hi, maxBytes);
    const entries = this.#readEntries(lo, Math.min(hi, firstCachedIndex), maxBytes);
    // Continue into the cache only if the range extends there and `maxBytes` did not cut the disk read short.
    if (hi <= firstCachedIndex || entries.length < firstCachedIndex - lo) return entries;
    const remainingBytes = maxBytes - entriesSize(entries);
    if (entrySize(this.#cache.at(firstCachedIndex)!) > remainingBytes) return entries;
    return entries.concat(this.#cache.slice(firstCachedIndex, hi, remainingBytes)!);
  }

  /**
   * Adds a record that recovery found in a frame with its payload at `position`. Throws the `RaftError` `corrupt` if it
   * does not follow the earlier records.
   */
  replay(record: Exclude<LogRecord, { readonly type: 'hardState' }>, segment: Segment, position: number): void {
    const location = `${segment.path} at offset ${position}`;
    switch (record.type) {
      case 'reset':
        this.reset(record.index, record.term);
        return;
      case 'base':
        if (this.#segments.isOldest(segment)) {
          this.reset(record.index, record.term);
        } else if (record.index !== this.lastIndex || record.term !== this.term(record.index)) {
          throw new RaftError(
            'corrupt',
            `${location}: the record follows entry ${record.index}, but the log ends at ${this.lastIndex}`,
          );
        }
        return;
      case 'entry':
        segment.maxIndex = Math.max(segment.maxIndex, record.entry.index);
        this.#replayEntry(record.entry, location);
        // If `#replayEntry` reset the log, the log now starts after this entry.
        if (record.entry.index >= this.firstIndex)
          this.#locations.setLocation(record.entry.index, segment.sequence, position + record.offset, record.length);
        return;
    }
  }

  #replayEntry(entry: Entry, location: string): void {
    const { index, term } = entry;
    if (index > this.lastIndex + 1)
      throw new RaftError('corrupt', `${location}: unexpected entry ${index} after entry ${this.lastIndex}`);
    if (index < this.firstIndex) {
      // The entry replaced entries in segments that were removed. The entries before it are not needed.
      this.reset(index, term);
      return;
    }
    this.#locations.append(index, term, entryWeight(entry));
    // The cache stays empty. Nearly all entries would leave it again before they are applied.
    this.#cache.reset(index, term);
  }

  /** Reads from disk. Returns at least one entry. */
  #readEntries(lo: number, hi: number, maxBytes: number): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    for (let index = lo; index < hi;) {
      for (const entry of this.#readRun(index, hi, maxBytes - bytes)) {
        bytes += entrySize(entry);
        if (bytes > maxBytes && entries.length > 0) return entries;
        entries.push(entry);
        index++;
      }
    }
    return entries;
  }

  /** Reads entries from `lo` on with a single read, as long as their records are in order in one segment. */
  #readRun(lo: number, hi: number, maxBytes: number): Entry[] {
    const first = this.#locations.get(lo);
    const limit = first.position + Math.min(maxReadBytes, Math.max(maxBytes, 0) + readSlackBytes);
    let end = first.position + first.length;
    let last = lo;
    while (last + 1 < hi) {
      const next = this.#locations.get(last + 1);
      if (next.segment !== first.segment || next.position < end || next.position + next.length > limit) break;
      end = next.position + next.length;
      last++;
    }
    const { file, path } = this.#segments.get(first.segment);
    const bytes = new Uint8Array(end - first.position);
    file.readSync(bytes, first.position);
    const entries: Entry[] = [];
    for (let index = lo; index <= last; index++) {
      const { term, position, length } = this.#locations.get(index);
      const from = position - first.position;
      entries.push(readEntryRecord(bytes.subarray(from, from + length), index, term, `${path} at offset ${position}`));
    }
    return entries;
  }

  #addToCache(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    // If they replace entries that are only on disk, all entries in memory are obsolete.
    if (first.index < this.#cache.firstIndex)
      this.#cache.reset(first.index - 1, this.#locations.term(first.index - 1)!);
    this.#cache.append(entries);
  }

  /**
   * Evicts entries to shrink the cache to its target size. Entries from `firstUnwritten` on are always kept. Entries
   * from `firstJustWritten` on are about to be applied, so they are kept as long as they fit in `#cacheBytes`.
   */
  #evict(firstUnwritten: number, firstJustWritten = firstUnwritten): void {
    this.#cache.archive(firstUnwritten - 1);
    const targetBytes = Math.min(this.#cacheBytes, this.isAlone ? singleNodeCacheBytes : followerCacheBytes);
    if (this.#cache.sizeBytes <= targetBytes) return;
    const firstWanted = Math.min(this.#cache.firstIndexWithin(targetBytes), firstJustWritten);
    const firstKept = Math.max(firstWanted, this.#cache.firstIndexWithin(this.#cacheBytes));
    this.#cache.compact(Math.min(firstKept, firstUnwritten) - 1);
  }
}
