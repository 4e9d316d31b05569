import { assert, putBytes } from '#base';
import { equalAt } from '../records/record.ts';
import { allocateUnfilled, copyOf } from './item-copy.ts';
import { itemBytes, PageCursor, writeUint32 } from './page-cursor.ts';
import { PAGE_HEADER_BYTES } from './page-memory.ts';

/** The size of a child reference in an inner page: `child:u32 | items in its subtree:u32`. */
const CHILD_BYTES = 8;
const COUNT_OFFSET = 4;
/** The size of a reference to a long value in overflow pages: `first page:u32 | length:u32`. */
const LONG_BYTES = 8;
const LENGTH_OFFSET = 4;
/** The maximum key length, excluding the 32-bit head. */
export const MAX_KEY_BYTES = 480;
/** Two pages are merged only if the result fills at most this fraction of a page. */
const MAX_MERGED_FILL = 0.8;
const noBytes = new Uint8Array(0);
const childReference = new Uint8Array(CHILD_BYTES);
const overflowReference = new Uint8Array(LONG_BYTES);

/**
 * A counted B+ tree. Items are ordered by key, or by the position that the caller chooses if they have no keys.
 * Operations take a root, so one object can serve all trees in a `PageMemory`. Pages are copy-on-write, so every change
 * returns the new root. An item occupies at most half a page. A value that does not fit is called long, and is stored
 * in overflow pages.
 *
 * Each item in an inner page refers to a child. Its key is a lower bound for that subtree, and is ignored for the first
 * child.
 *
 * `seek` and `seekRank` select the item that the other methods operate on. A rank is an item's zero-based position. A
 * key is passed as its first 32 bits (`head`), followed by the first `keyBytes` bytes of `key`.
 */
export class Tree extends PageCursor {
  /** The path from the root to the selected item: pages, and the position of the item in each. */
  readonly #pages: number[] = [];
  readonly #positions: number[] = [];
  #depth = 0;

  /** Creates an empty tree and returns its root. */
  create(): number {
    return this.memory.allocate(/* level */ 0);
  }

  /** Deletes a whole tree, in constant time. */
  free(root: number): void {
    this.memory.freeTree(root);
  }

  /** Selects the first item at or after the key. Returns whether it is an exact match. */
  seek(root: number, head: number, key: Uint8Array, keyBytes: number): boolean {
    let id = root;
    for (this.#depth = 0; ; this.#depth++) {
      this.selectPage(id);
      this.#pages[this.#depth] = id;
      const isLeaf = this.level === 0;
      const position = this.search(isLeaf, head, key, keyBytes);
      this.#positions[this.#depth] = position;
      if (isLeaf) {
        if (position === this.count) return false;
        this.selectItem(position);
        return this.head === head && this.compare(key, keyBytes) === 0;
      }
      this.selectItem(position);
      id = this.readUint32(this.valueAt);
    }
  }

  /**
   * Selects the item at `rank`, or the end of the tree. If you pass the tree's `size`, the search starts from the
   * nearer end.
   */
  seekRank(root: number, rank: number, size?: number): void {
    let id = root;
    for (this.#depth = 0; ; this.#depth++) {
      this.selectPage(id);
      this.#pages[this.#depth] = id;
      if (this.level === 0) break;
      const last = this.count - 1;
      let position = 0;
      let childSize = 0;
      // Find the child that contains the rank, and make `rank` and `size` relative to that child.
      if (size !== undefined && rank > size >>> 1) {
        for (position = last; ; position--) {
          this.selectItem(position);
          childSize = this.readUint32(this.valueAt + COUNT_OFFSET);
          size -= childSize;
          if (rank >= size) break;
        }
        rank -= size;
      } else
        for (; ; position++) {
          this.selectItem(position);
          childSize = this.readUint32(this.valueAt + COUNT_OFFSET);
          if (rank < childSize || position === last) break;
          rank -= childSize;
        }
      size = childSize;
      this.#positions[this.#depth] = position;
      id = this.readUint32(this.valueAt);
    }
    this.#positions[this.#depth] = rank;
    if (rank < this.count) this.selectItem(rank);
  }

  /** Selects an item by page and position, for reading only. `step` cannot be used afterwards. */
  selectAt(page: number, position: number): this {
    this.selectPage(page);
    this.selectItem(position);
    return this;
  }

  /** Returns the number of items before the selected one. Call `selectCurrent` before reading that item again. */
  rank(): number {
    let rank = this.#positions[this.#depth]!;
    for (let depth = 0; depth < this.#depth; depth++) {
      this.selectPage(this.#pages[depth]!);
      for (let position = 0; position < this.#positions[depth]!; position++) {
        this.selectItem(position);
        rank += this.readUint32(this.valueAt + COUNT_OFFSET);
      }
    }
    return rank;
  }

  /** Selects the next or previous item. Returns false if there is none. */
  step(direction: 1 | -1): boolean {
    this.selectPage(this.#pages[this.#depth]!);
    const position = this.#positions[this.#depth]! + direction;
    if (position >= 0 && position < this.count) this.#positions[this.#depth] = position;
    else if (!this.#nextLeaf(direction)) return false;
    this.selectItem(this.#positions[this.#depth]!);
    return true;
  }

  /** Selects the item at the cursor. Returns false if the cursor is at the end of a page. */
  selectCurrent(): boolean {
    this.selectPage(this.#pages[this.#depth]!);
    const position = this.#positions[this.#depth]!;
    if (position >= this.count) return false;
    this.selectItem(position);
    return true;
  }

  /** The length of the selected value, even if it is long. */
  get wholeValueBytes(): number {
    return this.isLong ? this.readUint32(this.valueAt + LENGTH_OFFSET) : this.valueBytes;
  }

  /** The first four bytes of the selected value, which must be long, as a big-endian number. */
  get firstWordOfValue(): number {
    const id = this.readUint32(this.valueAt);
    return this.memory.views[this.memory.segmentOf(id)]!.getUint32(this.memory.offsetOf(id) + PAGE_HEADER_BYTES);
  }

  /** Copies the selected value, which must be long, without its first `skippedBytes` bytes. */
  copyValue(skippedBytes: number, target: Uint8Array, at: number): void {
    const part = target.subarray(at, at + this.wholeValueBytes - skippedBytes);
    this.memory.readLong(this.readUint32(this.valueAt), part, skippedBytes);
  }

  /** Returns a copy of the selected value. `allocate` provides the memory for a long value. */
  value(allocate: (length: number) => Uint8Array = allocateUnfilled): Uint8Array {
    const { bytes, valueAt, valueBytes, isLong } = this;
    if (isLong)
      return this.memory.readLong(this.readUint32(valueAt), allocate(this.readUint32(valueAt + LENGTH_OFFSET)));
    return copyOf(bytes, valueAt, valueAt + valueBytes);
  }

  /**
   * Moves the cursor in the direction `step` to look for this value. Returns the distance from the selected item to the
   * first match, or undefined if none is found. The search may give up after `max` items.
   */
  distanceTo(value: Uint8Array, step: 1 | -1, max: number): number | undefined {
    let distance = 0;
    do {
      this.selectPage(this.#pages[this.#depth]!);
      const { count } = this;
      for (
        let position = this.#positions[this.#depth]!;
        position >= 0 && position < count;
        position += step, distance++
      ) {
        this.selectItem(position);
        if (this.#hasValue(value)) return distance;
      }
    } while (distance < max && this.#nextLeaf(step));
    return undefined;
  }

  #hasValue(value: Uint8Array): boolean {
    if (this.isLong)
      return (
        this.readUint32(this.valueAt + LENGTH_OFFSET) === value.length &&
        this.memory.equalsLong(this.readUint32(this.valueAt), value)
      );
    return this.valueBytes === value.length && equalAt(this.bytes, this.valueAt, value);
  }

  /** Adds an item before the selected one. */
  insert(root: number, head: number, key: Uint8Array, keyBytes: number, value: Uint8Array): number {
    if (keyBytes > MAX_KEY_BYTES) assert(false, `a key of ${keyBytes} bytes is too long for a page`);
    const writableRoot = this.#makePathWritable(root, 1);
    const position = this.#positions[this.#depth]!;
    if (itemBytes(keyBytes, value.length) <= (this.memory.pageBytes - PAGE_HEADER_BYTES) / 2)
      return this.#insertAt(writableRoot, this.#depth, position, head, key, keyBytes, value, /* isLong */ false);
    writeUint32(overflowReference, 0, this.memory.writeLong(value));
    writeUint32(overflowReference, LENGTH_OFFSET, value.length);
    return this.#insertAt(
      writableRoot,
      this.#depth,
      position,
      head,
      key,
      keyBytes,
      overflowReference,
      /* isLong */ true,
    );
  }

  /** Overwrites the selected item's value in place. It must not be a long value, and the lengths must match. */
  overwrite(root: number, value: Uint8Array): number {
    const writableRoot = this.#makePathWritable(root, 0);
    this.selectItem(this.#positions[this.#depth]!);
    putBytes(this.bytes, this.valueAt, value);
    return writableRoot;
  }

  /** Removes the selected item. */
  remove(root: number): number {
    const writableRoot = this.#makePathWritable(root, -1);
    const position = this.#positions[this.#depth]!;
    this.selectItem(position);
    if (this.isLong) this.memory.freeTree(this.readUint32(this.valueAt));
    return this.#removeAt(writableRoot, this.#depth, position);
  }

  /** Whether the selected item's key sorts before `key`, ignoring the head. */
  isBelow(key: Uint8Array): boolean {
    return this.compare(key, key.length) < 0;
  }

  /**
   * Selects the cursor's page, and returns how many items one call can remove: all of the page's items (`removePage`)
   * if the cursor is at the first, and otherwise 1 (`remove`).
   */
  countRemovable(): number {
    this.selectPage(this.#pages[this.#depth]!);
    return this.#positions[this.#depth] === 0 ? this.count : 1;
  }

  /** Removes all items of the selected page. */
  removePage(root: number): number {
    this.selectPage(this.#pages[this.#depth]!);
    const writableRoot = this.#makePathWritable(root, -this.count);
    const id = this.#pages[this.#depth]!;
    for (const overflowPage of this.childrenOf(id)) this.memory.freeTree(overflowPage);
    this.truncate(0);
    if (this.#depth === 0) return writableRoot;
    this.memory.free(id);
    return this.#removeAt(writableRoot, this.#depth - 1, this.#positions[this.#depth - 1]!);
  }

  /** Selects a page, and returns the pages that it refers to: its children, or its long values. */
  childrenOf(id: number): number[] {
    this.selectPage(id);
    const isLeaf = this.level === 0;
    const children: number[] = [];
    if (isLeaf && !this.hasLong) return children;
    for (let position = this.count - 1; position >= 0; position--) {
      this.selectItem(position);
      if (!isLeaf || this.isLong) children.push(this.readUint32(this.valueAt));
    }
    return children;
  }

  /** Makes the path's pages writable, adds `change` to their counts, and selects the leaf. Returns the new root. */
  #makePathWritable(root: number, change: number): number {
    for (let depth = 0; depth <= this.#depth; depth++) {
      const id = this.memory.makeWritable(this.#pages[depth]!);
      if (id !== this.#pages[depth]) {
        this.#pages[depth] = id;
        if (depth === 0) root = id;
        else {
          this.#selectOnPath(depth - 1);
          writeUint32(this.bytes, this.valueAt, id);
        }
      }
      if (depth < this.#depth && change !== 0) this.#adjustChildCount(depth, change);
    }
    this.selectPage(this.#pages[this.#depth]!);
    return root;
  }

  /** Changes the number of items below the selected child of the page at `depth`. */
  #adjustChildCount(depth: number, change: number): void {
    this.#selectOnPath(depth);
    writeUint32(this.bytes, this.valueAt + COUNT_OFFSET, this.readUint32(this.valueAt + COUNT_OFFSET) + change);
  }

  #selectOnPath(depth: number): void {
    this.selectPage(this.#pages[depth]!);
    this.selectItem(this.#positions[depth]!);
  }

  /** Inserts an item into the path's page at `depth`, splitting the page if it is full. Returns the root. */
  #insertAt(
    root: number,
    depth: number,
    position: number,
    head: number,
    key: Uint8Array,
    keyBytes: number,
    value: Uint8Array,
    isLong: boolean,
  ): number {
    const left = this.#pages[depth]!;
    this.selectPage(left);
    const neededBytes = itemBytes(keyBytes, value.length);
    if (this.freeBytes >= neededBytes) {
      this.put(position, head, key, keyBytes, value, value.length, isLong);
      return root;
    }
    const { count, level } = this;
    const right = this.memory.allocate(level);
    // An insertion at either end of the tree is usually followed by more there, as in a queue, so leave the old page
    // full.
    const isAtEdge = this.#isTreeEdge(depth, position);
    this.selectPage(left);
    const [keptCount, goesToRightPage] = isAtEdge
      ? [position, position === count]
      : this.splitPoint(position, neededBytes);
    this.#copyItems(left, keptCount, right, 0);
    this.selectPage(left);
    this.truncate(keptCount);
    this.selectPage(goesToRightPage ? right : left);
    this.put(goesToRightPage ? position - keptCount : position, head, key, keyBytes, value, value.length, isLong);
    this.selectPage(right);
    const rightCount = this.#subtreeSize();
    this.selectItem(0);
    const separator = this.bytes.slice(this.keyAt, this.keyAt + this.keyBytes);
    const separatorHead = this.head;
    // Add the right page to the parent, with its first key as the separator.
    if (depth > 0) {
      this.#adjustChildCount(depth - 1, -rightCount);
      setChildReference(right, rightCount);
      const rightPosition = this.#positions[depth - 1]! + 1;
      return this.#insertAt(
        root,
        depth - 1,
        rightPosition,
        separatorHead,
        separator,
        separator.length,
        childReference,
        /* isLong */ false,
      );
    }
    // The root was split, so the tree grows by one level.
    this.selectPage(left);
    const leftCount = this.#subtreeSize();
    const newRoot = this.memory.allocate(level + 1);
    this.selectPage(newRoot);
    setChildReference(left, leftCount);
    this.put(0, 0, noBytes, 0, childReference, CHILD_BYTES, /* isLong */ false);
    setChildReference(right, rightCount);
    this.put(1, separatorHead, separator, separator.length, childReference, CHILD_BYTES, /* isLong */ false);
    return newRoot;
  }

  /** Whether a position on the path is at the beginning or end of the whole tree. */
  #isTreeEdge(depth: number, position: number): boolean {
    this.selectPage(this.#pages[depth]!);
    if (position !== 0 && position !== this.count) return false;
    for (let above = depth - 1; above >= 0; above--) {
      this.selectPage(this.#pages[above]!);
      if (this.#positions[above] !== (position === 0 ? 0 : this.count - 1)) return false;
    }
    return true;
  }

  /** Removes an item from the path's page at `depth`. Frees empty pages and merges small ones. Returns the root. */
  #removeAt(root: number, depth: number, position: number): number {
    const id = this.#pages[depth]!;
    const { pageBytes } = this.memory;
    this.selectPage(id);
    this.removeItem(position);
    if (depth === 0) {
      // An inner root with fewer than two children is replaced by its only child, or by an empty leaf.
      if (this.level === 0 || this.count > 1) return root;
      if (this.count === 0) {
        this.memory.free(id);
        return this.create();
      }
      this.selectItem(0);
      const onlyChild = this.readUint32(this.valueAt);
      this.memory.free(id);
      return onlyChild;
    }
    if (this.count === 0) {
      this.memory.free(id);
      return this.#removeAt(root, depth - 1, this.#positions[depth - 1]!);
    }
    const usedBytes = pageBytes - this.freeBytes;
    if (usedBytes > pageBytes / 2) return root;
    // The page is at most half full, so merge its right sibling into it if both fit.
    const siblingPosition = this.#positions[depth - 1]! + 1;
    this.selectPage(this.#pages[depth - 1]!);
    if (siblingPosition === this.count) return root;
    this.selectItem(siblingPosition);
    const { head, keyBytes, bytes: parentBytes, keyAt } = this;
    const sibling = this.readUint32(this.valueAt);
    const movedCount = this.readUint32(this.valueAt + COUNT_OFFSET);
    this.selectPage(sibling);
    const mergedBytes = pageBytes - this.freeBytes + keyBytes + usedBytes;
    if (mergedBytes > pageBytes * MAX_MERGED_FILL) return root;
    const isLeaf = this.level === 0;
    this.selectItem(0);
    const { bytes, valueAt } = this;
    this.selectPage(id);
    const end = this.count;
    // Use the parent's separator key, because a first child's own key is ignored and may be too high.
    if (!isLeaf) this.put(end, head, parentBytes, keyBytes, bytes, CHILD_BYTES, /* isLong */ false, keyAt, valueAt);
    this.#copyItems(sibling, isLeaf ? 0 : 1, id, isLeaf ? end : end + 1);
    this.memory.free(sibling);
    this.#adjustChildCount(depth - 1, movedCount);
    return this.#removeAt(root, depth - 1, siblingPosition);
  }

  /** Moves the path to the next leaf's first item or the previous leaf's last item. Returns false if there is none. */
  #nextLeaf(step: 1 | -1): boolean {
    let depth = this.#depth - 1;
    for (; depth >= 0; depth--) {
      this.selectPage(this.#pages[depth]!);
      const position = this.#positions[depth]! + step;
      if (position < 0 || position >= this.count) continue;
      this.#positions[depth] = position;
      break;
    }
    if (depth < 0) return false;
    for (; depth < this.#depth; depth++) {
      this.#selectOnPath(depth);
      const id = this.readUint32(this.valueAt);
      this.#pages[depth + 1] = id;
      this.selectPage(id);
      this.#positions[depth + 1] = step === 1 ? 0 : this.count - 1;
    }
    return true;
  }

  /** Copies the items of page `from`, starting at `position`, into page `to`, starting at index `at`. */
  #copyItems(from: number, position: number, to: number, at: number): void {
    this.selectPage(from);
    const { count } = this;
    for (; position < count; position++, at++) {
      this.selectPage(from);
      this.selectItem(position);
      const { head, bytes, keyAt, keyBytes, valueAt, valueBytes, isLong } = this;
      this.selectPage(to);
      this.put(at, head, bytes, keyBytes, bytes, valueBytes, isLong, keyAt, valueAt);
    }
  }

  /** Returns the number of items in the selected page's subtree. */
  #subtreeSize(): number {
    const { count } = this;
    if (this.level === 0) return count;
    let total = 0;
    for (let position = 0; position < count; position++) {
      this.selectItem(position);
      total += this.readUint32(this.valueAt + COUNT_OFFSET);
    }
    return total;
  }
}

/** Encodes a child's page ID and item count into the shared `childReference` buffer. */
function setChildReference(id: number, itemCount: number): void {
  writeUint32(childReference, 0, id);
  writeUint32(childReference, COUNT_OFFSET, itemCount);
}
