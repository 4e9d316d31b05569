import {
  assert,
  type CollectionDraft,
  CollectionType,
  type Item,
  item,
  type KeptCollection,
  type Ranks,
  type Steps,
} from '@dcache/base';
import { CollectionHeader } from './collection-header.js';
import type { Items } from './items.js';
import { PackedItems } from './packed-items.js';
import type { PageMemory } from './page-memory.js';
import type { Tree } from './tree.js';
import { type Roots, TreeItems } from './tree-items.js';

/** Limits of packed collections. Part of the format, because the form of a collection affects its size. */
const MAX_PACKED_BYTES = 4_096;
const MAX_PACKED_ITEMS = 128;
/** A tree with fewer logical bytes is packed again. Then it has about half of the limit above. */
const MIN_TREE_BYTES = 3_072;

/** The memory of large collections, and the object that works on it. */
export interface TreeMemory {
  readonly memory: PageMemory;
  readonly tree: Tree;
}

/** Whether a packed collection has space for some more items. */
export function staysPacked(packed: PackedItems, items: number, bytes: number): boolean {
  return packed.bytes + bytes <= MAX_PACKED_BYTES && packed.size + items <= MAX_PACKED_ITEMS;
}

/** Deletes the trees of a collection, in constant time. */
export function freeTrees(memory: PageMemory, { ordered, scores }: Roots): void {
  if (ordered !== 0) memory.freeTree(ordered);
  if (scores !== 0) memory.freeTree(scores);
}

/** Upper limit for the encoded size of an item. */
export function packedSize({ member, value }: Item): number {
  return member.length + value.length + 12;
}

const noRoots: Roots = { ordered: 0, scores: 0 };

/** Adds an item after all others, in the order of another collection. */
export function append(items: Pick<Items, 'type' | 'size' | 'insert' | 'put'>, one: Item): void {
  if (items.type === CollectionType.list) items.insert(items.size, one.value);
  else items.put(one);
}

/** A collection that begins packed, and moves to trees when it becomes large. */
export class StoredCollection implements CollectionDraft, KeptCollection {
  readonly #trees: TreeMemory;
  #items: PackedItems | TreeItems;
  #release: (() => void) | undefined;

  constructor(trees: TreeMemory, items: PackedItems | TreeItems, release?: () => void) {
    this.#trees = trees;
    this.#items = items;
    this.#release = release;
  }

  /** The items in their present form. */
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
    return this.#items.size;
  }

  get bytes(): number {
    return this.#items.bytes;
  }

  find(member: Uint8Array): Item | undefined {
    return this.#items.find(member);
  }

  has(member: Uint8Array): boolean {
    return this.#items.has(member);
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
    return found !== undefined && Math.abs(found - rank) < max ? found : undefined;
  }

  at(rank: number): Item | undefined {
    return this.range(rank, 1)[0];
  }

  range(rank: number, count: number, step: 1 | -1 = 1): Item[] {
    return count > 0 && rank >= 0 && rank < this.size ? this.#items.range(rank, count, step) : [];
  }

  scan(place: number, count: number): { readonly items: readonly Item[]; readonly next: number } {
    return this.#items.scan(place, count);
  }

  keep(): KeptCollection {
    const release = this.#items instanceof TreeItems ? this.#trees.memory.view() : undefined;
    return new StoredCollection(this.#trees, this.#copy(), release);
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  draft(): StoredCollection {
    // The entries do not change during an attempt.
    if (this.#items instanceof PackedItems && this.memory.isAttempting)
      return new StoredCollection(this.#trees, this.#items.share());
    if (this.#items instanceof TreeItems) this.#trees.memory.fork();
    return new StoredCollection(this.#trees, this.#copy());
  }

  put({ member, value, score }: Item): boolean {
    // There is no negative zero, because it would have another place in the order than zero.
    const one = item(member, value, score === 0 ? 0 : score);
    return this.#withSpace(packedSize(one)).put(one);
  }

  remove(member: Uint8Array): boolean {
    return this.#items.remove(member);
  }

  removeAt(rank: number, count: number): void {
    this.#check(rank, count);
    this.#items.removeAt(rank, count);
  }

  removingAt(rank: number, count: number): Steps<void> {
    this.#check(rank, count);
    return this.#items.removingAt(rank, count);
  }

  removingEach(ranks: Ranks, visit?: (one: Item) => void): Steps<void> {
    return this.#items.removingEach(ranks, visit);
  }

  insert(rank: number, element: Uint8Array): void {
    if (!(rank >= 0 && rank <= this.size)) assert(false, `there is no place ${rank} in a list of ${this.size}`);
    this.#withSpace(element.length + 12).insert(rank, element);
  }

  insertAll(rank: number, elements: readonly Uint8Array[]): void {
    if (!(rank >= 0 && rank <= this.size)) assert(false, `there is no place ${rank} in a list of ${this.size}`);
    const bytes = elements.reduce((sum, element) => sum + element.length + 12, 0);
    this.#withSpace(bytes, elements.length).insertAll(rank, elements);
  }

  replace(rank: number, element: Uint8Array): void {
    if (!(rank >= 0 && rank < this.size)) assert(false, `there is no element ${rank} in a list of ${this.size}`);
    this.#withSpace(element.length + 12).replace(rank, element);
  }

  become(other: StoredCollection): void {
    assert(other.memory === this.memory, 'both collections belong to the same store');
    this.discard();
    this.#items = other.#items;
  }

  /** Deletes the trees of a collection that belongs to no key. */
  discard(): void {
    freeTrees(this.#trees.memory, this.roots);
  }

  /** The items in trees. Those of a packed collection are copied, and `release` deletes them. */
  inTrees(): { readonly items: TreeItems; readonly release: () => void } {
    const { items } = this;
    if (items instanceof TreeItems) return { items, release: () => {} };
    const copy = this.#newTrees(items);
    return { items: copy, release: () => freeTrees(this.#trees.memory, copy.roots) };
  }

  /** Packs a small collection, and deletes its trees. */
  pack(): void {
    if (this.#items instanceof PackedItems || this.bytes >= MIN_TREE_BYTES || this.size > MAX_PACKED_ITEMS / 2) return;
    const packed = new PackedItems(this.type);
    this.#items.each((one) => append(packed, one));
    freeTrees(this.#trees.memory, this.#items.roots);
    this.#items = packed;
  }

  #check(rank: number, count: number): void {
    if (!(rank >= 0 && count >= 0 && rank + count <= this.size))
      assert(false, `there are no ${count} items from rank ${rank} on`);
  }

  /** Moves the items to trees if a packed collection has no space for some more. */
  #withSpace(bytes: number, count = 1): Items {
    if (this.#items instanceof TreeItems || staysPacked(this.#items, count, bytes)) return this.#items;
    this.#items = this.#newTrees(this.#items);
    return this.#items;
  }

  #newTrees(packed: PackedItems): TreeItems {
    const trees = new TreeItems(this.#trees.tree, this.type, new CollectionHeader());
    packed.each((one) => append(trees, one));
    return trees;
  }

  #copy(): PackedItems | TreeItems {
    const { type } = this;
    if (this.#items instanceof PackedItems) return new PackedItems(type, this.#items.encoded.slice());
    return new TreeItems(this.#trees.tree, type, this.#items.header.copy(), this.#items.roots);
  }
}
