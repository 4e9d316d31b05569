import { Copies, noBytes } from '#base';
import { hasTrees } from '../collection/entry-parts.ts';
import { Queue } from '../records/entries.ts';
import type { Entry } from '../types.ts';
import type { Keyspace } from './keyspace.ts';

/** Unused memory is released after each removal of entries of this total size. */
const RELEASE_BYTES = 2 ** 20;
/** More pages of collections than `RELEASE_BYTES` can hold. */
const RELEASE_PAGES = 2_000;

/**
 * See `Store.drain`. Frees only records and pages, without updating the index, so the keyspace must be discarded. The
 * queues' order is usually the order of the records, so whole segments become free early.
 */
export function* drain(keyspace: Keyspace): Generator<Entry & { readonly key: Uint8Array }> {
  const { entries, record } = keyspace;
  const copies = new Copies();
  let releasedAtBytes = keyspace.liveBytes;
  for (const queue of [Queue.small, Queue.main] as const) {
    for (let id = entries.oldest[queue]; id !== 0; id = entries.newer(id)) {
      if (!keyspace.isExpired(id)) {
        const bytes = keyspace.read(id);
        const { keyAt, valueAt, valueBytes, end, flags } = record;
        const collection = keyspace.collections.open(id, record, bytes, keyspace.nowMs);
        yield {
          key: copies.take(bytes, keyAt, valueAt),
          value: collection ? noBytes : copies.take(bytes, valueAt, end),
          collection,
          revision: entries.revision(id),
          expiresAtMs: keyspace.expiresAtMs(id),
          flags,
          valueBytes,
        };
      }
      // `sizeOf` loads the entry into `record`.
      keyspace.liveBytes -= keyspace.sizeOf(id);
      if (hasTrees(record.flags)) keyspace.collections.free(id);
      keyspace.arena.free(entries.segment(id), entries.offset(id), record.end - entries.offset(id));
      for (; releasedAtBytes - keyspace.liveBytes >= RELEASE_BYTES; releasedAtBytes -= RELEASE_BYTES) {
        keyspace.collections.memory.compact(RELEASE_PAGES);
        keyspace.arena.tidy();
        for (const pool of keyspace.pools) pool.compact(/* maxMoves */ 0);
      }
    }
  }
}
