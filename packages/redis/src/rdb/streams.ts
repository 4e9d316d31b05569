import { spend } from '@dcache/base';
import { nameOf } from '@dcache/state';
import { briefly } from '../node/allowance.js';
import type { Stream } from '../types/stream-data.js';
import { idOf, lastId, lastSequence, msOf, readId, type StreamId, sequenceOf, writeId } from '../types/stream-ids.js';
import type { About, Consumer, Group, Pending, StreamEntry } from '../types/stream-items.js';
import { listpack, packed } from './packed-lists.js';
import { PayloadError, type PayloadReader } from './payload-reader.js';
import { lengthBytes, stringParts } from './payload-writer.js';

/*
 * A dumped stream. Numbers are lengths (see `payload-writer.ts`), and ids are two of them, unless something else is given:
 *
 *   count | count x (first id:string of 16 bytes | entries:string)
 *   entries | last id | first id | highest deleted id | entries added
 *   count | count x group
 *   group      name:string | last id | entries read | count | count x pending | count x consumer
 *   pending    id:16 bytes | delivered:u64 | deliveries
 *   consumer   name:string | last seen:u64 | count | count x id:16 bytes
 *
 * Before Redis 7.0, the first id, the highest deleted id, and the entries added and read are missing. The entries of a node are a
 * listpack. It begins with their fields, which entries with the same ones do not repeat:
 *
 *   entries | deleted entries | count | count x field | 0
 *   flags | difference of the id:2 x integer | count | count x (field | value) | number of elements
 *   flags | difference of the id:2 x integer | count x value | number of elements                    with `sameFields`
 */

/**
 * The types in Redis 5 to 6.2, in 7.0, and in 7.2, where a consumer also has the time of its last success. Redis 8.6 appends the ids
 * that producers have used, and 8.8 appends to each group its pending entries without a consumer: `count | count x id:16 bytes`.
 */
export const streamTypes = { old: 15, current: 19, withActivity: 21, withProducers: 26, withReleased: 27 } as const;
const deleted = 1;
const sameFields = 2;
/** Limits for the entries of a node, as in Redis: their number and their bytes. */
const nodeEntries = 100;
const nodeBytes = 4_096;
const idBytes = 16;
/** Pending entries between two checks of the time. */
const stepPending = 1_000;
/** Stands for the number of entries that a group has read if this number is unknown. */
const unknown = lastSequence;

export interface DumpedGroup extends Omit<Group, 'number'> {
  readonly pending: readonly Pending[];
  readonly consumers: readonly Consumer[];
}

export interface DumpedStream {
  readonly about: Pick<About, 'lastId' | 'highestDeletedId' | 'added'>;
  readonly entries: readonly StreamEntry[];
  readonly groups: readonly DumpedGroup[];
}

const idParts = (id: StreamId): readonly Uint8Array[] => [lengthBytes(msOf(id)), lengthBytes(sequenceOf(id))];

function rawId(id: StreamId): Uint8Array {
  const bytes = new Uint8Array(idBytes);
  writeId(bytes, 0, id);
  return bytes;
}

function timeBytes(ms: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigInt64(0, BigInt(ms), true);
  return bytes;
}

/** Yields when other clients may be served. */
export function* dumpStream(stream: Stream): Generator<undefined, readonly Uint8Array[]> {
  const nodes: Uint8Array[] = [];
  const next = (from: StreamId): readonly StreamEntry[] =>
    briefly(() => stream.entries(from, lastId, { most: nodeEntries }));
  for (let read = next(0n); read.length > 0; read = nextOf(read, next))
    for (let at = 0; at < read.length; ) {
      const entries = upTo(read.slice(at), nodeBytes);
      const node = nodeOf(entries);
      spend(node.length);
      nodes.push(...stringParts(rawId(entries[0]!.id)), ...stringParts(node));
      at += entries.length;
      yield;
    }
  const { about, length, groups } = stream;
  const [first] = stream.entries(0n, lastId, { most: 1 });
  const ids = [about.lastId, first?.id ?? 0n, about.highestDeletedId].flatMap(idParts);
  const parts = [lengthBytes(nodes.length / 4), ...nodes, lengthBytes(length), ...ids, lengthBytes(about.added)];
  const all: (readonly Uint8Array[])[] = [parts, [lengthBytes(groups.length)]];
  for (const group of groups) all.push(yield* groupParts(stream, group));
  return all.flat();
}

/** Returns what follows the last one of `some`. `read` returns what follows from an id on. */
function nextOf<One extends { readonly id: StreamId }>(
  some: readonly One[],
  read: (from: StreamId) => readonly One[],
): readonly One[] {
  const last = some.at(-1)!.id;
  return last === lastId ? [] : read(last + 1n);
}

/** The first entries that have at most this many bytes, at least one. */
function upTo(entries: readonly StreamEntry[], maxBytes: number): readonly StreamEntry[] {
  let bytes = 0;
  const end = entries.findIndex(({ fields }, at) => {
    bytes += fields.reduce((sum, field) => sum + field.length, 0);
    return at > 0 && bytes > maxBytes;
  });
  return end === -1 ? entries : entries.slice(0, end);
}

function nodeOf(entries: readonly StreamEntry[]): Uint8Array {
  const { id: first, fields: firstFields } = entries[0]!;
  const names = firstFields.filter((_, at) => at % 2 === 0);
  const elements: (Uint8Array | bigint)[] = [BigInt(entries.length), 0n, BigInt(names.length), ...names, 0n];
  for (const { id, fields } of entries) {
    const isSame =
      fields.length === firstFields.length && names.every((name, at) => Buffer.compare(name, fields[2 * at]!) === 0);
    const difference = [msOf(id) - msOf(first), BigInt.asIntN(64, sequenceOf(id) - sequenceOf(first))];
    const own = isSame ? fields.filter((_, at) => at % 2 === 1) : [BigInt(fields.length / 2), ...fields];
    elements.push(isSame ? BigInt(sameFields) : 0n, ...difference, ...own, BigInt(own.length + 3));
  }
  return packed(elements);
}

function* groupParts(stream: Stream, group: Group): Generator<undefined, readonly Uint8Array[]> {
  const consumers = stream.consumers(group);
  const owned = new Map<string, Uint8Array[]>(consumers.map(({ name }) => [nameOf(name), []]));
  const parts = [...stringParts(group.name), ...idParts(group.lastId), lengthBytes(group.read ?? unknown)];
  parts.push(lengthBytes(stream.pendingCount(group)));
  const next = (from: StreamId): readonly Pending[] => stream.pending(group, from, lastId, stepPending);
  for (let some = next(0n); some.length > 0; some = nextOf(some, next)) {
    for (const { id, consumer, deliveredMs, deliveries } of some) {
      const bytes = rawId(id);
      parts.push(bytes, timeBytes(deliveredMs), lengthBytes(deliveries));
      owned.get(nameOf(consumer))?.push(bytes);
    }
    yield;
  }
  parts.push(lengthBytes(consumers.length));
  for (const { name, seenMs } of consumers) {
    const ids = owned.get(nameOf(name))!;
    parts.push(...stringParts(name), timeBytes(seenMs), lengthBytes(ids.length));
    for (const id of ids) parts.push(id);
  }
  return parts;
}

/** Reads a stream of this type. Throws a `PayloadError`. */
export function readStream(reader: PayloadReader, type: number): DumpedStream {
  const isOld = type === streamTypes.old;
  const id = (): StreamId => idOf(reader.wideLength(), reader.wideLength());
  const entries = reader.many(() => readNode(reader)).flat();
  if (entries.some((entry, at) => at > 0 && entry.id <= entries[at - 1]!.id))
    throw new PayloadError('ids without order');
  if (reader.length() !== entries.length) throw new PayloadError('another number of entries');
  const last = id();
  if (entries.length > 0 && entries.at(-1)!.id > last) throw new PayloadError('an entry behind the last id');
  if (!isOld) id();
  const highestDeletedId = isOld ? 0n : id();
  const about = { lastId: last, highestDeletedId, added: isOld ? entries.length : reader.length() };
  const ofOld = (start: StreamId): number | undefined => estimated(entries, last, start);
  const groups = reader.many(() => readGroup(reader, id, isOld ? ofOld : undefined, type));
  if (type >= streamTypes.withProducers) skipProducers(reader, id);
  if (new Set(groups.map(({ name }) => nameOf(name))).size < groups.length) throw new PayloadError('a group twice');
  return { about, entries, groups };
}

/** `duration | size | count | count x (producer:string | count | count x (its id:string | id)) | added | duplicates` */
function skipProducers(reader: PayloadReader, id: () => StreamId): void {
  // These have the form of an id: two lengths.
  id();
  reader.many(() => [reader.string(), reader.many(() => [reader.string(), id()])]);
  id();
}

function readNode(reader: PayloadReader): readonly StreamEntry[] {
  const key = reader.string();
  if (key.length !== idBytes) throw new PayloadError('an id with a wrong length');
  const first = readId(key, 0);
  const elements = listpack(reader.part()).values();
  const next = (): Uint8Array => {
    const { done, value } = elements.next();
    if (done) throw new PayloadError('an entry ends too early');
    return value;
  };
  const integer = (): bigint => {
    const text = nameOf(next());
    if (!/^-?\d{1,20}$/.test(text)) throw new PayloadError('a string instead of a number');
    return BigInt(text);
  };
  const some = (count: bigint): Uint8Array[] => {
    const found: Uint8Array[] = [];
    for (let left = count; left > 0n; left--) found.push(next());
    return found;
  };
  const count = integer() + integer();
  const names = some(integer());
  integer();
  const entries: StreamEntry[] = [];
  for (let left = count; left > 0n; left--) {
    const flags = Number(integer());
    const [ms, sequence] = [msOf(first) + integer(), sequenceOf(first) + integer()];
    const id = idOf(BigInt.asUintN(64, ms), BigInt.asUintN(64, sequence));
    const fields = (flags & sameFields) === 0 ? some(2n * integer()) : names.flatMap((name) => [name, next()]);
    integer();
    if ((flags & deleted) === 0) entries.push({ id, fields });
  }
  if (!elements.next().done) throw new PayloadError('there are elements after the entries');
  return entries;
}

/**
 * How many entries a group has read if the id `start` was the last one. Undefined if this is unknown: entries may have been deleted,
 * so the number is certain only at the beginning and at the end of the stream.
 */
function estimated(entries: readonly StreamEntry[], last: StreamId, start: StreamId): number | undefined {
  if (entries.length === 0 || start < entries[0]!.id) return 0;
  if (start === last) return entries.length;
  return start === entries[0]!.id ? 1 : undefined;
}

function readGroup(
  reader: PayloadReader,
  id: () => StreamId,
  readOf: ((start: StreamId) => number | undefined) | undefined,
  type: number,
): DumpedGroup {
  const [name, last] = [reader.string(), id()];
  const read = readOf ? readOf(last) : knownOf(reader.wideLength());
  const times = new Map(
    reader.many(
      () => [readId(reader.take(idBytes), 0), { deliveredMs: reader.time(), deliveries: reader.length() }] as const,
    ),
  );
  const pending: Pending[] = [];
  const readOwned = (consumer: Uint8Array): number =>
    reader.many(() => {
      const own = readId(reader.take(idBytes), 0);
      const time = times.get(own);
      if (!time) throw new PayloadError('a consumer with an entry that is not pending');
      times.delete(own);
      pending.push({ id: own, consumer, ...time });
    }).length;
  const consumers = reader.many((): Consumer => {
    const [consumer, seenMs] = [reader.string(), reader.time()];
    // -1 means never.
    const active = type >= streamTypes.withActivity ? Number(reader.integer(8)) : seenMs;
    readOwned(consumer);
    return { name: consumer, seenMs, activeMs: Number.isSafeInteger(active) && active >= 0 ? active : undefined };
  });
  // A consumer without a name gets these. Others can claim them at once, because their time is 0.
  const nobody = new Uint8Array();
  const hasReleased = type >= streamTypes.withReleased && readOwned(nobody) > 0;
  if (hasReleased && consumers.every((one) => one.name.length > 0))
    consumers.push({ name: nobody, seenMs: 0, activeMs: undefined });
  if (times.size > 0) throw new PayloadError('a pending entry without a consumer');
  return { name, lastId: last, read, pending, consumers };
}

function knownOf(read: bigint): number | undefined {
  return read > Number.MAX_SAFE_INTEGER ? undefined : Number(read);
}

/** Adds everything to an empty stream. */
export function fill(stream: Stream, { about, entries, groups }: DumpedStream): void {
  stream.about = { ...about, nextGroup: groups.length + 1 };
  for (const { id, fields } of entries) stream.putEntry(id, fields);
  for (const [at, { pending, consumers, ...group }] of groups.entries()) {
    const numbered = { ...group, number: at + 1 };
    stream.putGroup(numbered);
    for (const one of consumers) stream.putConsumer(numbered, one);
    for (const one of pending) stream.putPending(numbered, one);
  }
}
