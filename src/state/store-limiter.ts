import { type Collection, CollectionType, finish, type Item, item, noBytes, TextMap } from '#base';
import {
  type EntryWrite,
  type ItemsOperation,
  ItemsOperationType,
  type ItemsUpdate,
  isLibrariesKey,
  maxLimits,
  PutRule,
  type Reply,
  ReplyType,
} from '#protocol/commands';
import { canBeFull, ENTRY_OVERHEAD_BYTES, type EvictionPolicy, type SetResult, type Store } from '#store';
import { isFieldsOperation, timedFields } from './collections/fields.ts';
import { isFilledByLibraries } from './kept-libraries.ts';
import { nameOf } from './key-name.ts';
import type { EntryContent, MemoryLimiter } from './keyspace.ts';
import { PatchedValue } from './patched-value.ts';
import { toRefusal } from './refused.ts';

/**
 * Maximum number of keys that one log entry expires, or evicts after the limit is lowered. This takes a few
 * milliseconds. Remaining expired keys are hidden from reads and removed by later log entries. The number is part of
 * the log format: changing it would make replicas diverge.
 */
export const workBudget = 2_000;

/** Values of at least this size count as bulk data: applying them costs little more than copying them. */
const bulkValueBytes = 4_096;
/** The bulk threshold for collection items. It is higher, to exclude ordinary job payloads. */
const bulkItemBytes = 16_384;

/** The parts of `CacheContent` that decide whether a write fits. */
interface LimiterHost {
  readonly store: Store;
  readonly eviction: EvictionPolicy;
  readonly stampMs: number;
}

const fullReply: Reply = { type: ReplyType.full, revision: 0, count: 0 };

/**
 * Keeps the store within its memory limit. If eviction cannot make room, expired entries are removed before the cache
 * counts as full, because readers no longer see them. The `reserveFor…` methods return an error reply if a write does
 * not fit, and undefined otherwise.
 */
export class StoreLimiter implements MemoryLimiter {
  readonly #host: LimiterHost;
  /**
   * Whether the hidden entry for Redis function libraries left no room for other entries at the start of the log entry.
   * `CacheContent` sets it then, which saves a lookup on each write.
   */
  wasFilledByLibraries = false;
  #bulkBytes = 0;

  constructor(host: LimiterHost) {
    this.#host = host;
  }

  /** Returns the total size of the large values and items written since the last call. */
  takeBulkBytes(): number {
    const bytes = this.#bulkBytes;
    this.#bulkBytes = 0;
    return bytes;
  }

  /** Writes a value. While the store is full, removes expired entries and retries. */
  put(key: Uint8Array, content: EntryContent, revision: number): SetResult {
    for (;;) {
      const isFull = this.#isFilledByLibraries() && !isLibrariesKey(key);
      const result = isFull ? 'full' : this.#write(key, content, revision);
      if (result !== 'full' || !this.#expireMore()) return result;
    }
  }

  #write(key: Uint8Array, content: EntryContent, revision: number): SetResult {
    const { store } = this.#host;
    const { large, expiresAtMs, flags } = content;
    if (large instanceof PatchedValue) return store.patch(key, large.at, large.bytes, revision);
    const { value } = content;
    if (value.length >= bulkValueBytes) this.#bulkBytes += value.length;
    return store.set(key, value, { revision, expiresAtMs, flags });
  }

  /** Makes room for the items and field expiry times that an update adds. Counts large items for `takeBulkBytes`. */
  reserveForItems(
    key: Uint8Array,
    { collection, operation }: ItemsUpdate,
    expiringFields?: readonly Uint8Array[],
  ): Reply | undefined {
    const { store, stampMs } = this.#host;
    const addedItems = itemsAddedBy(store, key, operation);
    for (const { value } of addedItems) if (value.length >= bulkItemBytes) this.#bulkBytes += value.length;
    const target = operation.type === ItemsOperationType.transfer ? operation.to : key;
    if (isFieldsOperation(operation))
      expiringFields ??= finish(timedFields(store.get(key)?.collection, operation, stampMs));
    const fieldExpiryBytes = expiringFields ? store.growthOfTimes(key, expiringFields) : 0;
    const bytes = fieldExpiryBytes + (addedItems.length === 0 ? 0 : store.growthOf(target, collection, addedItems));
    return bytes === 0 ? undefined : this.#makeRoom(bytes);
  }

  /** Makes room for a collection, counting the memory of the entry that it replaces as available. */
  reserveForCollection(key: Uint8Array, collection: Collection): Reply | undefined {
    const { store } = this.#host;
    const bytes = store.growthOfNew(key, collection);
    if (bytes > store.stats().maxBytes) return toRefusal('too-large');
    const oldBytes = store.sizeOf(key);
    const refusal = this.#makeRoom(Math.max(0, bytes - oldBytes));
    // If the old entry was evicted, its memory was counted twice, so make room for the full size.
    return !refusal && oldBytes > 0 && !store.has(key) ? this.#makeRoom(bytes) : refusal;
  }

  reserveForMove(key: Uint8Array, to: Uint8Array, keepsSource: boolean): Reply | undefined {
    const keyGrowthBytes = Math.max(0, to.length - key.length);
    const copyBytes = keepsSource ? this.#host.store.sizeOf(key) : 0;
    return this.#makeRoom(keyGrowthBytes + copyBytes);
  }

  /**
   * Returns the index of the first entry whose key is too long, or that does not fit with those before it and so would
   * evict them. Returns -1 if there is none.
   */
  firstTooLarge(sets: readonly EntryWrite[]): number {
    let remainingBytes = this.#host.store.stats().maxBytes;
    return sets.findIndex((entry) => {
      remainingBytes -= sizeOf(entry);
      return remainingBytes < 0 || entry.key.length > maxLimits.maxKeyBytes;
    });
  }

  /**
   * Checks that all entries fit. In a cache that can become full, success also deletes the keys' old entries, so the
   * caller must then write all of them.
   */
  reserveForAll(sets: readonly EntryWrite[]): Reply | undefined {
    const { store, eviction } = this.#host;
    if (this.#isFilledByLibraries()) return fullReply;
    if (!canBeFull(eviction)) return undefined;
    const newBytes = sets.reduce((sum, entry) => sum + sizeOf(entry), 0);
    let oldBytes = 0;
    const distinctKeys = new TextMap(sets.map(({ key }) => [nameOf(key), key]));
    // `keptBytes` is the memory that eviction cannot free.
    for (const key of distinctKeys.values()) oldBytes += store.keptBytes(key);
    while (store.keptBytes() - oldBytes + newBytes > store.stats().maxBytes) if (!this.#expireMore()) return fullReply;
    // Delete all old entries first, because one value may need the memory that another frees.
    for (const { key } of sets) store.delete(key);
    return undefined;
  }

  /** Evicts entries until `growthBytes` more bytes fit. Returns an error reply if they cannot. */
  #makeRoom(growthBytes: number): Reply | undefined {
    if (growthBytes > 0 && this.#isFilledByLibraries()) return toRefusal('full');
    for (;;) {
      const result = this.#host.store.makeRoom(growthBytes);
      if (result === 'stored') return undefined;
      if (result !== 'full' || !this.#expireMore()) return toRefusal(result);
    }
  }

  #isFilledByLibraries(): boolean {
    return this.wasFilledByLibraries && isFilledByLibraries(this.#host.store);
  }

  /** Removes some expired entries. Returns false if there are none. */
  #expireMore(): boolean {
    const { store, stampMs } = this.#host;
    const nextExpiryAtMs = store.nextKeyExpiryMs();
    if (nextExpiryAtMs === undefined || nextExpiryAtMs > stampMs) return false;
    store.advance(stampMs, workBudget);
    return true;
  }
}

function sizeOf({ key, value }: EntryWrite): number {
  return key.length + value.length + ENTRY_OVERHEAD_BYTES;
}

/** Returns the items that an operation may add to its collection, or to the destination of a transfer. */
function itemsAddedBy(store: Store, key: Uint8Array, operation: ItemsOperation): readonly Item[] {
  switch (operation.type) {
    case ItemsOperationType.put:
      // The result of an increment is not known yet, so assume the longest possible value.
      return (operation.rules & PutRule.add) === 0
        ? operation.items
        : operation.items.map(({ member }) => item(member, longestInteger));
    case ItemsOperationType.putTimed:
      return operation.items;
    case ItemsOperationType.insert:
      return operation.elements.map((element) => item(noBytes, element));
    case ItemsOperationType.replace:
    case ItemsOperationType.beside:
      return [item(noBytes, operation.element)];
    case ItemsOperationType.transfer: {
      const source = store.get(key)?.collection;
      if (source?.type !== CollectionType.list) return [item(operation.member)];
      const moved = source?.at(operation.from === 0 ? 0 : source.size - 1);
      return moved ? [moved] : [];
    }
    case ItemsOperationType.remove:
    case ItemsOperationType.expire:
    case ItemsOperationType.cut:
    case ItemsOperationType.drop:
    case ItemsOperationType.combine:
    case ItemsOperationType.select:
    case ItemsOperationType.sort:
      return [];
  }
}

/** A placeholder with the maximum length of a 64-bit decimal integer. */
const longestInteger = new Uint8Array(20);
