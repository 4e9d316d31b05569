import { type Collection, CollectionType } from '#base';
import {
  doubleBytes,
  FileMark,
  lengthBytes,
  sealed,
  streamTypes,
  stringParts,
  timeBytes,
  ValueType,
} from '#protocol/commands';
import type { FunctionLibraries } from '../shared/function-libraries.ts';
import { Stream } from '../types/stream-data.ts';
import { dumpStream } from './streams.ts';

/* Encodes values for DUMP and RDB files. See `protocol/rdb` for the format descriptions and the decoders. */

/** The RDB version of Redis 7.0, which added functions and a new stream encoding. */
export const defaultRdbVersion = 10;

/** The RDB version of Redis 7.4, which added field expiry. Used only when needed, because Valkey rejects it. */
export const fieldExpiryRdbVersion = 12;

/** The RDB value type for each collection type. */
const collectionTypes: Readonly<Record<CollectionType, number>> = {
  [CollectionType.list]: ValueType.list,
  [CollectionType.set]: ValueType.set,
  [CollectionType.hash]: ValueType.hash,
  [CollectionType.sortedSet]: ValueType.sortedSet,
  [CollectionType.stream]: streamTypes.current,
};

/** Returns the RDB type byte for a collection, or for a string if `collection` is undefined. */
export function typeByte(collection: Collection | undefined): Uint8Array {
  if (collection?.expiring) return Uint8Array.of(ValueType.timedHash);
  return Uint8Array.of(collection ? collectionTypes[collection.type] : ValueType.string);
}

export function dumpString(value: Uint8Array): Uint8Array {
  return sealed([typeByte(undefined), ...stringParts(value)]);
}

/**
 * Encodes a collection as a DUMP payload, yielding so that other clients can be served. `hasShortBacklen` selects the
 * listpack variant that Redis 8.8 and Valkey 9.1 use for streams.
 */
export function* dumpCollection(collection: Collection, hasShortBacklen = false): Generator<undefined, Uint8Array> {
  const all: Uint8Array[] = [typeByte(collection)];
  for (const parts of collectionParts(collection, hasShortBacklen)) {
    for (const part of parts) all.push(part);
    yield;
  }
  if (collection.expiring > 0) return sealed(all, fieldExpiryRdbVersion);
  return sealed(all, collection.type === CollectionType.stream ? defaultRdbVersion : undefined);
}

/** The reply to FUNCTION DUMP. */
export function dumpLibraries({ all }: FunctionLibraries): Uint8Array {
  const parts = all.flatMap(({ code }) => [Uint8Array.of(FileMark.library), ...stringParts(code)]);
  return sealed(parts, defaultRdbVersion);
}

/** Per-step limits on the number of items, and on their total size as estimated from the average item. */
const maxStepItems = 1_000;
const maxStepBytes = 262_144;

/** Encodes a collection's body, which follows its type byte, in steps. A step may be empty. */
export function* collectionParts(
  collection: Collection,
  hasShortBacklen: boolean,
): Generator<readonly Uint8Array[], void> {
  const { type, size, expiring, firstExpiryMs } = collection;
  if (type === CollectionType.stream) {
    const steps = dumpStream(new Stream(collection), hasShortBacklen);
    // `dumpStream` yields only to pause, and returns all parts at the end, so the earlier steps are empty.
    for (;;) {
      const step = steps.next();
      yield step.value ?? [];
      if (step.done) return;
    }
  }
  const itemsPerStep = Math.ceil(Math.min(maxStepItems, (maxStepBytes * size) / collection.bytes));
  for (let at = 0; at < size; at += itemsPerStep) {
    const parts: Uint8Array[] = [];
    if (at === 0) {
      if (expiring > 0) parts.push(timeBytes(firstExpiryMs));
      parts.push(lengthBytes(size));
    }
    for (const { member, value, score } of collection.range(at, itemsPerStep)) {
      if (expiring > 0) {
        const atMs = collection.expiryOf(member);
        // A field's expiry is stored relative to the earliest expiry, plus one. 0 means no expiry.
        parts.push(lengthBytes(atMs === 0 ? 0 : atMs - firstExpiryMs + 1));
      }
      if (type !== CollectionType.list) parts.push(...stringParts(member));
      if (type === CollectionType.list || type === CollectionType.hash) parts.push(...stringParts(value));
      if (type === CollectionType.sortedSet) parts.push(doubleBytes(score));
    }
    yield parts;
  }
}
