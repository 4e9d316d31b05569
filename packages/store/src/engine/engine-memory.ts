import type { Engine } from './engine.js';

/** Number of pages of deleted collections that `tidy` frees. This takes about a millisecond. */
const IDLE_PAGES = 2_000;
/** Number of segments that `tidy` moves to another slab. Each takes about 0.1 ms. */
const MOVED_SEGMENTS = 8;

/** The memory that the engine has taken from the system. */
export function allocatedBytesOf(engine: Engine): number {
  const { entries, arena, table, expiry, ghosts } = engine;
  const rows =
    entries.allocatedBytes +
    table.allocatedBytes +
    engine.content.allocatedBytes +
    expiry.allocatedBytes +
    engine.fieldExpiry.allocatedBytes +
    engine.history.allocatedBytes +
    ghosts.allocatedBytes;
  const free = engine.pools.reduce((sum, pool) => sum + pool.freeBytes, 0);
  return free + rows + arena.allocatedBytes + engine.collections.allocatedBytes + (engine.index?.allocatedBytes ?? 0);
}

/** Frees some memory of removed records, if there were no writes since the last call. */
export function tidy(engine: Engine): void {
  engine.collections.memory.compact(IDLE_PAGES);
  engine.arena.tidy();
  for (const pool of engine.pools) pool.compact(MOVED_SEGMENTS);
  engine.compactor.idle();
}
