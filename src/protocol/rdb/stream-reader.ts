import { fromLatin1, TextSet } from '#base';
import { IdMap, idOf, msOf, type StreamId, sequenceOf } from '../stream-id.ts';
import { decodeListpack } from './packed-lists.ts';
import { orUnreadable, PayloadError, PayloadReader, type Unreadable } from './payload-reader.ts';

/*
 * A dumped stream. Redis stores its entries in blocks, called nodes. Unless noted, numbers are encoded as lengths (see
 * `payload-writer.ts`), and IDs as two lengths:
 *
 *   stream     count | count x node | metadata | count | count x group
 *   node       first id:string of 16 bytes | listpack:string
 *   metadata   entry count | last id | first id | highest deleted id | entries added
 *   group      name:string | last id | entries read | count | count x pending | count x consumer
 *   pending    id:16 bytes | delivered:u64 | deliveries
 *   consumer   name:string | last seen:u64 | count | count x id:16 bytes
 *
 * Before Redis 7.0, the first ID, the highest deleted ID, and the entries added and read are absent. A node's listpack
 * holds a header and then the entries. An entry with the `sameFields` flag reuses the header's field names:
 *
 *   header     live entry count | deleted entry count | count | count x field | 0
 *   entry      flags | id difference:2 x integer | count | count x (field | value) | number of elements
 *   or         flags | id difference:2 x integer | count x value | number of elements      with `sameFields`
 */

/**
 * RDB stream types. `old` is for Redis 5 to 6.2, and `current` for 7.0. `withActivity` (Redis 7.2) adds each consumer's
 * last active time, and `withProducers` (8.6) appends the IDs that producers have used. `withReleased` (8.8) appends
 * each group's unowned pending entries: `count | count x id:16 bytes`.
 */
export const streamTypes = { old: 15, current: 19, withActivity: 21, withProducers: 26, withReleased: 27 } as const;
/** The entry flag for a deleted entry. */
const deletedFlag = 1;
/** The entry flag for an entry that uses the field names at the start of its node. */
export const sameFields = 2;

export interface DumpedEntry {
  readonly id: StreamId;
  /** Alternating fields and values. */
  readonly fields: readonly Uint8Array[];
}

/** An entry that was delivered to `consumer` but not yet acknowledged. `deliveries` counts how often it was sent. */
type Pending = Readonly<{ id: StreamId; consumer: Uint8Array; deliveredMs: number; deliveries: number }>;
/** `seenMs` is the time of the consumer's last attempt to read, and `activeMs` of its last successful one, if any. */
type Consumer = Readonly<{ name: Uint8Array; seenMs: number; activeMs: number | undefined }>;

export interface DumpedGroup {
  readonly name: Uint8Array;
  /** The ID of the last entry delivered to the group. */
  readonly lastId: StreamId;
  /** The number of entries that the group has read, or undefined if unknown. */
  readonly read: number | undefined;
  readonly pending: readonly Pending[];
  readonly consumers: readonly Consumer[];
}

/** Everything that follows a stream's entries: its metadata and its consumer groups. */
export interface StreamEnd {
  /** The stream metadata. `added` counts all entries ever added, including deleted ones. */
  readonly about: { readonly lastId: StreamId; readonly highestDeletedId: StreamId; readonly added: number };
  readonly groups: readonly DumpedGroup[];
  /** Whether the stream has producer IDs from `XADD … IDMP`, which dcache does not support. */
  readonly hasProducers: boolean;
}

/** A decoded part of a stream. `raw` holds its encoded bytes. */
export type StreamPart =
  | { readonly entries: readonly DumpedEntry[]; readonly raw: Uint8Array }
  | { readonly end: StreamEnd; readonly type: number; readonly raw: Uint8Array };

/** Reads a stream's nodes, then its metadata. A call that throws a `PayloadError` can be retried with more input. */
export class StreamReader {
  readonly #type: number;
  #entryCount = 0;
  #firstId = 0n;
  /** -1 until the first entry is read. */
  #highestId = -1n;

  constructor(type: number) {
    this.#type = type;
  }

  /** Reads one node, which is a block of consecutive entries. */
  readNode(reader: PayloadReader): StreamPart | Unreadable {
    const start = reader.position;
    const key = reader.string();
    const listpack = reader.part();
    const entries = orUnreadable(() => decodeNode(key, listpack));
    if ('fault' in entries) return entries;
    for (const { id } of entries) {
      if (id <= this.#highestId) return { fault: 'stream IDs are out of order' };
      if (this.#entryCount++ === 0) this.#firstId = id;
      this.#highestId = id;
    }
    return { entries, raw: reader.since(start) };
  }

  /**
   * Reads the metadata after the last node. Inconsistent metadata is still read in full, so later keys stay readable.
   */
  readEnd(reader: PayloadReader): StreamPart | Unreadable {
    const faults: string[] = [];
    const start = reader.position;
    const type = this.#type;
    const isOld = type === streamTypes.old;
    if (reader.length() !== this.#entryCount) faults.push('the stream length does not match the number of entries');
    const lastId = readId(reader);
    if (this.#highestId > lastId) faults.push('an entry ID exceeds the last ID of the stream');
    // Skip the first ID.
    if (!isOld) readId(reader);
    const highestDeletedId = isOld ? 0n : readId(reader);
    const metadata = { lastId, highestDeletedId, added: isOld ? this.#entryCount : reader.length() };
    const groups = reader.many((): DumpedGroup => {
      const name = reader.string();
      const lastDeliveredId = readId(reader);
      const entriesRead = isOld
        ? this.#estimateEntriesRead(lastId, lastDeliveredId)
        : entriesReadOf(reader.wideLength());
      return { name, lastId: lastDeliveredId, read: entriesRead, ...readConsumers(reader, type, faults) };
    });
    if (new TextSet(groups.map(({ name }) => fromLatin1(name))).size < groups.length)
      faults.push('duplicate consumer group');
    const producerCount = type >= streamTypes.withProducers ? skipProducers(reader) : 0;
    if (faults.length > 0) return { fault: faults[0]! };
    return { end: { about: metadata, groups, hasProducers: producerCount > 0 }, type, raw: reader.since(start) };
  }

  /**
   * Estimates a group's entries-read counter. Entries may have been deleted, so it is known only at the start or end of
   * the stream, and otherwise undefined.
   */
  #estimateEntriesRead(lastId: StreamId, lastDeliveredId: StreamId): number | undefined {
    if (this.#entryCount === 0 || lastDeliveredId < this.#firstId) return 0;
    if (lastDeliveredId === lastId) return this.#entryCount;
    return lastDeliveredId === this.#firstId ? 1 : undefined;
  }
}

const readId = (reader: PayloadReader): StreamId => idOf(reader.wideLength(), reader.wideLength());
const readRawId = (reader: PayloadReader): StreamId => idOf(reader.wide(), reader.wide());

/**
 * Skips the producer IDs and returns the number of producers:
 * `duration | size | count | count x (producer:string | count | count x (its id:string | id)) | added | duplicates`
 */
function skipProducers(reader: PayloadReader): number {
  // Skip the duration and size, which are two lengths, just like an ID.
  readId(reader);
  const { length } = reader.many(() => [reader.string(), reader.many(() => [reader.string(), readId(reader)])]);
  // Skip the two counters in the same way.
  readId(reader);
  return length;
}

/** Decodes a stream node's listpack, skipping deleted entries. Entry IDs are relative to the ID in `key`. */
function decodeNode(key: Uint8Array, listpack: PayloadReader): readonly DumpedEntry[] {
  if (key.length !== 16) throw new PayloadError('a stream ID must be 16 bytes');
  const baseId = readRawId(new PayloadReader(key));
  const elements = decodeListpack(listpack).values();
  const next = (): Uint8Array => {
    const { done, value } = elements.next();
    if (done) throw new PayloadError('a stream entry is truncated');
    return value;
  };
  const readInteger = (): bigint => {
    const text = fromLatin1(next());
    if (!/^-?\d{1,20}$/.test(text)) throw new PayloadError('expected a number, got a string');
    return BigInt(text);
  };
  const readElements = (count: bigint): Uint8Array[] => {
    const values: Uint8Array[] = [];
    for (let remaining = count; remaining > 0n; remaining--) values.push(next());
    return values;
  };
  const liveCount = readInteger();
  const deletedCount = readInteger();
  const fieldNames = readElements(readInteger());
  // Skip the 0 that ends the header.
  readInteger();
  const entries: DumpedEntry[] = [];
  for (let remaining = liveCount + deletedCount; remaining > 0n; remaining--) {
    const flags = Number(readInteger());
    const ms = msOf(baseId) + readInteger();
    const sequence = sequenceOf(baseId) + readInteger();
    const id = idOf(BigInt.asUintN(64, ms), BigInt.asUintN(64, sequence));
    const fields =
      (flags & sameFields) === 0 ? readElements(2n * readInteger()) : fieldNames.flatMap((name) => [name, next()]);
    // Skip the entry's element count.
    readInteger();
    if ((flags & deletedFlag) === 0) entries.push({ id, fields });
  }
  if (!elements.next().done) throw new PayloadError('unexpected data after the stream entries');
  return entries;
}

/** Reads a group's pending entries and consumers. Appends any inconsistencies to `faults`. */
function readConsumers(
  reader: PayloadReader,
  type: number,
  faults: string[],
): Pick<DumpedGroup, 'pending' | 'consumers'> {
  const deliveriesById = new IdMap<Pick<Pending, 'deliveredMs' | 'deliveries'>>();
  reader.many(() => deliveriesById.set(readRawId(reader), { deliveredMs: reader.time(), deliveries: reader.length() }));
  const pending: Pending[] = [];
  // Reads a consumer's IDs, moves their deliveries to `pending`, and returns the number of IDs.
  const readPendingOf = (consumer: Uint8Array): number =>
    reader.many(() => {
      const id = readRawId(reader);
      const delivery = deliveriesById.get(id);
      if (delivery) pending.push({ id, consumer, ...delivery });
      else faults.push('a consumer owns an entry that is not pending');
      deliveriesById.delete(id);
    }).length;
  const consumers = reader.many((): Consumer => {
    const name = reader.string();
    const seenMs = reader.time();
    // -1 means never.
    const activeAtMs = type >= streamTypes.withActivity ? Number(reader.integer(8)) : seenMs;
    readPendingOf(name);
    return { name, seenMs, activeMs: Number.isSafeInteger(activeAtMs) && activeAtMs >= 0 ? activeAtMs : undefined };
  });
  // Give unowned pending entries to an unnamed consumer. Their time is 0, so others can claim them immediately.
  const noName = new Uint8Array();
  const unownedCount = type >= streamTypes.withReleased ? readPendingOf(noName) : 0;
  if (unownedCount > 0 && consumers.every((consumer) => consumer.name.length > 0))
    consumers.push({ name: noName, seenMs: 0, activeMs: undefined });
  if (deliveriesById.size > 0) faults.push('a pending entry has no consumer');
  return { pending, consumers };
}

/** Converts a group's entries-read counter. Redis writes -1 if it is unknown, which reads as 2^64 - 1. */
function entriesReadOf(entriesRead: bigint): number | undefined {
  return entriesRead > Number.MAX_SAFE_INTEGER ? undefined : Number(entriesRead);
}
