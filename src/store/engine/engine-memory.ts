import { MIN_INDEX_BYTES } from '../sharing/shared-layout.ts';
import type { Engine } from './engine.ts';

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

/** Returns the total memory that the engine has allocated. */
export function allocatedBytesOf(engine: Engine): number {
  const free = engine.pools.reduce((sum, pool) => sum + pool.freeBytes, 0);
  return free + indexBytesOf(engine) + engine.arena.allocatedBytes + engine.collections.allocatedBytes;
}

/** Returns the memory of the index, which is everything except records, collections and free segments. */
function indexBytesOf(engine: Engine): number {
  return (
    engine.entries.allocatedBytes +
    engine.table.allocatedBytes +
    engine.contentHash.allocatedBytes +
    engine.expiry.allocatedBytes +
    engine.fieldExpiry.allocatedBytes +
    engine.periods.allocatedBytes +
    engine.history.allocatedBytes +
    engine.ghosts.allocatedBytes +
    engine.indexPool.freeBytes +
    (engine.index?.allocatedBytes ?? 0)
  );
}

/** Reclaims some unused memory. Records are compacted only if there have been no writes since the last call. */
export function tidy(engine: Engine): void {
  engine.collections.memory.compact(PAGES_PER_TIDY);
  engine.arena.tidy();
  for (const pool of engine.pools) pool.compact(SEGMENTS_PER_TIDY);
  engine.compactor.runIfIdle();
}

/**
 * Whether to copy the remaining entries to a new engine, which happens in one blocking step. The entry table never
 * shrinks, so this is the only way to reclaim its memory. `callsSinceRebuild` counts the calls to `tidy`.
 */
export function isWorthRebuilding(engine: Engine, callsSinceRebuild: number): boolean {
  const { entries, ghosts, liveBytes, local, collections } = engine;
  if (collections.memory.usedPages > MAX_QUICK_COPIES) return false;
  const emptyIndexBytes = local.sharing ? MIN_INDEX_BYTES : 0;
  // Estimate generously what a new engine would allocate: a few partly filled segments, the entries, and the ghosts
  // (fingerprints of recently evicted keys).
  const neededBytes = emptyIndexBytes + 4 * local.segmentBytes + 2 * liveBytes + 1.5 * ghosts.allocatedBytes;
  const savedBytes = allocatedBytesOf(engine) - neededBytes;
  if (savedBytes <= MIN_SAVED_BYTES) return false;
  if (entries.count <= MAX_QUICK_COPIES) return true;
  const copyCount = entries.count + ghosts.size;
  const isWithinLimits = copyCount <= LONG_REBUILD.maxCopies && liveBytes <= LONG_REBUILD.maxLiveBytes;
  // Soon after a rebuild, count only the index as savings. Otherwise, each burst of large values would cause a pause.
  const countedBytes = callsSinceRebuild < COOLDOWN_CALLS ? indexBytesOf(engine) - emptyIndexBytes : savedBytes;
  return isWithinLimits && Math.min(savedBytes, countedBytes) >= copyCount * LONG_REBUILD.minSavedBytesPerCopy;
}
