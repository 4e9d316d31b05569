import { type Collection, CollectionType, type Item, item } from '@dcache/base';
import { nameOf } from '@dcache/state';
import { scoreOf } from '../syntax/scores.js';
import { Stream } from '../types/stream-data.js';
import { crc64 } from './crc64.js';
import { intset, listpack, ziplist } from './packed-lists.js';
import { PayloadError, PayloadReader } from './payload-reader.js';
import { doubleBytes, lengthBytes, sealed, stringParts, timeBytes } from './payload-writer.js';
import { type DumpedStream, dumpStream, readStream, streamTypes } from './streams.js';

/*
 * The format of DUMP: the type and the value as in the files of Redis, the version of the format, and a checksum.
 *
 *   type:u8 | value | version:u16 | crc64:u64
 */

/** The version of Redis 7.0, which has added functions and another form of streams. That of Redis 7.2 and later can contain types that do not exist here. */
export const latest = 10;

/** The version of Redis 7.4, which has added expiring fields. Only what has such fields is written with it, because Valkey refuses it. */
export const fieldsVersion = 12;

// The types that this server writes. Redis reads them, although it packs small collections itself.
const Type = { string: 0, list: 1, set: 2, hash: 4, sortedSet: 5, timedHash: 24 } as const;

/** A value that was dumped. The elements of a list are the values of its items. The score of a field is its expiry time, or 0. */
export type Dumped =
  | { readonly value: Uint8Array }
  | { readonly stream: DumpedStream }
  | { readonly collection: CollectionType; readonly items: readonly Item[] };

/** The type of a library of functions. */
export const libraryType = 245;

/** The types by those of collections. Other values are strings. */
const collectionTypes: Readonly<Record<CollectionType, number>> = {
  [CollectionType.list]: Type.list,
  [CollectionType.set]: Type.set,
  [CollectionType.hash]: Type.hash,
  [CollectionType.sortedSet]: Type.sortedSet,
  [CollectionType.stream]: streamTypes.current,
};

/** The first byte of a value, or of a collection. */
export function typeByte(collection: Collection | undefined): Uint8Array {
  if (collection?.expiring) return Uint8Array.of(Type.timedHash);
  return Uint8Array.of(collection ? collectionTypes[collection.type] : Type.string);
}

export function dumpString(value: Uint8Array): Uint8Array {
  return sealed([typeByte(undefined), ...stringParts(value)]);
}

/** Yields when other clients may be served. */
export function* dumpCollection(collection: Collection): Generator<undefined, Uint8Array> {
  const all: Uint8Array[] = [typeByte(collection)];
  for (const parts of collectionParts(collection)) {
    for (const part of parts) all.push(part);
    yield;
  }
  if (collection.expiring > 0) return sealed(all, fieldsVersion);
  return sealed(all, collection.type === CollectionType.stream ? latest : undefined);
}

/** Limits for one step: its items, and their bytes on average. */
const stepItems = 1_000;
const stepBytes = 262_144;

/** What follows the type of a collection, in steps. A step can be empty. */
export function* collectionParts(collection: Collection): Generator<readonly Uint8Array[], void> {
  const { type, size, expiring, firstExpiryMs: firstMs } = collection;
  if (type === CollectionType.stream) {
    const steps = dumpStream(new Stream(collection));
    for (let step = steps.next(); ; step = steps.next()) {
      yield step.value ?? [];
      if (step.done) return;
    }
  }
  const count = Math.ceil(Math.min(stepItems, (stepBytes * size) / collection.bytes));
  for (let at = 0; at < size; at += count) {
    const parts = at > 0 ? [] : expiring > 0 ? [timeBytes(firstMs), lengthBytes(size)] : [lengthBytes(size)];
    for (const { member, value, score } of collection.range(at, count)) {
      if (expiring > 0) {
        const atMs = collection.expiryOf(member);
        parts.push(lengthBytes(atMs === 0 ? 0 : atMs - firstMs + 1));
      }
      if (type !== CollectionType.list) parts.push(...stringParts(member));
      if (type === CollectionType.list || type === CollectionType.hash) parts.push(...stringParts(value));
      if (type === CollectionType.sortedSet) parts.push(doubleBytes(score));
    }
    yield parts;
  }
}

/** Opens what `sealed` or Redis has returned. Undefined if the version or checksum is wrong. */
export function opened(payload: Uint8Array, maxVersion: number = latest): PayloadReader | undefined {
  if (payload.length < 11) return undefined;
  const body = payload.subarray(0, -8);
  const end = new DataView(payload.buffer, payload.byteOffset, payload.length);
  if (end.getUint16(body.length - 2, true) > maxVersion || end.getBigUint64(body.length, true) !== crc64(body))
    return undefined;
  return new PayloadReader(body.subarray(0, -2));
}

/** Reads what DUMP of this server or of Redis has returned. Undefined if the version or checksum is wrong. Throws a `PayloadError`. */
export function readDump(payload: Uint8Array, maxVersion: number = fieldsVersion): Dumped | undefined {
  const reader = opened(payload, maxVersion);
  if (!reader) return undefined;
  const dumped = readValue(reader);
  if (!reader.isAtEnd) throw new PayloadError('there are bytes after the value');
  return dumped;
}

function readValue(reader: PayloadReader): Dumped {
  const type = reader.u8();
  const string = (): Uint8Array => reader.string();
  switch (type) {
    case Type.string:
      return { value: string() };
    case Type.list:
      return listOf(reader.many(string));
    case Type.set:
      return setOf(reader.many(string));
    case 3:
      return sortedSetOf(reader.many(() => item(string(), undefined, oldScore(reader))));
    case Type.hash:
      return hashOf(reader.many(() => item(string(), string())));
    case Type.sortedSet:
      return sortedSetOf(reader.many(() => item(string(), undefined, reader.double())));
    case 10:
      return listOf(ziplist(reader.part()));
    case 11:
      return setOf(intset(reader.part()));
    case 12:
      return sortedSetOf(scored(ziplist(reader.part())));
    case 13:
      return hashOf(paired(ziplist(reader.part())));
    case 14:
      return listOf(reader.many(() => ziplist(reader.part())).flat());
    case 16:
      return hashOf(paired(listpack(reader.part())));
    case 17:
      return sortedSetOf(scored(listpack(reader.part())));
    case 18:
      // Each node is one long element, or several that are packed.
      return listOf(reader.many(() => (reader.length() === 1 ? [string()] : listpack(reader.part()))).flat());
    case 20:
      return setOf(listpack(reader.part()));
    case Type.timedHash: {
      const firstMs = reader.time();
      const field = (): Item => {
        const offset = reader.length();
        return item(string(), string(), offset === 0 ? 0 : Math.max(1, firstMs + offset - 1));
      };
      return hashOf(reader.many(field));
    }
    case streamTypes.old:
    case streamTypes.current:
    case streamTypes.withActivity:
    case streamTypes.withProducers:
    case streamTypes.withReleased:
      return { stream: readStream(reader, type) };
    default:
      throw new PayloadError(`values of the type ${type} are not supported`);
  }
}

function listOf(elements: readonly Uint8Array[]): Dumped {
  return { collection: CollectionType.list, items: elements.map((element) => item(element, element)) };
}

function setOf(members: readonly Uint8Array[]): Dumped {
  return membersOf(
    CollectionType.set,
    members.map((member) => item(member)),
  );
}

function hashOf(items: readonly Item[]): Dumped {
  return membersOf(CollectionType.hash, items);
}

/** A collection without order. Throws a `PayloadError` if it has a member twice. */
function membersOf(collection: CollectionType, items: readonly Item[]): Dumped {
  const names = new Set(items.map(({ member }) => nameOf(member)));
  if (names.size < items.length) throw new PayloadError('a member occurs twice');
  return { collection, items };
}

function sortedSetOf(items: readonly Item[]): Dumped {
  if (items.some(({ score }) => Number.isNaN(score))) throw new PayloadError('a score that is no number');
  return membersOf(CollectionType.sortedSet, items);
}

function paired(elements: readonly Uint8Array[]): readonly Item[] {
  if (elements.length % 2 !== 0) throw new PayloadError('a field without a value');
  return Array.from({ length: elements.length / 2 }, (_, at) => item(elements[2 * at]!, elements[2 * at + 1]!));
}

function scored(elements: readonly Uint8Array[]): readonly Item[] {
  return paired(elements).map(({ member, value }) => item(member, undefined, scoreOf(value)));
}

/** Scores of Redis 3 and earlier: a text after its length, or one of three numbers for those without digits. */
function oldScore(reader: PayloadReader): number {
  const length = reader.u8();
  if (length === 253) return Number.NaN;
  if (length > 253) return length === 254 ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
  return scoreOf(reader.take(length));
}
