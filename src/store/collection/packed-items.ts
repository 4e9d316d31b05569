import {
  atOnce,
  type ByteReader,
  ByteWriter,
  CollectionType,
  compareBytes,
  copyBytes,
  type Item,
  type ItemChunks,
  type ItemSink,
  item,
  noBytes,
  type Ranks,
  readItem,
  type Steps,
  spend,
  writeItem,
} from '#base';
import { equalAt } from '../records/record.ts';
import { allocate, copyOf, createMeteredItem } from './item-copy.ts';
import { type Items, removeOneByOne } from './items.ts';
import { memberHash, memberKey } from './member-key.ts';
import { floatAt } from './score-key.ts';

const SCORE_BYTES = 8;
/** Extra capacity allocated with each copy, for items added later. */
const SPARE_BYTES = 64;

/**
 * A small collection, whose items are stored consecutively as its entry's value (see `items.ts` in `#base`).
 * Lookups scan from the start. Hashes and sets keep their insertion order. A rank is an item's zero-based position.
 */
export class PackedItems implements Items {
  readonly type: CollectionType;
  /** Holds the encoded items between `#start` and `#end`. */
  #bytes: Uint8Array;
  #start: number;
  #end: number;
  /** Whether `#bytes` belongs to this object, so that it can be changed. */
  #ownsBytes = false;
  /** The number of items, or -1 if they have not been counted yet. */
  #size = -1;
  /** The position of the last item, if it is known from counting them. Otherwise -1. */
  #lastAt = -1;
  /** The location of the selected item, which is the one most recently read. */
  #memberAt = 0;
  #memberBytes = 0;
  #valueAt = 0;
  #valueBytes = 0;
  /** The result of the last `#readLength`. */
  #decodedLength = 0;

  /** Reads the items in place. The first change copies them. */
  constructor(type: CollectionType, bytes: Uint8Array = noBytes, start = 0, end: number = bytes.length) {
    this.type = type;
    this.#bytes = bytes;
    this.#start = start;
    this.#end = end;
  }

  /** The encoded items. Valid until the next change. */
  get encoded(): Uint8Array {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  /** Returns a copy-on-write copy. It is valid as long as the bytes that this object was created with. */
  share(): PackedItems {
    // Both objects now refer to the same bytes, so this object must also copy them before its next change.
    this.#ownsBytes = false;
    const shared = new PackedItems(this.type, this.#bytes, this.#start, this.#end);
    shared.#size = this.#size;
    shared.#lastAt = this.#lastAt;
    return shared;
  }

  get size(): number {
    if (this.#size < 0) {
      this.#size = 0;
      for (let at = this.#start; at < this.#end; at = this.#skip(at)) {
        this.#size++;
        this.#lastAt = at;
      }
    }
    return this.#size;
  }

  get bytes(): number {
    return this.#end - this.#start;
  }

  find(member: Uint8Array): Item | undefined {
    return this.#seek(member) < 0 ? undefined : this.#copySelected();
  }

  has(member: Uint8Array): boolean {
    return this.#seek(member) >= 0;
  }

  rankOf(member: Uint8Array): number | undefined {
    const foundAt = this.#seek(member);
    return foundAt < 0 ? undefined : this.#rankAt(foundAt);
  }

  countBelow(score: number, orEqual: boolean): number {
    return this.#countUntil(() => this.#selectedScore() > score || (!orEqual && this.#selectedScore() === score));
  }

  countBefore(member: Uint8Array, orEqual: boolean): number {
    const key = memberKey(member);
    return this.#countUntil(() => this.#compareMember(key) >= (orEqual ? 1 : 0));
  }

  search(element: Uint8Array, rank: number, step: 1 | -1): number | undefined {
    // Items can only be decoded forwards, so a backward search returns the last match at or before `rank`.
    let found: number | undefined;
    let at = this.#start;
    for (let i = 0; at < this.#end; i++) {
      at = this.#selectAt(at);
      if (step === 1 ? i < rank : i > rank) continue;
      if (this.#valueBytes !== element.length || !equalAt(this.#bytes, this.#valueAt, element)) continue;
      if (step === 1) return i;
      found = i;
    }
    return found;
  }

  range(rank: number, count: number, step: 1 | -1 = 1): Item[] {
    if (count === 1) {
      this.#selectAt(this.#offsetOfRank(rank));
      return [this.#copySelected()];
    }
    const items: Item[] = [];
    const first = step === 1 ? rank : Math.max(0, rank - count + 1);
    const end = step === 1 ? Math.min(this.size, rank + count) : rank + 1;
    let at = this.#offsetOfRank(first);
    for (let i = first; i < end; i++) {
      at = this.#selectAt(at);
      items.push(this.#copySelected());
    }
    return step === 1 ? items : items.reverse();
  }

  packedRange(rank: number, count: number, step: 1 | -1): ItemChunks {
    const first = step === 1 ? rank : rank - count + 1;
    const start = this.#offsetOfRank(first);
    const end = this.#offsetOfRank(first + count);
    spend(end - start);
    if (step === 1) return [copyOf(this.#bytes, start, end)];
    const packed = allocate(end - start);
    for (let at = start, next = 0; at < end; at = next) {
      next = this.#skip(at);
      copyBytes(this.#bytes, at, packed, end - next, next - at);
    }
    return [packed];
  }

  packItem(rank: number, packer: ItemSink): void {
    this.#selectAt(this.#offsetOfRank(rank));
    const hasScore = this.type === CollectionType.sortedSet;
    const valueBytes = hasScore ? 0 : this.#valueBytes;
    const at = packer.add(this.#memberBytes, valueBytes, hasScore ? this.#selectedScore() : 0);
    copyBytes(this.#bytes, this.#memberAt, packer.target.bytes, at, this.#memberBytes + valueBytes);
  }

  each(visit: (item: Item) => void): void {
    for (const stored of this.range(0, this.size)) visit(stored);
  }

  /**
   * Returns all items whose hash is at least `cursor`, so that a scan that started in a tree can finish after the
   * collection is packed.
   */
  scan(cursor: number): { readonly items: readonly Item[]; readonly next: number } {
    const items = this.range(0, this.size).filter(({ member }) => memberHash(member, 0, member.length) >= cursor);
    return { items, next: 0 };
  }

  put(added: Item): boolean {
    const foundAt = this.#seek(added.member);
    const foundEnd = foundAt < 0 ? foundAt : this.#selectAt(foundAt);
    // Sorted set members and new stream items are inserted in order. Other items are appended or replaced in place.
    const needsOrderedInsert =
      this.type === CollectionType.sortedSet || (foundAt < 0 && this.type === CollectionType.stream);
    if (!needsOrderedInsert) {
      if (foundAt < 0) this.#splice(this.#end, this.#end, added);
      else this.#splice(foundAt, foundEnd, added);
    } else {
      if (foundAt >= 0) this.#splice(foundAt, foundEnd);
      const key = memberKey(added.member);
      const isSortedSet = this.type === CollectionType.sortedSet;
      const isAfter = (): boolean => {
        const difference = isSortedSet ? this.#selectedScore() - added.score : 0;
        // Equal infinite scores have a difference of NaN, which must count as a tie.
        return difference > 0 || (!(difference < 0) && this.#compareMember(key) > 0);
      };
      const at = this.#offsetOfRank(this.#countUntil(isAfter));
      this.#splice(at, at, added);
    }
    return foundAt < 0;
  }

  remove(member: Uint8Array): boolean {
    const foundAt = this.#seek(member);
    if (foundAt >= 0) this.#splice(foundAt, this.#selectAt(foundAt));
    return foundAt >= 0;
  }

  removeAt(rank: number, count: number): void {
    for (let i = 0; i < count; i++) {
      const at = this.#offsetOfRank(rank);
      this.#splice(at, this.#selectAt(at));
    }
  }

  removingAt(rank: number, count: number): Steps<void> {
    return atOnce(() => this.removeAt(rank, count));
  }

  removingEach(ranks: Ranks, visit?: (item: Item) => void): Steps<void> {
    return atOnce(() => removeOneByOne(this, ranks, visit));
  }

  insert(rank: number, element: Uint8Array): void {
    const at = this.#offsetOfRank(rank);
    this.#splice(at, at, item(noBytes, element));
  }

  insertAll(rank: number, elements: readonly Uint8Array[]): void {
    for (const [index, element] of elements.entries()) this.insert(rank + index, element);
  }

  replace(rank: number, element: Uint8Array): void {
    const at = this.#offsetOfRank(rank);
    this.#splice(at, this.#selectAt(at), item(noBytes, element));
  }

  /** Selects the item at offset `at`, and returns the offset after it. */
  #selectAt(at: number): number {
    const { type } = this;
    this.#valueBytes = 0;
    this.#memberBytes = 0;
    if (type === CollectionType.list) {
      at = this.#readLength(at);
      this.#valueBytes = this.#decodedLength;
    } else {
      at = this.#readLength(at);
      this.#memberBytes = this.#decodedLength;
      if (type === CollectionType.hash || type === CollectionType.stream) {
        at = this.#readLength(at);
        this.#valueBytes = this.#decodedLength;
      } else if (type === CollectionType.sortedSet) this.#valueBytes = SCORE_BYTES;
    }
    this.#memberAt = at;
    this.#valueAt = at + this.#memberBytes;
    return this.#valueAt + this.#valueBytes;
  }

  /** Decodes the varint at `at` into `#decodedLength`, and returns the offset after it. */
  #readLength(at: number): number {
    const bytes = this.#bytes;
    let byte = bytes[at++]!;
    this.#decodedLength = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[at++]!;
      this.#decodedLength |= (byte & 0x7f) << shift;
    }
    return at;
  }

  /** Selects a member's item and returns its offset, or -1 if it is missing. */
  #seek(member: Uint8Array): number {
    for (let at = this.#start; at < this.#end;) {
      const next = this.#selectAt(at);
      if (this.#memberBytes === member.length && equalAt(this.#bytes, this.#memberAt, member)) return at;
      at = next;
    }
    return -1;
  }

  /** Returns the offset of the item at `rank`, or the end offset if `rank` equals the size. */
  #offsetOfRank(rank: number): number {
    if (rank === this.#size) return this.#end;
    if (rank === this.#size - 1 && this.#lastAt >= 0) return this.#lastAt;
    let at = this.#start;
    for (; rank > 0; rank--) at = this.#skip(at);
    return at;
  }

  /** Returns the offset after the item at `at`. Short list elements, which are common in queues, use a fast path. */
  #skip(at: number): number {
    const length = this.#bytes[at]!;
    return this.type === CollectionType.list && length < 0x80 ? at + 1 + length : this.#selectAt(at);
  }

  /** Returns the rank of the item at a byte offset. */
  #rankAt(offset: number): number {
    let rank = 0;
    for (let at = this.#start; at < offset; at = this.#selectAt(at)) rank++;
    return rank;
  }

  /** Selects each item in turn until `shouldStop` returns true. Returns the number of items before that item. */
  #countUntil(shouldStop: () => boolean): number {
    let count = 0;
    for (let at = this.#start; at < this.#end; count++) {
      at = this.#selectAt(at);
      if (shouldStop()) return count;
    }
    return count;
  }

  #selectedScore(): number {
    return floatAt(this.#bytes, this.#valueAt);
  }

  /** Compares the selected item's member with a key, using the same order as the trees. */
  #compareMember(key: Uint8Array): number {
    return compareBytes(memberKey(this.#bytes.subarray(this.#memberAt, this.#valueAt)), key);
  }

  #copySelected(): Item {
    const member = copyOf(this.#bytes, this.#memberAt, this.#valueAt);
    if (this.type === CollectionType.sortedSet) return createMeteredItem(member, noBytes, this.#selectedScore());
    return createMeteredItem(member, copyOf(this.#bytes, this.#valueAt, this.#valueAt + this.#valueBytes));
  }

  /** Replaces a byte range, which covers at most one item, with `replacement`. Removes it if there is none. */
  #splice(from: number, to: number, replacement?: Item): void {
    writer.reset();
    if (replacement) writeItem(writer, this.type, replacement);
    const addedBytes = writer.length;
    const newSize = this.size + (replacement ? 1 : 0) - (to > from ? 1 : 0);
    // Owned bytes always start at offset 0, so the new length is also the new end.
    const newEnd = this.#end - this.#start + addedBytes - (to - from);
    if (!this.#ownsBytes || newEnd > this.#bytes.length) {
      // The old items must fit until they are shifted below. Double the capacity only when an earlier copy is outgrown.
      const copy = allocate(Math.max(this.bytes, this.#ownsBytes ? 2 * newEnd : newEnd) + SPARE_BYTES);
      copyBytes(this.#bytes, this.#start, copy, 0, this.bytes);
      from -= this.#start;
      to -= this.#start;
      this.#end -= this.#start;
      this.#start = 0;
      this.#bytes = copy;
      this.#ownsBytes = true;
    }
    if (to < this.#end && addedBytes !== to - from) this.#bytes.copyWithin(from + addedBytes, to, this.#end);
    if (replacement) writer.copyTo(this.#bytes, from);
    this.#end = newEnd;
    this.#size = newSize;
    this.#lastAt = -1;
  }
}

/** Scratch space in which `#splice` encodes the new item. */
const writer = new ByteWriter(8_192);

/** Validates packed items. Throws a `BytesError` if they are invalid for this collection type. */
export function checkPacked(type: CollectionType, reader: ByteReader): void {
  // Skip over hash fields instead of allocating two arrays for each. A job queue's snapshot is mostly hashes.
  while (reader.remaining > 0)
    if (type === CollectionType.hash) reader.skip(reader.varint() + reader.varint());
    else readItem(reader, type);
}
