import { collectionTypeOf } from '@dcache/base';
import { CollectionHeader } from './collection/collection-header.js';
import { isInTrees } from './collection/collections.js';
import { PackedItems } from './collection/packed-items.js';
import { StoredCollection } from './collection/stored-collection.js';
import { TreeItems } from './collection/tree-items.js';
import type { EngineView } from './engine-view.js';
import { Bit, Queue } from './entries.js';
import { RecordView } from './record.js';
import type { Entry } from './types.js';

/** Its key, value and collection are valid until the entries are closed, and must not be changed. */
export interface FrozenEntry extends Entry {
  readonly key: Uint8Array;
}

/** All entries at one moment, also expired ones that were not removed yet. Later writes do not change them. */
export interface FrozenEntries extends Iterable<FrozenEntry> {
  /** Releases the memory that only these entries use. Required. Can be called twice. */
  close(): void;
}

export function frozenEntries(view: EngineView): FrozenEntries {
  let isClosed = false;
  return {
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

function entryOf({ entries, segments, timeMs, collections }: EngineView, id: number): FrozenEntry {
  const record = new RecordView();
  const bytes = segments[entries.segment(id)]!;
  record.read(bytes, entries.offset(id));
  const { keyAt, valueAt, valueBytes, end, flags } = record;
  const type = collectionTypeOf(flags);
  const { trees } = collections;
  const items =
    type &&
    (isInTrees(flags)
      ? new TreeItems(trees.tree, type, CollectionHeader.read(bytes, valueAt), collections.rootsOf(id))
      : new PackedItems(type, bytes, valueAt, end));
  return {
    key: bytes.subarray(keyAt, valueAt),
    value: bytes.subarray(valueAt, items ? valueAt : end),
    collection: items && new StoredCollection(trees, items),
    revision: entries.revision(id),
    expiresAtMs: (entries.bits(id) & Bit.expires) === 0 ? 0 : timeMs(id),
    flags,
    valueBytes,
  };
}
