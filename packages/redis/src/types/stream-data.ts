import {
  ByteReader,
  ByteWriter,
  type Collection,
  CollectionType,
  Copies,
  concatBytes,
  type Item,
  item,
  objectBytes,
  spend,
} from '@dcache/base';
import type { ItemsEvent, ItemsOperation, RespReply } from '@dcache/protocol/commands';
import { changeOf, collectionOf, cut, put, remove } from '../command/collections.js';
import type { Entries, Listing } from '../command/command.js';
import { listed } from '../execution/listing.js';
import { checkRefused } from '../syntax/arguments.js';
import { readId, type StreamId, writeId, writeWord } from './stream-ids.js';

/*
 * A stream is an ordered map (`CollectionType.stream`) with these keys. All numbers are big-endian.
 *
 *   0                                      about the stream: last id | highest deleted id | entries added:u64 | next group:u32
 *   1 | id:16 bytes                        an entry: its fields and values
 *   2 | name                               a group: number:u32 | last id | entries read:varint, plus one, or 0 if unknown
 *   3 | group:u32 | name                   a consumer: last seen:u64
 *   4 | group:u32 | id:16 bytes            a pending entry: consumer:bytes | delivered:u64 | deliveries:varint
 *
 * So ranges of entries and of pending entries are ranges of keys, and the number of entries is a difference of two ranks.
 */
const Key = { about: 0, entry: 1, group: 2, consumer: 3, pending: 4 } as const;

export interface StreamEntry {
  readonly id: StreamId;
  /** Fields and values in turns. */
  readonly fields: readonly Uint8Array[];
}

export interface About {
  readonly lastId: StreamId;
  readonly highestDeletedId: StreamId;
  readonly added: number;
  readonly nextGroup: number;
}

export interface Group {
  readonly name: Uint8Array;
  readonly number: number;
  readonly lastId: StreamId;
  /** The number of entries that were read, including deleted ones. Undefined if it is unknown. */
  readonly read: number | undefined;
}

export interface Consumer {
  readonly name: Uint8Array;
  readonly seenMs: number;
}

export interface Pending {
  readonly id: StreamId;
  readonly consumer: Uint8Array;
  readonly deliveredMs: number;
  readonly deliveries: number;
}

const { stream } = CollectionType;
const idBytes = 16;
const aboutKey = Uint8Array.of(Key.about);
const firstEntryKey = Uint8Array.of(Key.entry);
const firstGroupKey = Uint8Array.of(Key.group);
/** The approximate memory of a field without its content. */
const fieldBytes = 64;
const scratchBytes = 4_096;
/** Encodes small values, because a new writer costs more than its work. */
const scratch = new ByteWriter(scratchBytes);
const copies = new Copies();
const empty: About = { lastId: 0n, highestDeletedId: 0n, added: 0, nextGroup: 1 };

/** A stream, and its changes that are not applied yet. */
export class Stream {
  readonly #collection: Collection | undefined;
  readonly #puts: Item[] = [];
  readonly #removed: Uint8Array[] = [];
  readonly #cuts: ItemsOperation[] = [];
  /** Undefined for a new stream. */
  readonly #oldAbout: About | undefined;
  about: About;

  constructor(collection: Collection | undefined) {
    this.#collection = collection;
    const about = collection?.find(aboutKey);
    this.#oldAbout = about && readAbout(about.value);
    this.about = this.#oldAbout ?? empty;
  }

  /** Undefined if the key is missing. Throws a `RespError` for another type. */
  static find(entries: Pick<Entries, 'find'>, key: Uint8Array): Stream | undefined {
    const collection = collectionOf(entries, key, stream);
    return collection && new Stream(collection);
  }

  /** The number of entries, without pending changes. */
  get length(): number {
    return this.#count(firstEntryKey, firstGroupKey);
  }

  /** Up to `most` entries from `from` to `to`, or in reverse order. */
  entries(
    from: StreamId,
    to: StreamId,
    options: { readonly most?: number; readonly isReverse?: boolean } = {},
  ): readonly StreamEntry[] {
    if (from > to) return [];
    return this.#between(entryKey(from), entryKey(to), { ...options, isClosed: true }).map(readEntry);
  }

  /** The same entries for a reply, which is created in steps if it is large. */
  list(
    from: StreamId,
    to: StreamId,
    { most, isReverse }: { readonly most: number; readonly isReverse: boolean },
    toReply: (entry: StreamEntry) => RespReply,
  ): Listing {
    const collection = this.#collection;
    const count = Math.min(most, this.countOf(from, to));
    const at = !collection || count === 0 ? 0 : collection.countBefore(entryKey(isReverse ? to : from), isReverse);
    const range = { at: isReverse ? at - 1 : at, count, step: isReverse ? -1 : 1 } as const;
    return listed(collection, 'array', (one) => [toReply(readEntry(one))], range);
  }

  entry(id: StreamId): StreamEntry | undefined {
    const found = this.#collection?.find(entryKey(id));
    return found && { id, fields: readFields(found.value) };
  }

  /** The number of entries from `from` to `to`. */
  countOf(from: StreamId, to: StreamId): number {
    return from > to ? 0 : this.#count(entryKey(from), entryKey(to), true);
  }

  get groups(): readonly Group[] {
    return this.#between(firstGroupKey, Uint8Array.of(Key.consumer)).map(readGroup);
  }

  group(name: Uint8Array): Group | undefined {
    const found = this.#collection?.find(concatBytes([firstGroupKey, name]));
    return found && readGroup(found);
  }

  consumers({ number }: Group): readonly Consumer[] {
    const [from, to] = [groupKey(Key.consumer, number), groupKey(Key.consumer, number + 1)];
    return this.#between(from, to).map(({ member, value }) => ({
      name: member.subarray(from.length),
      seenMs: new ByteReader(value).u64(),
    }));
  }

  hasConsumer({ number }: Group, name: Uint8Array): boolean {
    return this.#collection?.has(concatBytes([groupKey(Key.consumer, number), name])) ?? false;
  }

  /** Up to `most` pending entries of a group from `from` to `to`. */
  pending(
    { number }: Group,
    from: StreamId,
    to: StreamId,
    most: number = Number.POSITIVE_INFINITY,
  ): readonly Pending[] {
    return this.#between(pendingKey(number, from), pendingKey(number, to), { isClosed: true, most }).map(readPending);
  }

  pendingEntry({ number }: Group, id: StreamId): Pending | undefined {
    const found = this.#collection?.find(pendingKey(number, id));
    return found && readPending(found);
  }

  pendingCount({ number }: Group): number {
    return this.#count(groupKey(Key.pending, number), groupKey(Key.pending, number + 1));
  }

  putEntry(id: StreamId, fields: readonly Uint8Array[]): void {
    let bytes = 0;
    for (const field of fields) bytes += field.length + 5;
    spend(bytes);
    const writer = bytes <= scratchBytes ? emptyScratch() : new ByteWriter(bytes);
    for (const field of fields) writer.bytes(field);
    this.#puts.push(item(entryKey(id), writer === scratch ? takeScratch() : writer.finish()));
  }

  putGroup({ name, number, lastId, read }: Group): void {
    const value = new Uint8Array(4 + idBytes);
    writeWord(value, 0, number);
    writeId(value, 4, lastId);
    const rest = new ByteWriter(16).varint(read === undefined ? 0 : counter(read) + 1).copy();
    this.#puts.push(item(concatBytes([firstGroupKey, name]), concatBytes([value, rest])));
  }

  putConsumer({ number }: Group, { name, seenMs }: Consumer): void {
    this.#puts.push(item(concatBytes([groupKey(Key.consumer, number), name]), new ByteWriter(8).u64(seenMs).copy()));
  }

  putPending({ number }: Group, { id, consumer, deliveredMs, deliveries }: Pending): void {
    // Each pending entry contains the name of its consumer.
    spend(consumer.length + objectBytes);
    const value = new ByteWriter(64).bytes(consumer).u64(deliveredMs).varint(counter(deliveries)).copy();
    this.#puts.push(item(pendingKey(number, id), value));
  }

  removeEntry(id: StreamId): void {
    this.#removed.push(entryKey(id));
  }

  removePending({ number }: Group, id: StreamId): void {
    this.#removed.push(pendingKey(number, id));
  }

  removeConsumer({ number }: Group, name: Uint8Array): void {
    this.#removed.push(concatBytes([groupKey(Key.consumer, number), name]));
  }

  /** Removes the first `count` entries. The log contains a range, not all ids. */
  removeFirst(count: number): void {
    this.#cuts.push(keysFrom(firstEntryKey, firstGroupKey, count));
  }

  /** Removes a group with its consumers and pending entries. */
  removeGroup({ name, number }: Group): void {
    this.#removed.push(concatBytes([firstGroupKey, name]));
    for (const kind of [Key.consumer, Key.pending])
      this.#cuts.push(keysFrom(groupKey(kind, number), groupKey(kind, number + 1)));
  }

  /** All items of a stream that was created without a collection. */
  get newItems(): readonly Item[] {
    return [aboutItem(this.about), ...this.#puts];
  }

  /** Writes the changes, and reports one event. */
  save(entries: Pick<Entries, 'apply'>, key: Uint8Array, event: ItemsEvent): void {
    const items = this.about === this.#oldAbout ? this.#puts : [aboutItem(this.about), ...this.#puts];
    const operations = this.#cuts.slice();
    if (this.#removed.length > 0) operations.push(remove(this.#removed));
    // New entries can be among those that are removed, so removals follow them. Without new entries, removals are first, because a
    // full cache refuses a transaction that begins with a `put`.
    if (this.#puts.length > 0) operations.unshift(put(items));
    else if (items.length > 0) operations.push(put(items));
    // The last operation always changes something. Otherwise, there would be no event.
    const last = operations.at(-1);
    for (const operation of operations)
      checkRefused(entries.apply(changeOf(key, stream, operation === last ? event : 'quiet', operation)));
  }

  #count(from: Uint8Array, to: Uint8Array, orEqual = false): number {
    return this.#collection ? this.#collection.countBefore(to, orEqual) - this.#collection.countBefore(from, false) : 0;
  }

  /** The items from `from` to `to`, which is included with `isClosed`. */
  #between(
    from: Uint8Array,
    to: Uint8Array,
    options: { readonly isClosed?: boolean; readonly most?: number; readonly isReverse?: boolean } = {},
  ): readonly Item[] {
    const { isClosed = false, most = Number.POSITIVE_INFINITY, isReverse = false } = options;
    const collection = this.#collection;
    if (!collection) return [];
    const [first, end] = [collection.countBefore(from, false), collection.countBefore(to, isClosed)];
    const count = Math.min(most, end - first);
    return isReverse ? collection.range(end - 1, count, -1) : collection.range(first, count);
  }
}

/** Removes the items from a key on and below another one. */
function keysFrom(from: Uint8Array, end: Uint8Array, most?: number): ItemsOperation {
  const range = { by: 'member', min: { value: from, isOpen: false }, max: { value: end, isOpen: true } } as const;
  return cut(range, most === undefined ? {} : { most });
}

/** Clients can set counters to any integer of 63 bits. They stop at the highest number that can be stored. */
function counter(value: number): number {
  return Math.min(value, Number.MAX_SAFE_INTEGER - 1);
}

function entryKey(id: StreamId): Uint8Array {
  const key = new Uint8Array(1 + idBytes);
  key[0] = Key.entry;
  writeId(key, 1, id);
  return key;
}

function groupKey(kind: number, group: number): Uint8Array {
  const key = new Uint8Array(5);
  key[0] = kind;
  writeWord(key, 1, group);
  return key;
}

function pendingKey(group: number, id: StreamId): Uint8Array {
  const key = new Uint8Array(5 + idBytes);
  key.set(groupKey(Key.pending, group));
  writeId(key, 5, id);
  return key;
}

function readEntry({ member, value }: Item): StreamEntry {
  return { id: readId(member, 1), fields: readFields(value) };
}

function readFields(value: Uint8Array): readonly Uint8Array[] {
  const reader = new ByteReader(value);
  const fields: Uint8Array[] = [];
  while (reader.remaining > 0) fields.push(reader.bytes());
  spend(fields.length * fieldBytes);
  return fields;
}

function readGroup({ member, value }: Item): Group {
  const read = new ByteReader(value, 4 + idBytes).varint();
  const number = new ByteReader(value).u32();
  return { name: member.subarray(1), number, lastId: readId(value, 4), read: read === 0 ? undefined : read - 1 };
}

function readPending({ member, value }: Item): Pending {
  const reader = new ByteReader(value);
  return { id: readId(member, 5), consumer: reader.bytes(), deliveredMs: reader.u64(), deliveries: reader.varint() };
}

function readAbout(value: Uint8Array): About {
  const reader = new ByteReader(value, 2 * idBytes);
  return {
    lastId: readId(value, 0),
    highestDeletedId: readId(value, idBytes),
    added: reader.u64(),
    nextGroup: reader.u32(),
  };
}

function aboutItem({ lastId, highestDeletedId, added, nextGroup }: About): Item {
  const ids = new Uint8Array(2 * idBytes);
  writeId(ids, 0, lastId);
  writeId(ids, idBytes, highestDeletedId);
  emptyScratch().raw(ids).u64(counter(added)).u32(nextGroup);
  return item(aboutKey, takeScratch());
}

function emptyScratch(): ByteWriter {
  scratch.reset();
  return scratch;
}

function takeScratch(): Uint8Array {
  const copy = copies.allocate(scratch.length);
  scratch.copyTo(copy, 0);
  return copy;
}
