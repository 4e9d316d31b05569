import {
  type CollectionType,
  type Combining,
  collectionFlags,
  collectionTypeOf,
  type Item,
  type Steps,
} from '@dcache/base';
import type { Epochs } from '../epochs.js';
import { ENTRY_OVERHEAD_BYTES } from '../options.js';
import { Pages, pageOf } from '../pages.js';
import type { RecordView } from '../record.js';
import type { SegmentPool } from '../segment-pool.js';
import { CollectionHeader, HEADER_BYTES, itemSize, treeBytesAt } from './collection-header.js';
import { combiningItems } from './combine.js';
import { PackedItems } from './packed-items.js';
import { PageMemory } from './page-memory.js';
import { append, freeTrees, packedSize, StoredCollection, staysPacked, type TreeMemory } from './stored-collection.js';
import { Tree } from './tree.js';
import { type Roots, TreeItems } from './tree-items.js';

/** A bit of the flags: the items are in trees, and the value of the entry is a `CollectionHeader`. */
const IN_TREES = 0x1000;

/** Number of bytes that are freed for each byte written. */
const FREED_FOR_WRITTEN = 4;
/** Maximum number of pages that one write frees. */
const MAX_FREED = 500;

/** A part that is smaller than this share of its collection is copied item by item. */
const COPIED_SHARE = 1 / 8;
/** Number of items that are copied in one step. */
const STEP_ITEMS = 256;

/** Whether the items of an entry with these flags are in trees. */
export function isInTrees(flags: number): boolean {
  return (flags & IN_TREES) !== 0 && collectionTypeOf(flags) !== undefined;
}

/** Logical size of the value of an entry, with its items in trees. */
export function logicalBytes(flags: number, bytes: Uint8Array, valueAt: number, valueBytes: number): number {
  return isInTrees(flags) ? valueBytes + treeBytesAt(bytes, valueAt) : valueBytes;
}

/** The trees of a snapshot. */
export interface CollectionsView {
  readonly trees: TreeMemory;
  readonly rootsOf: (id: number) => Roots;
  close(): void;
}

/** The collections of an engine. Small ones are in the values of their entries, and this object has the trees of large ones. */
export class Collections implements TreeMemory {
  readonly memory: PageMemory;
  readonly tree: Tree;
  /** Finds the children of pages without a change of the path in `tree`. */
  readonly #visitor: Tree;
  /** The roots by entry id. They are local, so they are not in the value of the entry. */
  readonly #roots: Pages;
  #owedBytes = 0;

  constructor(epochs: Epochs, pool: SegmentPool) {
    this.memory = new PageMemory((id) => this.#visitor.childrenOf(id), pool);
    this.tree = new Tree(this.memory);
    this.#visitor = new Tree(this.memory);
    this.#roots = new Pages(2, epochs);
  }

  get allocatedBytes(): number {
    return this.memory.allocatedBytes + this.#roots.allocatedBytes;
  }

  /** The collection in a record. Undefined for a value. Valid until the store changes. */
  open(id: number, record: RecordView, bytes: Uint8Array): StoredCollection | undefined {
    const type = collectionTypeOf(record.flags);
    if (type === undefined) return undefined;
    const items = isInTrees(record.flags)
      ? new TreeItems(
          this.tree,
          type,
          CollectionHeader.read(bytes, record.valueAt),
          this.#rootsIn(this.#roots.read(id), id),
        )
      : new PackedItems(type, bytes, record.valueAt, record.end);
    return new StoredCollection(this, items);
  }

  /** An empty collection. */
  create(type: CollectionType): StoredCollection {
    return new StoredCollection(this, new PackedItems(type));
  }

  /** Combines sets and sorted sets. Undefined is an empty one. The result belongs to no entry yet. */
  *combining(
    type: CollectionType,
    collections: readonly (StoredCollection | undefined)[],
    combining: Combining,
  ): Steps<StoredCollection> {
    const sources = collections.map((one) => one?.inTrees());
    const items = yield* combiningItems(
      this,
      type,
      sources.map((one) => one?.items),
      combining,
    );
    for (const one of sources) one?.release();
    return packed(new StoredCollection(this, items));
  }

  /** A new collection with a range of the items of another one. The result belongs to no entry yet. */
  *parting(collection: StoredCollection, rank: number, count: number): Steps<StoredCollection> {
    const { items, type } = collection;
    if (items instanceof PackedItems || count < items.size * COPIED_SHARE) {
      const part = this.create(type);
      for (let done = 0; done < count; done += STEP_ITEMS) {
        for (const one of collection.range(rank + done, Math.min(STEP_ITEMS, count - done))) append(part, one);
        yield;
      }
      return part;
    }
    const part = this.memory.isAttempting ? collection.draft() : this.twin(collection);
    yield* part.removingAt(rank + count, part.size - rank - count);
    yield* part.removingAt(0, rank);
    return packed(part);
  }

  /**
   * A collection with the same items that belongs to no entry. It shares the pages of the other one, until one of them changes. It
   * can be changed in steps, because its tree is not used for others.
   */
  twin({ items, type }: StoredCollection): StoredCollection {
    const trees = { memory: this.memory, tree: new Tree(this.memory) };
    if (items instanceof PackedItems) return new StoredCollection(trees, new PackedItems(type, items.encoded.slice()));
    const { header, roots } = items;
    for (const root of [roots.ordered, roots.scores]) if (root !== 0) this.memory.share(root);
    return new StoredCollection(trees, new TreeItems(trees.tree, type, header.copy(), roots));
  }

  /** The value and flags of an entry with this collection. */
  encode({ items }: StoredCollection): { readonly value: Uint8Array; readonly flags: number } {
    const flags = collectionFlags(items.type);
    if (items instanceof PackedItems) return { value: items.encoded, flags };
    return { value: items.header.encode(), flags: flags | IN_TREES };
  }

  /** Stores the roots of an entry. They are 0 if its trees were deleted. */
  setRoots(id: number, { ordered, scores }: Roots): void {
    const page = this.#roots.write(id);
    const at = this.#roots.at(id);
    page[at] = ordered;
    page[at + 1] = scores;
  }

  /** Gives an entry the items of another one, in constant time. */
  copy(from: number, to: number): void {
    const roots = this.#rootsIn(this.#roots.read(from), from);
    for (const root of [roots.ordered, roots.scores]) if (root !== 0) this.memory.share(root);
    this.setRoots(to, roots);
  }

  /** Deletes the trees of an entry, in constant time. */
  free(id: number): void {
    freeTrees(this.memory, this.#rootsIn(this.#roots.read(id), id));
  }

  /** The most bytes by which a collection grows with some more items, and with its entry if there is none. */
  growthOf(
    collection: StoredCollection | undefined,
    type: CollectionType,
    keyBytes: number,
    added: readonly Item[],
  ): number {
    const entry = keyBytes + ENTRY_OVERHEAD_BYTES + HEADER_BYTES;
    let packed = 0;
    for (const one of added) packed += packedSize(one);
    const items = collection?.items ?? new PackedItems(type);
    if (items instanceof PackedItems && staysPacked(items, added.length, packed)) return entry + packed;
    let bytes = entry;
    for (const { member, value } of added) bytes += itemSize(type, member.length, value.length);
    if (items instanceof PackedItems)
      items.each(({ member, value }) => (bytes += itemSize(type, member.length, value.length)));
    return bytes;
  }

  /**
   * Frees pages of deleted collections in proportion to the bytes that a write has used. Otherwise values could fill the memory of a
   * large collection a second time before its pages are free.
   */
  owe(bytes: number): void {
    if (!this.memory.hasGarbage) return;
    this.#owedBytes += FREED_FOR_WRITTEN * bytes;
    if (this.#owedBytes < this.memory.pageBytes) return;
    this.memory.compact(Math.min(MAX_FREED, Math.floor(this.#owedBytes / this.memory.pageBytes)));
    this.#owedBytes = 0;
  }

  /** Keeps the present trees until the view is closed. */
  view(): CollectionsView {
    const roots = this.#roots.view();
    const trees = { memory: this.memory, tree: new Tree(this.memory) };
    return { trees, rootsOf: (id) => this.#rootsIn(pageOf(roots, id), id), close: this.memory.view() };
  }

  #rootsIn(page: Uint32Array, id: number): Roots {
    const at = this.#roots.at(id);
    return { ordered: page[at]!, scores: page[at + 1]! };
  }
}

function packed(collection: StoredCollection): StoredCollection {
  collection.pack();
  return collection;
}
