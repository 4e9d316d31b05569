import { CollectionType } from '@dcache/base';
import { type DumpedGroup, databasePrefixBytes } from '@dcache/protocol';

/** The overhead per entry that counts toward `--max-bytes`. */
const entryOverheadBytes = 40;
/**
 * A collection up to these sizes is packed into its entry. A larger collection is stored as a tree, with more overhead
 * per item.
 */
const maxPackedItems = 128;
const maxPackedBytes = 4_096;
const treeItemBytes = 16;

/** Estimates how much one key counts toward `--max-bytes`. */
export class MemoryEstimate {
  #keyBytes: number;
  #items = 0;
  #packedBytes = 0;
  /** The memory for a tree's secondary index. */
  #indexBytes = 0;

  constructor(database: number, key: Uint8Array) {
    this.#keyBytes = entryOverheadBytes + key.length + (database === 0 ? 0 : databasePrefixBytes);
  }

  get bytes(): number {
    const isPacked = this.#items <= maxPackedItems && this.#packedBytes <= maxPackedBytes;
    return this.#keyBytes + this.#packedBytes + (isPacked ? 0 : this.#items * treeItemBytes + this.#indexBytes);
  }

  addString(bytes: number): void {
    this.#keyBytes += bytes;
  }

  /** Adds a collection item. `expiringFieldBytes` is the length of the field name if the field expires, or else -1. */
  addItem(type: CollectionType, bytes: number, expiringFieldBytes: number): void {
    const isSorted = type === CollectionType.sortedSet;
    this.#add(bytes + (isSorted ? 9 : type === CollectionType.hash ? 2 : 1));
    if (isSorted) this.#indexBytes += bytes + 8 + treeItemBytes;
    if (expiringFieldBytes >= 0) this.addItem(CollectionType.sortedSet, expiringFieldBytes, -1);
  }

  addEntry(bytes: number): void {
    this.#add(bytes + 20);
  }

  addGroups(groups: readonly DumpedGroup[]): void {
    this.#add(48);
    for (const { name, consumers, pending } of groups) {
      this.#add(name.length + 48);
      for (const consumer of consumers) this.#add(consumer.name.length + 16);
      // A pending entry is stored twice: in its group, and in its consumer's index.
      for (const { consumer } of pending) for (const bytes of [33, 24]) this.#add(consumer.length + bytes);
    }
  }

  #add(bytes: number): void {
    this.#items++;
    this.#packedBytes += bytes;
  }
}
