import { Copies, noBytes } from '#base';
import { hasTrees } from '../collection/entry-parts.ts';
import { Queue } from '../records/entries.ts';
import type { Entry } from '../types.ts';
import type { Engine } from './engine.ts';

/** Unused memory is released after each removal of entries of this total size. */
const RELEASE_BYTES = 2 ** 20;
/** More pages of collections than `RELEASE_BYTES` can hold. */
const RELEASE_PAGES = 2_000;

/**
 * See `Store.drain`. Frees only records and pages, without updating the index, so the engine must be discarded. The
 * queues' order is usually the order of the records, so whole segments become free early.
 */
export function* drain(engine: Engine): Generator<Entry & { readonly key: Uint8Array }> {
  const { entries, record } = engine;
  const copies = new Copies();
  let releasedAtBytes = engine.liveBytes;
  for (const queue of [Queue.small, Queue.main] as const) {
    for (let id = entries.oldest[queue]; id !== 0; id = entries.newer(id)) {
      if (!engine.isExpired(id)) {
        const bytes = engine.read(id);
        const { keyAt, valueAt, valueBytes, end, flags } = record;
        const collection = engine.collections.open(id, record, bytes, engine.nowMs);
        yield {
          key: copies.take(bytes, keyAt, valueAt),
          value: collection ? noBytes : copies.take(bytes, valueAt, end),
          collection,
          revision: entries.revision(id),
          expiresAtMs: engine.expiresAtMs(id),
          flags,
          valueBytes,
        };
      }
      // `sizeOf` loads the entry into `record`.
      engine.liveBytes -= engine.sizeOf(id);
      if (hasTrees(record.flags)) engine.collections.free(id);
      engine.arena.free(entries.segment(id), entries.offset(id), record.end - entries.offset(id));
      for (; releasedAtBytes - engine.liveBytes >= RELEASE_BYTES; releasedAtBytes -= RELEASE_BYTES) {
        engine.collections.memory.compact(RELEASE_PAGES);
        engine.arena.tidy();
        for (const pool of engine.pools) pool.compact(/* maxMoves */ 0);
      }
    }
  }
}
