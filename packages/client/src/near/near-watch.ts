import type { WatchedNews } from '@dcache/protocol';
import type { NearCache } from './near.js';
import { nameOf } from './near-store.js';

/**
 * The cache is bypassed after the server has been silent for this many milliseconds. The server sends a message every 2
 * seconds.
 */
export const silenceMs = 5_000;

/** Updates a near cache with the changes of a watch, until the watch ends. */
export async function followWatch(near: NearCache, updates: AsyncIterable<WatchedNews>): Promise<void> {
  for await (const { changes, isCompacted } of updates) {
    // After a long time without messages, changes may be missing.
    if (isCompacted || !near.isFresh) near.forgetAll();
    for (const { kind, key, revision } of changes) {
      if (kind === 'clear') near.forgetAll();
      // For an expired or evicted entry, the revision is that of the removed entry itself.
      else near.forget(nameOf(key), kind === 'expired' || kind === 'evicted' ? revision + 1 : revision);
    }
    near.extend(near.now(), silenceMs);
  }
}
