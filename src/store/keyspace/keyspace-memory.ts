import { MIN_INDEX_BYTES } from '../sharing/shared-layout.ts';
import type { Keyspace } from './keyspace.ts';

/** Number of pages of deleted collections that `tidy` frees. This takes about a millisecond. */
const PAGES_PER_TIDY = 2_000;
/** Number of segments that `tidy` moves to another slab. Each takes about 0.1 ms. */
const SEGMENTS_PER_TIDY = 8;
/** A rebuild must free at least this much. */
const MIN_SAVED_BYTES = 1 << 20;
/** Copying this many entries, or pages of collections, causes no noticeable pause. */
const MAX_QUICK_COPIES = 1_000;
/** Limits for a longer rebuild, which must free enough memory to justify its pause. */
const LONG_REBUILD = { maxCopies: 20_000, maxLiveBytes: 8 << 20, minSavedBytesPerCopy: 1_024 };
/** For this many `tidy` calls after a rebuild (about a minute), only a sparse index justifies a long rebuild. */
const COOLDOWN_CALLS = 600;

/** Returns the total memory that the keyspace has allocated. */
export function allocatedBytesOf(keyspace: Keyspace): number {
  const free = keyspace.pools.reduce((sum, pool) => sum + pool.freeBytes, 0);
  return free + indexBytesOf(keyspace) + keyspace.arena.allocatedBytes + keyspace.collections.allocatedBytes;
}

/** Returns the memory of the index, which is everything except records, collections and free segments. */
function indexBytesOf(keyspace: Keyspace): number {
  return (
    keyspace.entries.allocatedBytes +
    keyspace.table.allocatedBytes +
    keyspace.contentHash.allocatedBytes +
    keyspace.expiry.allocatedBytes +
    keyspace.fieldExpiry.allocatedBytes +
    keyspace.periods.allocatedBytes +
    keyspace.history.allocatedBytes +
    keyspace.ghosts.allocatedBytes +
    keyspace.indexPool.freeBytes +
    (keyspace.index?.allocatedBytes ?? 0)
  );
}

/** Reclaims some unused memory. Records are compacted only if there have been no writes since the last call. */
export function tidy(keyspace: Keyspace): void {
  keyspace.collections.memory.compact(PAGES_PER_TIDY);
  keyspace.arena.tidy();
  for (const pool of keyspace.pools) pool.compact(SEGMENTS_PER_TIDY);
  keyspace.compactor.runIfIdle();
}

/**
 * Whether to copy the remaining entries to a new keyspace, which happens in one blocking step. The entry table never
 * shrinks, so this is the only way to reclaim its memory. `callsSinceRebuild` counts the calls to `tidy`.
 */
export function isWorthRebuilding(keyspace: Keyspace, callsSinceRebuild: number): boolean {
  const { entries, ghosts, liveBytes, local, collections } = keyspace;
  if (collections.memory.usedPages > MAX_QUICK_COPIES) return false;
  const emptyIndexBytes = local.sharing ? MIN_INDEX_BYTES : 0;
  // Estimate generously what a new keyspace would allocate: a few partly filled segments, the entries, and the ghosts
  // (fingerprints of recently evicted keys).
  const neededBytes = emptyIndexBytes + 4 * local.segmentBytes + 2 * liveBytes + 1.5 * ghosts.allocatedBytes;
  const savedBytes = allocatedBytesOf(keyspace) - neededBytes;
  if (savedBytes <= MIN_SAVED_BYTES) return false;
  if (entries.count <= MAX_QUICK_COPIES) return true;
  const copyCount = entries.count + ghosts.size;
  const isWithinLimits = copyCount <= LONG_REBUILD.maxCopies && liveBytes <= LONG_REBUILD.maxLiveBytes;
  // Soon after a rebuild, count only the index as savings. Otherwise, each burst of large values would cause a pause.
  const countedBytes = callsSinceRebuild < COOLDOWN_CALLS ? indexBytesOf(keyspace) - emptyIndexBytes : savedBytes;
  return isWithinLimits && Math.min(savedBytes, countedBytes) >= copyCount * LONG_REBUILD.minSavedBytesPerCopy;
}
