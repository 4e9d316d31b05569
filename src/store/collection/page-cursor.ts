import { copyBytes } from '#base';
import { HAS_LONG, ITEMS, LEVEL, PAGE_HEADER_BYTES, type PageMemory, USED } from './page-memory.ts';

/** A slot has three 16-bit words: the high and low halves of the key's head, and the item's offset in the page. */
const SLOT_WORDS = 3;
/** Up to this many words, a loop is faster than `copyWithin`. */
const LOOP_WORDS = 24;
const noBytes = new Uint8Array(0);

/**
 * A cursor that selects a tree page and an item within it.
 *
 * ```
 * page   header | items in any order | free space | slots in the order of the items, from the end
 * slot   head:u32 | position of the item:u16
 * item   2 * length of the key without its head + (1 if the value is long): varint |
 *        length of the value: varint | key | value
 * ```
 *
 * A key consists of a 32-bit head followed by further bytes. A page's heads are stored together, so a search
 * touches few cache lines.
 */
export class PageCursor {
  readonly memory: PageMemory;
  /** The selected page's segment, viewed as 16-bit words. */
  protected halves: Uint16Array = new Uint16Array(0);
  /** The byte offset of the selected page in its segment. */
  protected base = 0;
  /** The position of the selected page in `halves`. */
  #pageWordAt = 0;
  /** The segment that contains the selected page. `keyAt` and `valueAt` are offsets into it. */
  bytes: Uint8Array = noBytes;
  view: DataView = new DataView(noBytes.buffer);
  /** The selected key's head. Stored as a signed integer, because V8 allocates larger numbers on the heap. */
  #head = 0;
  keyAt = 0;
  keyBytes = 0;
  valueAt = 0;
  valueBytes = 0;
  /** Whether the selected item's value is a reference to overflow pages. */
  isLong = false;

  constructor(memory: PageMemory) {
    this.memory = memory;
  }

  get head(): number {
    return this.#head >>> 0;
  }

  /** Selects a page. */
  protected selectPage(id: number): void {
    const { memory } = this;
    const segment = memory.segmentOf(id);
    this.bytes = memory.bytes[segment]!;
    this.view = memory.views[segment]!;
    this.halves = memory.halves[segment]!;
    this.base = memory.offsetOf(id);
    this.#pageWordAt = this.base >> 1;
  }

  /** The number of items in the selected page. */
  protected get count(): number {
    return this.halves[this.#pageWordAt + ITEMS]!;
  }

  /** The page's height in the tree. 0 for a leaf. */
  protected get level(): number {
    return this.halves[this.#pageWordAt + LEVEL]!;
  }

  /** Whether any item in the page may have a long value, which is stored in overflow pages. */
  protected get hasLong(): boolean {
    return this.halves[this.#pageWordAt + HAS_LONG] !== 0;
  }

  /** The page's free space in bytes. */
  protected get freeBytes(): number {
    return this.memory.pageBytes - this.halves[this.#pageWordAt + USED]! - 2 * SLOT_WORDS * this.count;
  }

  /** Decodes an item of the selected page into `head`, `keyAt`, `valueAt` and the related fields. */
  protected selectItem(index: number): void {
    const { bytes, halves } = this;
    const slot = this.#slot(index);
    this.#head = (halves[slot]! << 16) | halves[slot + 1]!;
    let at = this.base + halves[slot + 2]!;
    let keyLengthAndFlag = bytes[at++]!;
    if (keyLengthAndFlag >= 0x80) keyLengthAndFlag = (keyLengthAndFlag & 0x7f) | (bytes[at++]! << 7);
    const keyBytes = keyLengthAndFlag >>> 1;
    let valueBytes = bytes[at++]!;
    if (valueBytes >= 0x80) valueBytes = (valueBytes & 0x7f) | (bytes[at++]! << 7);
    this.keyAt = at;
    this.keyBytes = keyBytes;
    this.valueAt = at + keyBytes;
    this.valueBytes = valueBytes;
    this.isLong = (keyLengthAndFlag & 1) === 1;
  }

  /**
   * Binary search. In a leaf, returns the index of the first item at or above the key. In an inner page, returns the
   * index of the last child whose key is at or below it.
   */
  protected search(isLeaf: boolean, head: number, key: Uint8Array, keyBytes: number): number {
    const { halves } = this;
    const firstSlot = this.#slot(0);
    // The key of an inner page's first child is ignored.
    let low = isLeaf ? 0 : 1;
    let high = this.count;
    // Stream keys have no head and are usually appended, so try the last item first.
    for (let middle = head === 0 ? high - 1 : (low + high) >>> 1; low < high; middle = (low + high) >>> 1) {
      const slot = firstSlot - middle * SLOT_WORDS;
      let order = halves[slot]! * 65_536 + halves[slot + 1]! - head;
      if (order === 0) {
        this.selectItem(middle);
        order = this.compare(key, keyBytes);
      }
      if (order < 0 || (order === 0 && !isLeaf)) low = middle + 1;
      else high = middle;
    }
    return isLeaf ? low : low - 1;
  }

  /** Compares the selected item's key with `key`, ignoring the head. */
  protected compare(key: Uint8Array, keyBytes: number): number {
    const { bytes, keyAt } = this;
    const min = Math.min(this.keyBytes, keyBytes);
    for (let i = 0; i < min; i++) {
      const difference = bytes[keyAt + i]! - key[i]!;
      if (difference !== 0) return difference;
    }
    return this.keyBytes - keyBytes;
  }

  /**
   * Inserts an item at `index` in the selected page, which must have room. The key and value are copied from the
   * offsets `keyAt` and `valueAt` of their arrays.
   */
  protected put(
    index: number,
    head: number,
    key: Uint8Array,
    keyBytes: number,
    value: Uint8Array,
    valueBytes: number,
    isLong: boolean,
    keyAt = 0,
    valueAt = 0,
  ): void {
    const { bytes, halves, base } = this;
    const page = this.#pageWordAt;
    const itemOffset = halves[page + USED]!;
    const count = halves[page + ITEMS]!;
    const slot = this.#slot(index);
    const lastSlot = this.#slot(count);
    // Slots grow downwards, so move the later slots down to make room for the new slot.
    if (slot - lastSlot > LOOP_WORDS) halves.copyWithin(lastSlot, lastSlot + SLOT_WORDS, slot + SLOT_WORDS);
    else for (let i = lastSlot; i < slot; i++) halves[i] = halves[i + SLOT_WORDS]!;
    halves[slot] = head >>> 16;
    halves[slot + 1] = head;
    halves[slot + 2] = itemOffset;
    let at = writeLength(bytes, writeLength(bytes, base + itemOffset, 2 * keyBytes + (isLong ? 1 : 0)), valueBytes);
    copyBytes(key, keyAt, bytes, at, keyBytes);
    at += keyBytes;
    copyBytes(value, valueAt, bytes, at, valueBytes);
    halves[page + USED] = at + valueBytes - base;
    halves[page + ITEMS] = count + 1;
    if (isLong) halves[page + HAS_LONG] = 1;
  }

  /** Removes an item and closes the gap. */
  protected removeItem(index: number): void {
    const { halves, base } = this;
    const page = this.#pageWordAt;
    const used = halves[page + USED]!;
    const count = halves[page + ITEMS]!;
    this.selectItem(index);
    const slot = this.#slot(index);
    const itemOffset = halves[slot + 2]!;
    const length = itemBytes(this.keyBytes, this.valueBytes) - 2 * SLOT_WORDS;
    if (itemOffset + length < used) this.bytes.copyWithin(base + itemOffset, base + itemOffset + length, base + used);
    const lastSlot = this.#slot(count - 1);
    if (slot - lastSlot > LOOP_WORDS) halves.copyWithin(lastSlot + SLOT_WORDS, lastSlot, slot);
    else for (let i = slot - 1; i >= lastSlot; i--) halves[i + SLOT_WORDS] = halves[i]!;
    // Subtract `length` from the offsets of the items that moved. The shift yields a mask of all ones for those items,
    // which avoids an unpredictable branch.
    for (let i = this.#slot(0) + 2; i > lastSlot + SLOT_WORDS; i -= SLOT_WORDS)
      halves[i]! -= length & ((itemOffset - halves[i]!) >> 31);
    halves[page + USED] = used - length;
    halves[page + ITEMS] = count - 1;
  }

  /** Removes the items from `index` on. */
  protected truncate(index: number): void {
    if (index > 0) {
      for (let last = this.count - 1; last >= index; last--) this.removeItem(last);
      return;
    }
    this.halves[this.#pageWordAt + USED] = PAGE_HEADER_BYTES;
    this.halves[this.#pageWordAt + ITEMS] = 0;
  }

  /**
   * Chooses where to split a full page before inserting an item of `bytes` at `index`. Returns the number of items that
   * stay, and whether the new item goes to the right page. The halves are about equal, so each has room for an item of
   * half a page.
   */
  protected splitPoint(index: number, bytes: number): readonly [keptCount: number, goesToRightPage: boolean] {
    const halfBytes = (this.memory.pageBytes - PAGE_HEADER_BYTES - this.freeBytes + bytes) / 2;
    let goesToRightPage = true;
    let keptCount = 0;
    // Assign items to the left page in order, including the new item, until it holds half of the bytes.
    let leftBytes = 0;
    for (;;) {
      const isNew = goesToRightPage && keptCount === index;
      if (!isNew) this.selectItem(keptCount);
      const size = isNew ? bytes : itemBytes(this.keyBytes, this.valueBytes);
      if (leftBytes + size / 2 >= halfBytes) return [keptCount, goesToRightPage];
      leftBytes += size;
      if (isNew) goesToRightPage = false;
      else keptCount++;
    }
  }

  protected readUint32(at: number): number {
    return uint32At(this.bytes, at);
  }

  /** Returns the position of an item's slot in `halves`. */
  #slot(index: number): number {
    return this.#pageWordAt + (this.memory.pageBytes >> 1) - SLOT_WORDS * (index + 1);
  }
}

/** Reads a little-endian unsigned 32-bit integer. */
export function uint32At(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

/** Writes a little-endian unsigned 32-bit integer. */
export function writeUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** Returns an item's size in a page, including its slot. */
export function itemBytes(keyBytes: number, valueBytes: number): number {
  // The key length is stored doubled, so its varint needs a second byte at 0x40 instead of 0x80.
  return 2 * SLOT_WORDS + (keyBytes < 0x40 ? 1 : 2) + (valueBytes < 0x80 ? 1 : 2) + keyBytes + valueBytes;
}

/** Writes a varint of one or two bytes, and returns the offset after it. */
function writeLength(bytes: Uint8Array, at: number, length: number): number {
  if (length >= 0x80) bytes[at++] = (length & 0x7f) | 0x80;
  bytes[at++] = length >= 0x80 ? length >>> 7 : length;
  return at;
}
