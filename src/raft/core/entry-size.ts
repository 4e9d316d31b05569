import type { Entry } from './message.ts';

/** The protobuf tags of the term, the index and the type, plus one byte for the type's value. */
const fixedBytes = 4;

/**
 * Returns the size of an entry for the purpose of byte limits. This is its protobuf size, so that batches end at the
 * same entries as in etcd. The actual encoding differs by a few bytes.
 */
export function entrySize(entry: Entry): number {
  const length = entry.data.length;
  // The data has a tag byte and a length prefix, and is omitted if it is empty.
  const dataBytes = length > 0 ? 1 + varintSize(length) + length : 0;
  return fixedBytes + varintSize(entry.term) + varintSize(entry.index) + dataBytes;
}

export function entriesSize(entries: readonly Entry[]): number {
  let size = 0;
  for (let i = 0; i < entries.length; i++) size += entrySize(entries[i]!);
  return size;
}

/** Returns the total size of the entries' data. A new leader's empty entry has size 0, so no limit rejects it. */
export function payloadSize(entries: readonly Entry[]): number {
  let size = 0;
  for (let i = 0; i < entries.length; i++) size += entries[i]!.data.length;
  return size;
}

/** How many of `entries` from `start` to `end` fit into `maxBytes`. At least one, so that large entries can be sent. */
export function countWithin(entries: readonly Entry[], start: number, end: number, maxBytes: number): number {
  if (maxBytes === Number.POSITIVE_INFINITY || end <= start) return end - start;
  let size = entrySize(entries[start]!);
  let at = start + 1;
  while (at < end) {
    size += entrySize(entries[at]!);
    if (size > maxBytes) break;
    at++;
  }
  return at - start;
}

function varintSize(value: number): number {
  let size = 1;
  while (value >= 0x80) {
    value /= 0x80;
    size++;
  }
  return size;
}
