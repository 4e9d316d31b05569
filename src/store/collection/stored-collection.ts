import {
  assert,
  atOnce,
  type CollectionDraft,
  CollectionType,
  type Item,
  type ItemChunks,
  type ItemSink,
  item,
  type KeptCollection,
  packItems,
  type Ranks,
  type Steps,
} from '#base';
import { CollectionHeader } from './collection-header.ts';
import { DueFields } from './due-fields.ts';
import { type Items, removeOneByOne } from './items.ts';
import { PackedItems } from './packed-items.ts';
import type { PageMemory } from './page-memory.ts';
import type { Tree } from './tree.ts';
import { type Roots, TreeItems } from './tree-items.ts';

/** Limits for packed collections. Part of the format, because a collection's representation affects its size. */
const MAX_PACKED_BYTES = 4_096;
const MAX_PACKED_ITEMS = 128;
/** A tree below this logical size is packed again, which yields about half of `MAX_PACKED_BYTES`. */
const MIN_TREE_BYTES = 3_072;
/** An upper bound on the size of a packed item's length prefixes and score. */
const MAX_ITEM_OVERHEAD_BYTES = 12;

/** The page memory that holds large collections, and a cursor for accessing it. */
export interface TreeMemory {
  readonly memory: PageMemory;
  readonly tree: Tree;
}

/** Whether a collection can stay packed after growing by `count` items and `bytes` bytes. */
export function staysPacked(packed: PackedItems, count: number, bytes: number): boolean {
  return packed.bytes + bytes <= MAX_PACKED_BYTES && packed.size + count <= MAX_PACKED_ITEMS;
}

/** Deletes the trees of a collection, in constant time. */
export function freeTrees(memory: PageMemory, { ordered, scores }: Roots): void {
  if (ordered !== 0) memory.freeTree(ordered);
  if (scores !== 0) memory.freeTree(scores);
}

/** Returns an upper bound on an item's encoded size. */
export function packedSize({ member, value }: Item): number {
  return member.length + value.length + MAX_ITEM_OVERHEAD_BYTES;
}

/** The roots of a packed collection, which has no trees. */
export const noRoots: Roots = { ordered: 0, scores: 0 };

/** Appends an item while copying another collection in order. */
export function append(items: Pick<Items, 'type' | 'size' | 'insert' | 'put'>, newItem: Item): void {
  if (items.type === CollectionType.list) items.insert(items.size, newItem.value);
  else items.put(newItem);
}

/**
 * A collection that starts out packed into one byte string, and is converted to trees as it grows. A hash hides its
 * expired fields. `CollectionDraft` documents the methods. A rank is an item's zero-based position.
 */
export class StoredCollection implements CollectionDraft, KeptCollection {
  readonly #trees: TreeMemory;
  #items: PackedItems | TreeItems;
  /** Closes the view that pins this collection's pages. Set only on the result of `keep`. */
  #release: (() => void) | undefined;
  /** A sorted set of the fields that expire, with their times as scores. Invariant: all its members are in `#items`. */
  #times: StoredCollection | undefined;
  /** Fields that expire at or before this time are hidden. */
  readonly nowMs: number;
  /** The fields that have expired but have not been removed yet. Undefined if there are none. */
  #expiredFields: DueFields | undefined;

  constructor(trees: TreeMemory, items: PackedItems | TreeItems, times?: StoredCollection, nowMs = 0) {
    this.#trees = trees;
    this.#items = items;
    this.#times = times;
    this.nowMs = nowMs;
    if (times) this.#expiredFields = DueFields.of(items, times, nowMs);
  }

  /** A hash's expiring fields, as a sorted set scored by expiry time. Undefined if it has no such set. */
  get times(): StoredCollection | undefined {
    return this.#times;
  }

  /** The number of fields with an expiry time. */
  get expiring(): number {
    return this.#times?.size ?? 0;
  }

  /** The number of expired fields that have not been removed yet. */
  get hidden(): number {
    return this.#expiredFields?.count ?? 0;
  }

  /** Locates the expired fields in steps, so that a later read by rank does not have to do it all at once. */
  *findingHidden(): Steps<void> {
    if (this.#expiredFields) yield* this.#expiredFields.findingRanks();
  }

  /** The earliest expiry time of any field, or 0 if no field has one. */
  get firstExpiryMs(): number {
    return this.#times?.at(0)?.score ?? 0;
  }

  /** Returns a field's expiry time, or 0 if it has none or has already expired. */
  expiryOf(member: Uint8Array): number {
    const expiresAtMs = this.#times?.find(member)?.score ?? 0;
    return expiresAtMs <= this.nowMs ? 0 : expiresAtMs;
  }

  /** Returns a view of the same items that also hides the fields that have expired by `nowMs`. */
  asOf(nowMs: number): StoredCollection {
    const hasMoreExpired =
      this.#times !== undefined &&
      this.#times.countBelow(nowMs, /* orEqual */ true) > (this.#expiredFields?.count ?? 0);
    return hasMoreExpired ? new StoredCollection(this.#trees, this.#items, this.#times, nowMs) : this;
  }

  /** Sets a field's expiry time, or removes it for 0. */
  expire(member: Uint8Array, expiresAtMs: number): void {
    if (expiresAtMs === 0) {
      this.#times?.remove(member);
      return;
    }
    this.#times ??= new StoredCollection(this.#trees, new PackedItems(CollectionType.sortedSet));
    this.#times.put(item(member, undefined, expiresAtMs));
  }

  /** Removes up to `maxCount` expired fields, earliest first. Returns the number removed. */
  removeExpired(maxCount: number): number {
    const count = Math.min(maxCount, this.#expiredFields?.count ?? 0);
    if (count === 0) return 0;
    for (const { member } of this.#times!.range(0, count)) this.#items.remove(member);
    this.#times!.removeAt(0, count);
    this.#refreshExpiredFields();
    return count;
  }

  /** The items in their current representation. */
  get items(): PackedItems | TreeItems {
    return this.#items;
  }

  get roots(): Roots {
    return this.#items instanceof TreeItems ? this.#items.roots : noRoots;
  }

  get memory(): PageMemory {
    return this.#trees.memory;
  }

  get type(): CollectionType {
    return this.#items.type;
  }

  get size(): number {
    return this.#expiredFields ? this.#items.size - this.#expiredFields.count : this.#items.size;
  }

  get bytes(): number {
    return this.#items.bytes + (this.#times?.bytes ?? 0);
  }

  find(member: Uint8Array): Item | undefined {
    return this.#expiredFields?.has(member) ? undefined : this.#items.find(member);
  }

  has(member: Uint8Array): boolean {
    return !this.#expiredFields?.has(member) && this.#items.has(member);
  }

  rankOf(member: Uint8Array): number | undefined {
    return this.#items.rankOf(member);
  }

  countBelow(score: number, orEqual: boolean): number {
    return this.#items.countBelow(score, orEqual);
  }

  countBefore(member: Uint8Array, orEqual: boolean): number {
    return this.#items.countBefore(member, orEqual);
  }

  search(element: Uint8Array, rank: number, step: 1 | -1, max: number = Number.POSITIVE_INFINITY): number | undefined {
    const found = rank >= 0 && rank < this.size ? this.#items.search(element, rank, step, max) : undefined;
    // Both representations may search more than `max` items, so enforce the limit here.
    return found !== undefined && Math.abs(found - rank) < max ? found : undefined;
  }

  at(rank: number): Item | undefined {
    return this.range(rank, 1)[0];
  }

  range(rank: number, count: number, step: 1 | -1 = 1): Item[] {
    if (!(count > 0 && rank >= 0 && rank < this.size)) return [];
    return this.#expiredFields
      ? this.#expiredFields.liveRange(rank, count, step)
      : this.#items.range(rank, count, step);
  }

  packedRange(rank: number, count: number, step: 1 | -1): ItemChunks {
    this.#checkRange(step === 1 ? rank : rank - count + 1, count);
    return this.#expiredFields
      ? packItems(this.range(rank, count, step), this.type)
      : this.#items.packedRange(rank, count, step);
  }

  packItem(rank: number, packer: ItemSink): void {
    this.#checkRange(rank, 1);
    if (this.#expiredFields) packer.addItem(this.at(rank)!);
    else this.#items.packItem(rank, packer);
  }

  scan(cursor: number, count: number): { readonly items: readonly Item[]; readonly next: number } {
    const page = this.#items.scan(cursor, count);
    const expiredFields = this.#expiredFields;
    return expiredFields
      ? { items: page.items.filter(({ member }) => !expiredFields.has(member)), next: page.next }
      : page;
  }

  /** Returns a point-in-time copy that stays valid until `release`, even if the store changes. */
  keep(): KeptCollection {
    const times = this.#times && new StoredCollection(this.#trees, this.#times.#copy());
    const snapshot = new StoredCollection(this.#trees, this.#copy(), times, this.nowMs);
    if (this.#items instanceof TreeItems || times?.items instanceof TreeItems)
      snapshot.#release = this.memory.openView();
    return snapshot;
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Returns a private copy for tentative changes. See `PageMemory.attempt`. */
  draft(): StoredCollection {
    const times = this.#times?.draft();
    // Sharing the bytes is safe, because stored entries do not change during an attempt.
    if (this.#items instanceof PackedItems && this.memory.isAttempting)
      return new StoredCollection(this.#trees, this.#items.share(), times, this.nowMs);
    if (this.#items instanceof TreeItems) this.#trees.memory.protectExistingPages();
    return new StoredCollection(this.#trees, this.#copy(), times, this.nowMs);
  }

  /** Adds or replaces an item, and clears its expiry time. Returns true if the member was missing or had expired. */
  put({ member, value, score }: Item): boolean {
    // Normalize negative zero, which would sort differently from zero.
    const newItem = item(member, value, score === 0 ? 0 : score);
    const wasExpired = this.#expiredFields?.has(member) ?? false;
    const isNew = this.#ensureCapacity(packedSize(newItem)).put(newItem);
    if (!isNew) this.#times?.remove(member);
    this.#refreshExpiredFields();
    return isNew || wasExpired;
  }

  remove(member: Uint8Array): boolean {
    if (this.#expiredFields?.has(member) || !this.#items.remove(member)) return false;
    this.#times?.remove(member);
    this.#refreshExpiredFields();
    return true;
  }

  removeAt(rank: number, count: number): void {
    this.#checkRange(rank, count);
    // Remove fields by name, so that their expiry times are removed too.
    if (this.#times) for (const { member } of this.range(rank, count)) this.remove(member);
    else this.#items.removeAt(rank, count);
  }

  removingAt(rank: number, count: number): Steps<void> {
    this.#checkRange(rank, count);
    return this.#times ? atOnce(() => this.removeAt(rank, count)) : this.#items.removingAt(rank, count);
  }

  removingEach(ranks: Ranks, visit?: (item: Item) => void): Steps<void> {
    return this.#times ? atOnce(() => removeOneByOne(this, ranks, visit)) : this.#items.removingEach(ranks, visit);
  }

  insert(rank: number, element: Uint8Array): void {
    if (!(rank >= 0 && rank <= this.size))
      assert(false, `index ${rank} is out of range for a list of length ${this.size}`);
    this.#ensureCapacity(element.length + MAX_ITEM_OVERHEAD_BYTES).insert(rank, element);
  }

  insertAll(rank: number, elements: readonly Uint8Array[]): void {
    if (!(rank >= 0 && rank <= this.size))
      assert(false, `index ${rank} is out of range for a list of length ${this.size}`);
    const bytes = elements.reduce((sum, element) => sum + element.length + MAX_ITEM_OVERHEAD_BYTES, 0);
    this.#ensureCapacity(bytes, elements.length).insertAll(rank, elements);
  }

  replace(rank: number, element: Uint8Array): void {
    if (!(rank >= 0 && rank < this.size))
      assert(false, `index ${rank} is out of range for a list of length ${this.size}`);
    this.#ensureCapacity(element.length + MAX_ITEM_OVERHEAD_BYTES).replace(rank, element);
  }

  /** Frees this collection's items, and takes over those of `other`. */
  become(other: StoredCollection): void {
    assert(other.memory === this.memory, 'both collections must belong to the same store');
    this.discard();
    this.#items = other.#items;
    this.#times = other.#times;
    this.#expiredFields = this.#times && DueFields.of(this.#items, this.#times, this.nowMs);
  }

  /** Frees the trees of a collection that is not assigned to a key. */
  discard(): void {
    freeTrees(this.#trees.memory, this.roots);
    this.#times?.discard();
  }

  /** Returns the items as trees. Packed items are copied into temporary trees, which `release` frees. */
  acquireTrees(): { readonly items: TreeItems; readonly release: () => void } {
    const { items } = this;
    if (items instanceof TreeItems) return { items, release: () => {} };
    const copy = this.#copyToTrees(items);
    return { items: copy, release: () => freeTrees(this.#trees.memory, copy.roots) };
  }

  /** Converts the collection back to packed form if it is small enough, and frees its trees. */
  pack(): void {
    this.#times?.pack();
    if (this.#times?.size === 0) this.#times = undefined;
    if (this.#items instanceof PackedItems) return;
    if (this.#items.bytes >= MIN_TREE_BYTES || this.#items.size > MAX_PACKED_ITEMS / 2) return;
    const packed = new PackedItems(this.type);
    this.#items.each((stored) => append(packed, stored));
    freeTrees(this.#trees.memory, this.#items.roots);
    this.#items = packed;
    this.#refreshExpiredFields();
  }

  /** Refreshes `#expiredFields`. A change cannot expire a field, but it can shift the ranks of expired fields. */
  #refreshExpiredFields(): void {
    this.#expiredFields &&= DueFields.of(this.#items, this.#times!, this.nowMs);
  }

  #checkRange(rank: number, count: number): void {
    if (!(rank >= 0 && count >= 0 && rank + count <= this.size))
      assert(false, `a range of ${count} items starting at rank ${rank} is out of bounds`);
  }

  /** Converts a packed collection to trees if `count` more items totaling `bytes` would not fit. Returns the items. */
  #ensureCapacity(bytes: number, count = 1): Items {
    if (this.#items instanceof TreeItems || staysPacked(this.#items, count, bytes)) return this.#items;
    this.#items = this.#copyToTrees(this.#items);
    return this.#items;
  }

  #copyToTrees(packed: PackedItems): TreeItems {
    const trees = new TreeItems(this.#trees.tree, this.type, new CollectionHeader());
    packed.each((stored) => append(trees, stored));
    return trees;
  }

  /** Copies packed items. For trees, copies only the header, so the caller must protect the pages from changes. */
  #copy(): PackedItems | TreeItems {
    const { type } = this;
    if (this.#items instanceof PackedItems) return new PackedItems(type, this.#items.encoded.slice());
    return new TreeItems(this.#trees.tree, type, this.#items.header.copy(), this.#items.roots);
  }
}
