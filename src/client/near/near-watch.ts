import type { WatchUpdate } from '#protocol';
import type { NearCache } from './near.ts';
import { nameOf } from './near-store.ts';

/**
 * The cache is bypassed after the server has been silent for this many milliseconds. The server sends a message every 2
 * seconds.
 */
export const silenceMs = 5_000;

/** Updates a near cache with the changes of a watch, until the watch ends. */
export async function followWatch(near: NearCache, updates: AsyncIterable<WatchUpdate>): Promise<void> {
  for await (const { changes, hasGap } of updates) {
    // Changes may be missing after a compaction or a long silence, so no cached value can be trusted.
    if (hasGap || !near.isFresh) near.forgetAll();
    for (const { kind, key, revision } of changes) {
      if (kind === 'clear') near.forgetAll();
      // Drop cached values older than the change. An expiry or eviction has the revision of the removed entry itself,
      // so that revision must be dropped too.
      else near.forget(nameOf(key), kind === 'expired' || kind === 'evicted' ? revision + 1 : revision);
    }
    near.extend(near.now(), silenceMs);
  }
}
