import { assert } from '#base';
import { itemBytes, PageCursor, uint32At, writeUint32 } from './page-cursor.ts';
import { PAGE_HEADER_BYTES, type PageMemory } from './page-memory.ts';
import { MAX_KEY_BYTES } from './tree.ts';

/** Space left free in each leaf of a tree with random insertions, so that not every insertion splits a page. */
export const SPARE_BYTES = 128;

/** The sizes of a child page reference and a long value reference, as in `tree.ts`. */
const CHILD_BYTES = 8;
const LONG_BYTES = 8;
/** Each reference is a page ID, followed by the child's item count or the value's length. */
const COUNT_OFFSET = 4;
const LENGTH_OFFSET = 4;
const LEAF_LEVEL = 0;

/**
 * Bulk-loads a tree from sorted items. This is much faster than individual insertions, because it needs no searches or
 * page splits.
 */
export class TreeBuilder extends PageCursor {
  /** The last page of each level, and the number of items below it. */
  readonly #pages: number[] = [];
  readonly #itemCounts: number[] = [];
  /** The number of bytes to leave free in each leaf. */
  readonly #spareBytes: number;

  constructor(memory: PageMemory, spareBytes = 0) {
    super(memory);
    this.#spareBytes = spareBytes;
  }

  /** Appends another cursor's selected item. A long value's pages are shared instead of copied. */
  copy({ head, bytes, keyAt, keyBytes, valueAt, valueBytes, isLong }: PageCursor): void {
    if (isLong) this.memory.share(uint32At(bytes, valueAt));
    this.#append(LEAF_LEVEL, head, bytes, keyAt, keyBytes, bytes, valueAt, valueBytes, isLong);
  }

  /** Appends an item with the key of another cursor's selected item and the given value. */
  addKeyOf({ head, bytes, keyAt, keyBytes }: PageCursor, value: Uint8Array): void {
    this.#add(head, bytes, keyAt, keyBytes, value);
  }

  /** Appends an item whose key consists of the 32-bit `head` and the first `keyBytes` bytes of `key`. */
  add(head: number, key: Uint8Array, keyBytes: number, value: Uint8Array): void {
    this.#add(head, key, 0, keyBytes, value);
  }

  #add(head: number, key: Uint8Array, keyAt: number, keyBytes: number, value: Uint8Array): void {
    assert(keyBytes <= MAX_KEY_BYTES, `a key of ${keyBytes} bytes is too long for a page`);
    // An item may fill at most half a page. A longer value goes to overflow pages, and the item holds a reference.
    const isLong = itemBytes(keyBytes, value.length) > (this.memory.pageBytes - PAGE_HEADER_BYTES) / 2;
    const stored = isLong ? new Uint8Array(LONG_BYTES) : value;
    if (isLong) {
      writeUint32(stored, 0, this.memory.writeLong(value));
      writeUint32(stored, LENGTH_OFFSET, value.length);
    }
    this.#append(LEAF_LEVEL, head, key, keyAt, keyBytes, stored, 0, stored.length, isLong);
  }

  /** The page of the most recently added item. Valid until the tree changes. */
  get lastPage(): number {
    return this.#pages[LEAF_LEVEL]!;
  }

  /** Selects the last leaf page, and returns the position of its last item. */
  selectLastPosition(): number {
    this.selectPage(this.#pages[LEAF_LEVEL]!);
    return this.count - 1;
  }

  /** Links the last page of each level to its parent, and returns the root. */
  finish(): number {
    if (this.#pages.length === 0) return this.memory.allocate(LEAF_LEVEL);
    // Adding a page to the level above can add another level.
    for (let level = 0; level < this.#pages.length - 1; level++) this.#linkToParent(level);
    return this.#pages.at(-1)!;
  }

  /**
   * Appends an item to the last page of a level (0 for leaves), starting a new page if necessary. `itemCount` is the
   * number of leaf items that the item represents.
   */
  #append(
    level: number,
    head: number,
    key: Uint8Array,
    keyAt: number,
    keyBytes: number,
    value: Uint8Array,
    valueAt: number,
    valueBytes: number,
    isLong: boolean,
    itemCount = 1,
  ): void {
    const page = this.#pages[level];
    if (page !== undefined) this.selectPage(page);
    const spareBytes = level === LEAF_LEVEL ? this.#spareBytes : 0;
    if (page === undefined || this.freeBytes < itemBytes(keyBytes, valueBytes) + spareBytes) {
      if (page !== undefined) this.#linkToParent(level);
      this.#pages[level] = this.memory.allocate(level);
      this.#itemCounts[level] = 0;
      this.selectPage(this.#pages[level]!);
    }
    this.put(this.count, head, key, keyBytes, value, valueBytes, isLong, keyAt, valueAt);
    this.#itemCounts[level]! += itemCount;
  }

  /** Adds the last page of a level to the level above. */
  #linkToParent(level: number): void {
    const page = this.#pages[level]!;
    const itemCount = this.#itemCounts[level]!;
    this.selectPage(page);
    this.selectItem(0);
    const { head, bytes, keyAt, keyBytes } = this;
    // Use a new buffer, because this method recurses if the level above is also full.
    const child = new Uint8Array(CHILD_BYTES);
    writeUint32(child, 0, page);
    writeUint32(child, COUNT_OFFSET, itemCount);
    this.#append(level + 1, head, bytes, keyAt, keyBytes, child, 0, CHILD_BYTES, /* isLong */ false, itemCount);
  }
}
