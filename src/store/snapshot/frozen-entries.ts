import type { KeyspaceView } from '../keyspace/keyspace-view.ts';
import { Bit, Queue } from '../records/entries.ts';
import { RecordView } from '../records/record.ts';
import type { Entry } from '../types.ts';

/** An entry of `FrozenEntries`. Its key, value and collection are valid until `close`, and must not be modified. */
export interface FrozenEntry extends Entry {
  readonly key: Uint8Array;
}

/** A point-in-time view of all entries, including expired ones not yet removed. Later writes do not affect it. */
export interface FrozenEntries extends Iterable<FrozenEntry> {
  /** Whether any hash has fields with an expiry time. */
  readonly hasExpiringFields: boolean;
  /** Releases the memory retained by this view. Must be called, and is safe to call more than once. */
  close(): void;
}

/** Wraps a view as an iterable of its entries. Closing the result closes the view. */
export function frozenEntries(view: KeyspaceView): FrozenEntries {
  let isClosed = false;
  return {
    hasExpiringFields: view.hasExpiringFields,
    *[Symbol.iterator]() {
      for (const queue of [Queue.small, Queue.main] as const)
        for (let id = view.entries.oldest[queue]; id !== 0; id = view.entries.newer(id)) yield entryOf(view, id);
    },
    close() {
      if (!isClosed) view.close();
      isClosed = true;
    },
  };
}

function entryOf({ entries, segments, expiryTimeOf, collections, nowMs }: KeyspaceView, id: number): FrozenEntry {
  const record = new RecordView();
  const bytes = segments[entries.segment(id)]!;
  record.read(bytes, entries.offset(id));
  const { keyAt, valueAt, valueBytes, end, flags } = record;
  const collection = collections.open(id, record, bytes, nowMs);
  return {
    key: bytes.subarray(keyAt, valueAt),
    // A collection's encoding is internal, so its entry has an empty value.
    value: bytes.subarray(valueAt, collection ? valueAt : end),
    collection,
    revision: entries.revision(id),
    expiresAtMs: (entries.bits(id) & Bit.expires) === 0 ? 0 : expiryTimeOf(id),
    flags,
    valueBytes,
  };
}
