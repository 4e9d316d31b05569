import { spend, TextMap } from '#base';
import {
  type DumpedStream,
  packed as encodeListpack,
  lengthBytes,
  sameFields,
  stringParts,
  timeBytes,
} from '#protocol/commands';
import { nameOf } from '#state';
import { withTemporaryMemory } from '../node/allowance.ts';
import type { Stream } from '../types/stream-data.ts';
import { lastSequence, maxStreamId, msOf, type StreamId, sequenceOf, writeId } from '../types/stream-ids.ts';
import type { Group, PendingEntry, StreamEntry } from '../types/stream-items.ts';

/*
 * Writes a stream in the format of Redis 7.0, which `protocol/rdb/stream-reader.ts` describes.
 */

/** The maximum entry count and size of a stream node, as in Redis. */
const maxNodeEntries = 100;
const maxNodeBytes = 4_096;
const idBytes = 16;
/** The number of pending entries to encode between time checks. */
const pendingPerStep = 1_000;
/** The value stored when a group's entries-read counter is unknown. */
const unknownEntriesRead = lastSequence;

const idParts = (id: StreamId): readonly Uint8Array[] => [lengthBytes(msOf(id)), lengthBytes(sequenceOf(id))];

function rawId(id: StreamId): Uint8Array {
  const bytes = new Uint8Array(idBytes);
  writeId(bytes, 0, id);
  return bytes;
}

/**
 * Encodes a stream, yielding so that other clients can be served. `hasShortBacklen` selects a variant of the listpack
 * format (see `encodeListpack`).
 */
export function* dumpStream(stream: Stream, hasShortBacklen: boolean): Generator<undefined, readonly Uint8Array[]> {
  const nodeParts: Uint8Array[] = [];
  const readPage = (from: StreamId): readonly StreamEntry[] =>
    withTemporaryMemory(() => stream.entries(from, maxStreamId, { maxCount: maxNodeEntries }));
  for (let page = readPage(0n); page.length > 0; page = nextPage(page, readPage))
    for (let at = 0; at < page.length;) {
      const entries = leadingEntries(page.slice(at), maxNodeBytes);
      const node = encodeNode(entries, hasShortBacklen);
      spend(node.length);
      nodeParts.push(...stringParts(rawId(entries[0]!.id)), ...stringParts(node));
      at += entries.length;
      yield;
    }
  const { metadata, length, groups } = stream;
  const [first] = stream.entries(0n, maxStreamId, { maxCount: 1 });
  const ids = [metadata.lastId, first?.id ?? 0n, metadata.highestDeletedId].flatMap(idParts);
  // Each node has four parts: a length and the bytes, for both its first ID and its listpack.
  const parts = [
    lengthBytes(nodeParts.length / 4),
    ...nodeParts,
    lengthBytes(length),
    ...ids,
    lengthBytes(metadata.added),
  ];
  const sections: (readonly Uint8Array[])[] = [parts, [lengthBytes(groups.length)]];
  for (const group of groups) sections.push(yield* groupParts(stream, group));
  return sections.flat();
}

/** Returns the page after `page`. `read` returns the page that starts at a given ID. */
function nextPage<Element extends { readonly id: StreamId }>(
  page: readonly Element[],
  read: (from: StreamId) => readonly Element[],
): readonly Element[] {
  const last = page.at(-1)!.id;
  return last === maxStreamId ? [] : read(last + 1n);
}

/** Returns the leading entries that fit in `maxBytes`, but always at least one. */
function leadingEntries(entries: readonly StreamEntry[], maxBytes: number): readonly StreamEntry[] {
  let bytes = 0;
  const end = entries.findIndex(({ fields }, at) => {
    bytes += fields.reduce((sum, field) => sum + field.length, 0);
    return at > 0 && bytes > maxBytes;
  });
  return end === -1 ? entries : entries.slice(0, end);
}

/**
 * Encodes entries as a listpack. Its header has the entry count, the deleted count, the first entry's field names and a
 * terminating 0. Each entry has its flags, its ID relative to the first, its fields, and its element count.
 */
function encodeNode(entries: readonly StreamEntry[], hasShortBacklen: boolean): Uint8Array {
  const { id: firstId, fields: firstFields } = entries[0]!;
  const names = firstFields.filter((_, at) => at % 2 === 0);
  const elements: (Uint8Array | bigint)[] = [BigInt(entries.length), 0n, BigInt(names.length), ...names, 0n];
  for (const { id, fields } of entries) {
    const hasSameFields =
      fields.length === firstFields.length && names.every((name, at) => Buffer.compare(name, fields[2 * at]!) === 0);
    const idDelta = [msOf(id) - msOf(firstId), BigInt.asIntN(64, sequenceOf(id) - sequenceOf(firstId))];
    // `fields` alternates names and values. An entry with the same names as the first stores only its values.
    const entryElements = hasSameFields
      ? fields.filter((_, at) => at % 2 === 1)
      : [BigInt(fields.length / 2), ...fields];
    const flags = hasSameFields ? BigInt(sameFields) : 0n;
    elements.push(flags, ...idDelta);
    for (const element of entryElements) elements.push(element);
    // The count includes the flags and the two parts of the ID.
    elements.push(BigInt(entryElements.length + 3));
  }
  return encodeListpack(elements, hasShortBacklen);
}

/** Encodes a consumer group: its position, its pending entries, and each consumer with its pending IDs. */
function* groupParts(stream: Stream, group: Group): Generator<undefined, readonly Uint8Array[]> {
  const consumers = stream.consumers(group);
  const idsByConsumer = new TextMap<Uint8Array[]>(consumers.map(({ name }) => [nameOf(name), []]));
  const parts = [...stringParts(group.name), ...idParts(group.lastId), lengthBytes(group.read ?? unknownEntriesRead)];
  parts.push(lengthBytes(stream.pendingCount(group)));
  const readPage = (from: StreamId): readonly PendingEntry[] =>
    stream.pending(group, from, maxStreamId, pendingPerStep);
  for (let page = readPage(0n); page.length > 0; page = nextPage(page, readPage)) {
    for (const { id, consumer, deliveredMs, deliveries } of page) {
      const bytes = rawId(id);
      parts.push(bytes, timeBytes(deliveredMs), lengthBytes(deliveries));
      idsByConsumer.get(nameOf(consumer))?.push(bytes);
    }
    yield;
  }
  parts.push(lengthBytes(consumers.length));
  for (const { name, seenMs } of consumers) {
    const ids = idsByConsumer.get(nameOf(name))!;
    parts.push(...stringParts(name), timeBytes(seenMs), lengthBytes(ids.length));
    for (const id of ids) parts.push(id);
  }
  return parts;
}

/** Loads a dump's metadata (`about`), entries and groups into an empty stream. */
export function loadDumpedStream(stream: Stream, { about, entries, groups }: DumpedStream): void {
  stream.metadata = { ...about, nextGroup: groups.length + 1 };
  for (const { id, fields } of entries) stream.putEntry(id, fields);
  for (const [at, { pending, consumers, ...group }] of groups.entries()) {
    const numberedGroup = { ...group, number: at + 1 };
    stream.putGroup(numberedGroup);
    for (const consumer of consumers) stream.putConsumer(numberedGroup, consumer);
    for (const entry of pending) stream.putPending(numberedGroup, entry);
  }
}
