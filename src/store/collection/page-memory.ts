import { assert } from '#base';
import { Epochs } from '../memory/epochs.ts';
import { type SegmentOwner, SegmentPool } from '../memory/segment-pool.ts';

export const SEGMENT_BYTES: number = 1 << 20;
const PAGE_BYTES = 1024;
/** The base-2 logarithm of the number of pages per segment. */
const SEGMENT_SHIFT = 10;
const SEGMENT_MASK = (1 << SEGMENT_SHIFT) - 1;

/**
 * The size of a page header. It holds four 16-bit fields, followed by three 32-bit fields: the creation epoch, the next
 * page of a long value, and the number of additional trees that share the page.
 */
export const PAGE_HEADER_BYTES = 20;
/** Indexes of the 16-bit header fields. `USED` is the end of the used bytes, and `ITEMS` is the item count. */
export const USED = 0;
export const ITEMS = 1;
/** 0 for a leaf, and higher for inner pages. */
export const LEVEL = 2;
/** Whether any item in the page may have a long value. */
export const HAS_LONG = 3;
/** Indexes of the 32-bit header fields. */
const CREATION_EPOCH = 2;
const NEXT = 3;
const SHARES = 4;
/** The `LEVEL` that marks an overflow page, which holds part of a long value. */
const LONG = 0xffff;
/** The `LEVEL` that marks a free page. */
const FREE = 0xfffe;
/** Maximum number of pages of deleted trees that one search for a reusable page visits. */
const MAX_RECLAIM_TRIES = 8;
/** `compact` starts to empty the last segment once two segments' worth of pages are free. */
const MIN_FREE_PAGES_TO_COMPACT = 2 << SEGMENT_SHIFT;

/** The pages and epochs to release after a run of tentative changes. See `PageMemory.attempt`. */
interface Attempt {
  readonly pages: number[];
  readonly epochs: number[];
}

/**
 * Allocates 1 KiB pages from large buffers outside the garbage-collected heap. Pages are copy-on-write: if a page is
 * visible to an open view or shared by several trees, `makeWritable` returns a copy. Copying a tree therefore takes
 * constant time.
 *
 * Deleting a tree also takes constant time. Its root is queued, and later calls free its pages incrementally.
 *
 * A view keeps the current pages readable, for example for a snapshot. Opening a view starts a new epoch, so a page's
 * creation epoch tells which views can see it.
 *
 * A table maps page IDs to locations, so that `compact` can move pages and release buffers. ID 0 means no page.
 */
export class PageMemory implements SegmentOwner {
  readonly pageBytes: number = PAGE_BYTES;
  /** The large buffers (segments), viewed as 8-bit, 16-bit and 32-bit integers, and as `DataView`s. */
  readonly bytes: Uint8Array[] = [];
  readonly halves: Uint16Array[] = [];
  readonly words: Uint32Array[] = [];
  readonly views: DataView[] = [];
  /** The location of each page by ID: its segment in the high bits, and its index there in the low bits. */
  locations: Uint32Array = new Uint32Array(0);
  /** Returns the pages that a page's items refer to. Provided by the owner, which knows the item layout. */
  readonly #childrenOf: (id: number) => readonly number[];
  readonly #pool: SegmentPool;
  readonly #epochs: Epochs = new Epochs();
  /** The id of the page at each location. */
  #ids: Uint32Array = new Uint32Array(0);
  /** Unused pages by segment, and the first segment that may have some. */
  readonly #freeIdsBySegment: number[][] = [];
  #freeFrom = 0;
  #freePages = 0;
  /** Unassigned page IDs. */
  readonly #spareIds: number[] = [];
  #lastId = 0;
  /** Roots of deleted trees. */
  readonly #deletedRoots: number[] = [];
  /** Freed pages that cannot be reused yet, because an open view still sees them. */
  #retiredIds: number[] = [];
  #attempt: Attempt | undefined;

  constructor(childrenOf: (id: number) => readonly number[], pool: SegmentPool = new SegmentPool(SEGMENT_BYTES)) {
    this.#pool = pool;
    this.#childrenOf = childrenOf;
  }

  get allocatedBytes(): number {
    return this.bytes.length * SEGMENT_BYTES + this.locations.byteLength + this.#ids.byteLength;
  }

  /** The number of pages in use, including pages of deleted trees that have not been reclaimed yet. */
  get usedPages(): number {
    return (this.bytes.length << SEGMENT_SHIFT) - this.#freePages;
  }

  /** Whether `compact` has deleted trees to free, or enough free pages to release a segment. */
  get hasGarbage(): boolean {
    return (
      this.#deletedRoots.length > 0 || (this.#freePages >= MIN_FREE_PAGES_TO_COMPACT && !this.#epochs.hasOpenViews)
    );
  }

  /** Whether the pool may relocate segments. */
  get canMove(): boolean {
    return !this.#epochs.hasOpenViews && !this.#attempt;
  }

  /** Points a segment number at its new memory. The pool calls this after relocating the segment. */
  onMoved(segment: number, bytes: Uint8Array): void {
    const { buffer, byteOffset } = bytes;
    this.bytes[segment] = bytes;
    this.halves[segment] = new Uint16Array(buffer, byteOffset, SEGMENT_BYTES / 2);
    this.words[segment] = new Uint32Array(buffer, byteOffset, SEGMENT_BYTES / 4);
    this.views[segment] = new DataView(buffer, byteOffset, SEGMENT_BYTES);
  }

  /** The segment of a page. */
  segmentOf(id: number): number {
    return this.locations[id]! >>> SEGMENT_SHIFT;
  }

  /** The position of a page in its segment, in bytes. */
  offsetOf(id: number): number {
    return (this.locations[id]! & SEGMENT_MASK) * PAGE_BYTES;
  }

  /** Allocates an empty page and returns its ID. `level` is its height in the tree, which is 0 for a leaf. */
  allocate(level: number): number {
    const id = this.#takeFree() ?? this.#reclaimDeletedPage() ?? this.#addSegment();
    this.#attempt?.pages.push(id);
    const halves = this.halves[this.segmentOf(id)]!;
    const at = this.offsetOf(id);
    halves[at / 2 + USED] = PAGE_HEADER_BYTES;
    halves[at / 2 + ITEMS] = 0;
    halves[at / 2 + LEVEL] = level;
    halves[at / 2 + HAS_LONG] = 0;
    this.#markNew(id);
    return id;
  }

  /**
   * Returns the ID of a writable page. If an open view or another tree can see the page, this is a copy, and the
   * caller's reference to the original is released.
   */
  makeWritable(id: number): number {
    if (!this.#isVisibleToView(id) && this.#sharesOf(id) === 0) return id;
    const copy = this.allocate(/* level */ 0);
    this.#copy(id, this.locations[copy]!);
    this.#markNew(copy);
    this.free(id);
    return copy;
  }

  /** Frees a single page after its items have been moved to another page. Does nothing during an attempt. */
  free(id: number): void {
    if (this.#attempt) return;
    if (this.#sharesOf(id) > 0) {
      // The other tree keeps this page, so its children gain a reference from the page that replaces it.
      for (const child of this.#referencesOf(id)) this.share(child);
      this.#unshare(id);
      return;
    }
    if (this.#isVisibleToView(id)) this.#retiredIds.push(id);
    else this.#addToFreeList(id);
  }

  /** Queues a page and all its descendants to be freed. Does nothing during an attempt. */
  freeTree(root: number): void {
    if (!this.#attempt) this.#deletedRoots.push(root);
  }

  /**
   * Adds a reference to a tree's root or to a long value. This is unnecessary during an attempt, which never frees
   * existing pages.
   */
  share(root: number): void {
    if (!this.#attempt) this.words[this.segmentOf(root)]![this.offsetOf(root) / 4 + SHARES]!++;
  }

  /** Keeps the pages of all existing trees until the returned function is called. */
  openView(): () => void {
    const epoch = this.#epochs.open();
    return () => {
      this.#epochs.close(epoch);
      this.#freeRetired();
    };
  }

  get isAttempting(): boolean {
    return this.#attempt !== undefined;
  }

  /**
   * Runs tentative changes to drafts, which are temporary copies of collections. The original trees keep all their
   * pages, and the pages that the changes allocate are freed when the outermost attempt ends.
   */
  attempt<Result>(run: () => Result): Result {
    if (this.#attempt) return run();
    const attempt: Attempt = { pages: [], epochs: [] };
    this.#attempt = attempt;
    try {
      return run();
    } finally {
      this.#attempt = undefined;
      for (const id of attempt.pages) this.#addToFreeList(id);
      for (const epoch of attempt.epochs) this.#epochs.close(epoch);
      this.#freeRetired();
    }
  }

  /** Protects all existing trees from later changes in this attempt, so that two trees can begin with the same root. */
  protectExistingPages(): void {
    assert(this.#attempt !== undefined, 'a collection draft requires an active attempt');
    this.#attempt.epochs.push(this.#epochs.open());
  }

  /**
   * Reclaims memory incrementally. Frees pages of deleted trees, then moves pages out of the last segment if the other
   * segments have room. Each of the two phases handles at most `maxPages` pages.
   */
  compact(maxPages: number): void {
    for (let i = 0; i < maxPages && this.#deletedRoots.length > 0; i++) {
      const id = this.#reclaimDeletedPage();
      if (id !== undefined) this.#addToFreeList(id);
    }
    const lastSegment = this.bytes.length - 1;
    // Do not move pages while a view is open, because it uses the same table to find them.
    if (lastSegment < 0 || this.#epochs.hasOpenViews) return;
    if (this.#isSegmentEmpty(lastSegment)) return this.#dropLastSegment();
    if (this.#freePages < MIN_FREE_PAGES_TO_COMPACT) return;
    const firstLocation = lastSegment << SEGMENT_SHIFT;
    let movedCount = 0;
    for (let location = firstLocation; location <= firstLocation + SEGMENT_MASK && movedCount < maxPages; location++) {
      const id = this.#ids[location]!;
      if (this.#levelOf(id) === FREE) continue;
      const freeId = this.#takeFree()!;
      const to = this.locations[freeId]!;
      this.#copy(id, to);
      // Swap the locations of the two pages.
      this.locations[id] = to;
      this.#ids[to] = id;
      this.locations[freeId] = location;
      this.#ids[location] = freeId;
      this.#addToFreeList(freeId);
      movedCount++;
    }
    if (this.#isSegmentEmpty(lastSegment)) this.#dropLastSegment();
  }

  /** Writes a value to a chain of overflow pages. Returns the first page, which `freeTree` accepts as a root. */
  writeLong(value: Uint8Array): number {
    const bytesPerPage = PAGE_BYTES - PAGE_HEADER_BYTES;
    let next = 0;
    // Write the pages in reverse, because each one stores the ID of the next.
    for (let start = Math.floor((value.length - 1) / bytesPerPage) * bytesPerPage; start >= 0; start -= bytesPerPage) {
      const id = this.allocate(LONG);
      this.bytes[this.segmentOf(id)]!.set(
        value.subarray(start, start + bytesPerPage),
        this.offsetOf(id) + PAGE_HEADER_BYTES,
      );
      this.words[this.segmentOf(id)]![this.offsetOf(id) / 4 + NEXT] = next;
      next = id;
    }
    return next;
  }

  /** Fills `value` from a long value, and returns that array. `skippedBytes` must lie within the first page. */
  readLong(id: number, value: Uint8Array, skippedBytes = 0): Uint8Array {
    for (let start = 0; start < value.length; id = this.#nextOf(id)) {
      const from = PAGE_HEADER_BYTES + (start === 0 ? skippedBytes : 0);
      const at = this.offsetOf(id) + from;
      const length = Math.min(PAGE_BYTES - from, value.length - start);
      value.set(this.bytes[this.segmentOf(id)]!.subarray(at, at + length), start);
      start += length;
    }
    return value;
  }

  /** Compares a long value in place with `value`, which must have the same length. */
  equalsLong(id: number, value: Uint8Array): boolean {
    for (let start = 0; start < value.length; id = this.#nextOf(id)) {
      const bytes = this.bytes[this.segmentOf(id)]!;
      const end = Math.min(value.length, start + PAGE_BYTES - PAGE_HEADER_BYTES);
      for (let at = this.offsetOf(id) + PAGE_HEADER_BYTES; start < end;)
        if (bytes[at++] !== value[start++]) return false;
    }
    return true;
  }

  #isSegmentEmpty(segment: number): boolean {
    return this.#freeIdsBySegment[segment]!.length === 1 << SEGMENT_SHIFT;
  }

  /** Returns the pages that a tree page or an overflow page refers to. */
  #referencesOf(id: number): readonly number[] {
    if (this.#levelOf(id) !== LONG) return this.#childrenOf(id);
    const next = this.#nextOf(id);
    return next === 0 ? [] : [next];
  }

  /** Frees retired pages that are no longer visible to any view. */
  #freeRetired(): void {
    if (this.#attempt || this.#retiredIds.length === 0) return;
    const retiredIds = this.#retiredIds;
    this.#retiredIds = [];
    for (const id of retiredIds) this.free(id);
  }

  #nextOf(id: number): number {
    return this.words[this.segmentOf(id)]![this.offsetOf(id) / 4 + NEXT]!;
  }

  #levelOf(id: number): number {
    return this.halves[this.segmentOf(id)]![this.offsetOf(id) / 2 + LEVEL]!;
  }

  /** Returns the number of references to a page beyond the first. 0 means that the page is not shared. */
  #sharesOf(id: number): number {
    return this.words[this.segmentOf(id)]![this.offsetOf(id) / 4 + SHARES]!;
  }

  #unshare(id: number): void {
    this.words[this.segmentOf(id)]![this.offsetOf(id) / 4 + SHARES]!--;
  }

  /** Marks a page as newly created and unshared. */
  #markNew(id: number): void {
    const words = this.words[this.segmentOf(id)]!;
    words[this.offsetOf(id) / 4 + CREATION_EPOCH] = this.#epochs.current;
    words[this.offsetOf(id) / 4 + SHARES] = 0;
  }

  #isVisibleToView(id: number): boolean {
    return this.#epochs.isVisibleToView(this.words[this.segmentOf(id)]![this.offsetOf(id) / 4 + CREATION_EPOCH]!);
  }

  #copy(id: number, location: number): void {
    const from = this.offsetOf(id);
    const source = this.bytes[this.segmentOf(id)]!.subarray(from, from + PAGE_BYTES);
    this.bytes[location >>> SEGMENT_SHIFT]!.set(source, (location & SEGMENT_MASK) * PAGE_BYTES);
  }

  #addToFreeList(id: number): void {
    const segment = this.segmentOf(id);
    this.halves[segment]![this.offsetOf(id) / 2 + LEVEL] = FREE;
    this.#freeIdsBySegment[segment]!.push(id);
    this.#freeFrom = Math.min(this.#freeFrom, segment);
    this.#freePages++;
  }

  /** Removes a page from the free lists. Prefers the lowest segment, so that the last segment can become empty. */
  #takeFree(): number | undefined {
    for (; this.#freeFrom < this.#freeIdsBySegment.length; this.#freeFrom++) {
      const id = this.#freeIdsBySegment[this.#freeFrom]!.pop();
      if (id === undefined) continue;
      this.#freePages--;
      return id;
    }
    return undefined;
  }

  /** Takes one reusable page from the deleted trees and queues its children. Returns undefined if it finds none. */
  #reclaimDeletedPage(): number | undefined {
    for (let tries = 0; tries < MAX_RECLAIM_TRIES; tries++) {
      const id = this.#deletedRoots.pop();
      if (id === undefined) return undefined;
      if (this.#sharesOf(id) > 0) {
        this.#unshare(id);
        continue;
      }
      for (const child of this.#referencesOf(id)) this.#deletedRoots.push(child);
      if (!this.#isVisibleToView(id)) return id;
      this.#retiredIds.push(id);
    }
    return undefined;
  }

  /** Adds a segment, and returns one of its pages. */
  #addSegment(): number {
    const segment = this.bytes.length;
    this.onMoved(segment, this.#pool.allocate(this, segment));
    this.#freeIdsBySegment.push([]);
    const end = (segment + 1) << SEGMENT_SHIFT;
    if (end > this.#ids.length) this.#ids = growArray(this.#ids, end);
    for (let location = end - 1; location >= segment << SEGMENT_SHIFT; location--) {
      const id = this.#spareIds.pop() ?? ++this.#lastId;
      if (id >= this.locations.length) this.locations = growArray(this.locations, id);
      this.locations[id] = location;
      this.#ids[location] = id;
      this.#addToFreeList(id);
    }
    return this.#takeFree()!;
  }

  /** Removes the last segment, which has no used pages. */
  #dropLastSegment(): void {
    this.#pool.free(this.bytes.at(-1)!);
    for (const parts of [this.bytes, this.halves, this.words, this.views]) parts.pop();
    const freeIds = this.#freeIdsBySegment.pop()!;
    this.#freePages -= freeIds.length;
    for (const id of freeIds) this.#spareIds.push(id);
  }
}

/** Returns a copy that is at least twice as long, and in which `index` is valid. */
function growArray(numbers: Uint32Array, index: number): Uint32Array<ArrayBuffer> {
  const larger = new Uint32Array(Math.max(index + 1, 2 * numbers.length));
  larger.set(numbers);
  return larger;
}
