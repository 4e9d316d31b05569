import { type CollectionType, type Combining, collectionTypeOf, type Item, type Steps } from '#base';
import type { IndexPool } from '../memory/index-pool.ts';
import { Pages, pageOf } from '../memory/pages.ts';
import type { SegmentPool } from '../memory/segment-pool.ts';
import { ENTRY_OVERHEAD_BYTES } from '../options.ts';
import type { RecordView } from '../records/record.ts';
import { CollectionHeader, HEADER_BYTES, itemSize } from './collection-header.ts';
import { combiningItems } from './combine.ts';
import {
  type EncodedPart,
  type EncodedValue,
  hasFieldExpiry,
  hasTrees,
  type Part,
  partsOf,
  valueOfItems,
  withFieldExpiry,
} from './entry-parts.ts';
import { PackedItems } from './packed-items.ts';
import { PageMemory } from './page-memory.ts';
import {
  append,
  freeTrees,
  noRoots,
  packedSize,
  StoredCollection,
  staysPacked,
  type TreeMemory,
} from './stored-collection.ts';
import { Tree } from './tree.ts';
import { type Roots, TreeItems } from './tree-items.ts';

/** How many bytes of deleted collections `freeInProportion` frees for each byte written. */
const FREED_BYTES_PER_BYTE = 4;
/** Maximum number of pages that one write frees. */
const MAX_FREED_PAGES = 500;

/** A range smaller than this fraction of its collection is copied item by item. */
const ITEM_COPY_FRACTION = 1 / 8;
/** The number of items copied per step. */
const STEP_ITEMS = 256;
/** An entry has up to two trees for its items, and two for its field expiry times. */
const ROOTS_PER_ENTRY = 4;

/** The two parts of an entry: its items, and the expiry times of its fields. */
const ITEMS_PART = 0;
const TIMES_PART = 1;
type PartIndex = typeof ITEMS_PART | typeof TIMES_PART;

/** A point-in-time view of the trees, for a snapshot. */
export interface CollectionsView {
  /** See `Collections.open`. */
  open(id: number, record: RecordView, bytes: Uint8Array, nowMs: number): StoredCollection | undefined;
  close(): void;
}

/**
 * Manages a keyspace's collections: it opens, creates, combines, copies and encodes them, and estimates their growth.
 * Small collections are packed into their entries' values. Large collections are stored in trees, which this object
 * owns and frees.
 *
 * Methods that return `Steps` yield regularly, so that the caller can spread long work over several event loop turns.
 */
export class Collections implements TreeMemory {
  readonly memory: PageMemory;
  readonly tree: Tree;
  /** A separate cursor for listing a page's children, so that the selected path in `tree` is preserved. */
  readonly #visitor: Tree;
  /** The tree roots of both parts, by entry ID. They differ between replicas, so they are kept out of the value. */
  readonly #roots: Pages;
  /** The bytes that `freeInProportion` still has to free. They accumulate until they amount to a page. */
  #owedBytes = 0;

  constructor(indexPool: IndexPool, pool: SegmentPool) {
    this.memory = new PageMemory((id) => this.#visitor.childrenOf(id), pool);
    this.tree = new Tree(this.memory);
    this.#visitor = new Tree(this.memory);
    this.#roots = new Pages(ROOTS_PER_ENTRY, indexPool);
  }

  get allocatedBytes(): number {
    return this.memory.allocatedBytes + this.#roots.allocatedBytes;
  }

  /**
   * Opens a record's collection, hiding fields that have expired by `nowMs`. Returns undefined for a plain value. The
   * result is valid until the store changes.
   */
  open(id: number, record: RecordView, bytes: Uint8Array, nowMs: number): StoredCollection | undefined {
    return this.#open(this, this.#rootsPageOf, id, record, bytes, nowMs);
  }

  /** An arrow function, so that `open` can pass it without allocating a closure. */
  readonly #rootsPageOf = (id: number): Uint32Array => this.#roots.read(id);

  /** Implements `open` for the live state and for views. `rootsPage` returns the page that holds an entry's roots. */
  #open(
    trees: TreeMemory,
    rootsPage: (id: number) => Uint32Array,
    id: number,
    { flags, valueAt, end }: RecordView,
    bytes: Uint8Array,
    nowMs: number,
  ): StoredCollection | undefined {
    const type = collectionTypeOf(flags);
    if (type === undefined) return undefined;
    const { tree } = trees;
    const page = hasTrees(flags) ? rootsPage(id) : undefined;
    if (!hasFieldExpiry(flags)) {
      const whole = { type, isInTrees: page !== undefined, at: valueAt, end };
      return new StoredCollection(trees, this.#itemsOf(tree, page, id, bytes, whole, ITEMS_PART), undefined, nowMs);
    }
    const parts = partsOf(flags, bytes, valueAt, end);
    const times = new StoredCollection(trees, this.#itemsOf(tree, page, id, bytes, parts[1]!, TIMES_PART));
    return new StoredCollection(trees, this.#itemsOf(tree, page, id, bytes, parts[0], ITEMS_PART), times, nowMs);
  }

  /** Opens one part of an entry's value. `rootsPage` is required if that part is in trees. */
  #itemsOf(
    tree: Tree,
    rootsPage: Uint32Array | undefined,
    id: number,
    bytes: Uint8Array,
    { type, isInTrees, at, end }: Part,
    index: PartIndex,
  ): PackedItems | TreeItems {
    if (!isInTrees) return new PackedItems(type, bytes, at, end);
    return new TreeItems(tree, type, CollectionHeader.read(bytes, at), this.#rootsIn(rootsPage!, id, index));
  }

  /** Creates an empty collection. */
  create(type: CollectionType): StoredCollection {
    return new StoredCollection(this, new PackedItems(type));
  }

  /** Combines sets and sorted sets. An undefined operand counts as empty. The result belongs to no entry yet. */
  *combining(
    type: CollectionType,
    collections: readonly (StoredCollection | undefined)[],
    combining: Combining,
  ): Steps<StoredCollection> {
    const sources = collections.map((collection) => collection?.acquireTrees());
    const items = yield* combiningItems(
      this,
      type,
      sources.map((source) => source?.items),
      combining,
    );
    for (const source of sources) source?.release();
    return packIfSmall(new StoredCollection(this, items));
  }

  /** Creates a collection from a range of another collection's items. The result is not yet assigned to an entry. */
  *copyingRange(collection: StoredCollection, rank: number, count: number): Steps<StoredCollection> {
    const { items, type } = collection;
    if (items instanceof PackedItems || count < items.size * ITEM_COPY_FRACTION) {
      const copy = this.create(type);
      for (let done = 0; done < count; done += STEP_ITEMS) {
        for (const item of collection.range(rank + done, Math.min(STEP_ITEMS, count - done))) append(copy, item);
        yield;
      }
      return copy;
    }
    // For a large range, copy the whole collection in constant time, and trim both ends. During tentative changes
    // (`PageMemory.attempt`), pages are not reference-counted, so the copy must be a draft.
    const copy = this.memory.isAttempting ? collection.draft() : this.clone(collection);
    yield* copy.removingAt(rank + count, copy.size - rank - count);
    yield* copy.removingAt(0, rank);
    return packIfSmall(copy);
  }

  /**
   * Returns a copy-on-write copy, which is not yet assigned to an entry. It has its own `Tree` cursor, so it can be
   * modified in steps.
   */
  clone({ items, type, times, nowMs }: StoredCollection): StoredCollection {
    const trees = { memory: this.memory, tree: new Tree(this.memory) };
    if (items instanceof TreeItems) this.#share(items.roots);
    const copy =
      items instanceof PackedItems
        ? new PackedItems(type, items.encoded.slice())
        : new TreeItems(trees.tree, type, items.header.copy(), items.roots);
    return new StoredCollection(trees, copy, times && this.clone(times), nowMs);
  }

  /** Encodes a collection as an entry's value and flags. */
  encode(collection: StoredCollection): EncodedValue {
    const { type, times } = collection;
    const items = valueOfItems(type, encodedPart(collection));
    if (!times) return items;
    // Copy the first part, because all headers are encoded into one shared buffer.
    return withFieldExpiry({ ...items, value: items.value.slice() }, encodedPart(times), collection.firstExpiryMs);
  }

  /** Stores the roots of an entry. They are 0 if its trees were deleted. */
  setRoots(id: number, items: Roots, times: Roots = noRoots): void {
    const page = this.#roots.write(id);
    const at = this.#roots.at(id);
    page[at] = items.ordered;
    page[at + 1] = items.scores;
    page[at + 2] = times.ordered;
    page[at + 3] = times.scores;
  }

  /** Shares one entry's trees with another entry, in constant time. */
  copy(fromId: number, toId: number): void {
    const page = this.#roots.read(fromId);
    const items = this.#rootsIn(page, fromId, ITEMS_PART);
    const times = this.#rootsIn(page, fromId, TIMES_PART);
    this.#share(items);
    this.#share(times);
    this.setRoots(toId, items, times);
  }

  /** Deletes the trees of an entry, in constant time. */
  free(id: number): void {
    for (const index of [ITEMS_PART, TIMES_PART] as const)
      freeTrees(this.memory, this.#rootsIn(this.#roots.read(id), id, index));
  }

  /**
   * Returns an upper bound on the growth from adding items, including the entry itself in case it does not exist yet.
   */
  growthOf(
    collection: StoredCollection | undefined,
    type: CollectionType,
    keyBytes: number,
    addedItems: readonly Item[],
  ): number {
    const items = collection?.items ?? new PackedItems(type);
    if (items instanceof TreeItems) return growthInTrees(type, keyBytes, addedItems);
    let packedBytes = 0;
    for (const item of addedItems) packedBytes += packedSize(item);
    if (staysPacked(items, addedItems.length, packedBytes))
      return keyBytes + ENTRY_OVERHEAD_BYTES + HEADER_BYTES + packedBytes;
    // The collection will be converted to trees, in which the existing items also take more space.
    let bytes = growthInTrees(type, keyBytes, addedItems);
    items.each(({ member, value }) => (bytes += itemSize(type, member.length, value.length)));
    return bytes;
  }

  /**
   * Frees pages of deleted collections in proportion to the bytes written. Otherwise, new values could use up the space
   * of a large deleted collection while its pages are still allocated, doubling its memory cost.
   */
  freeInProportion(bytes: number): void {
    if (!this.memory.hasGarbage) return;
    this.#owedBytes += FREED_BYTES_PER_BYTE * bytes;
    if (this.#owedBytes < this.memory.pageBytes) return;
    this.memory.compact(Math.min(MAX_FREED_PAGES, Math.floor(this.#owedBytes / this.memory.pageBytes)));
    this.#owedBytes = 0;
  }

  /** Keeps the current trees until the view is closed. */
  openView(): CollectionsView {
    const roots = this.#roots.view();
    const trees = { memory: this.memory, tree: new Tree(this.memory) };
    const rootsPage = (id: number): Uint32Array => pageOf(roots, id);
    return { open: (...entry) => this.#open(trees, rootsPage, ...entry), close: this.memory.openView() };
  }

  /** Adds a reference to each tree, so that its pages are copied before a change. */
  #share({ ordered, scores }: Roots): void {
    for (const root of [ordered, scores]) if (root !== 0) this.memory.share(root);
  }

  #rootsIn(page: Uint32Array, id: number, index: PartIndex): Roots {
    const at = this.#roots.at(id) + 2 * index;
    return { ordered: page[at]!, scores: page[at + 1]! };
  }
}

/** `Collections.growthOf` for a collection whose items are in trees. */
export function growthInTrees(type: CollectionType, keyBytes: number, addedItems: readonly Item[]): number {
  let bytes = keyBytes + ENTRY_OVERHEAD_BYTES + HEADER_BYTES;
  for (const { member, value } of addedItems) bytes += itemSize(type, member.length, value.length);
  return bytes;
}

function packIfSmall(collection: StoredCollection): StoredCollection {
  collection.pack();
  return collection;
}

function encodedPart({ items }: StoredCollection): EncodedPart {
  return items instanceof PackedItems
    ? { bytes: items.encoded, isInTrees: false }
    : { bytes: items.header.encode(), isInTrees: true };
}
