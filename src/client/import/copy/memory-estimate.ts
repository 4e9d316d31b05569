import { CollectionType } from '#base';
import { type DumpedGroup, databasePrefixBytes } from '#protocol';

/** The overhead per entry that counts toward `--max-bytes`. */
const entryOverheadBytes = 40;
/**
 * A collection up to these sizes is packed into its entry. A larger collection is stored as a tree, with more overhead
 * per item.
 */
const maxPackedItems = 128;
const maxPackedBytes = 4_096;
const treeItemBytes = 16;
const scoreBytes = 8;
/** The approximate overhead of each part of a stream. */
const streamOverheadBytes = { entry: 20, metadata: 48, group: 48, consumer: 16, pending: 33, pendingIndex: 24 };

/** Estimates how much one key counts toward `--max-bytes`. */
export class MemoryEstimate {
  /** The key, its fixed overhead and, for a string, the value. */
  #entryBytes: number;
  #items = 0;
  #packedBytes = 0;
  /** The memory for a tree's secondary index. */
  #indexBytes = 0;

  constructor(database: number, key: Uint8Array) {
    this.#entryBytes = entryOverheadBytes + key.length + (database === 0 ? 0 : databasePrefixBytes);
  }

  get bytes(): number {
    const isPacked = this.#items <= maxPackedItems && this.#packedBytes <= maxPackedBytes;
    return this.#entryBytes + this.#packedBytes + (isPacked ? 0 : this.#items * treeItemBytes + this.#indexBytes);
  }

  addString(bytes: number): void {
    this.#entryBytes += bytes;
  }

  /** Adds a collection item. For a hash field that expires, `expiringFieldBytes` is the length of the field's name. */
  addItem(type: CollectionType, bytes: number, expiringFieldBytes?: number): void {
    const isSorted = type === CollectionType.sortedSet;
    const lengthPrefixBytes = type === CollectionType.hash ? 2 : 1;
    this.#add(bytes + lengthPrefixBytes + (isSorted ? scoreBytes : 0));
    if (isSorted) this.#indexBytes += bytes + scoreBytes + treeItemBytes;
    // A hash keeps its fields' expiry times in a sorted set.
    if (expiringFieldBytes !== undefined) this.addItem(CollectionType.sortedSet, expiringFieldBytes);
  }

  /** Adds a stream entry. */
  addEntry(bytes: number): void {
    this.#add(bytes + streamOverheadBytes.entry);
  }

  /** Adds a stream's metadata and consumer groups. */
  addGroups(groups: readonly DumpedGroup[]): void {
    this.#add(streamOverheadBytes.metadata);
    for (const { name, consumers, pending } of groups) {
      this.#add(name.length + streamOverheadBytes.group);
      for (const consumer of consumers) this.#add(consumer.name.length + streamOverheadBytes.consumer);
      // A pending entry is stored twice: in its group, and in its consumer's index.
      for (const { consumer } of pending) {
        this.#add(consumer.length + streamOverheadBytes.pending);
        this.#add(consumer.length + streamOverheadBytes.pendingIndex);
      }
    }
  }

  #add(bytes: number): void {
    this.#items++;
    this.#packedBytes += bytes;
  }
}
