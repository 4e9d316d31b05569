import type { NeedsCheck } from '#state';
import type { RespCache } from '../node/cache.ts';

/**
 * Decides which keys need revision checks. No write can come between a task and its log entry, but that entry may
 * itself first evict keys from an overfull store or remove expired fields. Only keys that this can affect need a check
 * (docs/design/scripts.md#from-a-script-to-a-log-entry).
 */
export function createCheckFilter({ store, usage, eviction }: RespCache, nowMs: number): NeedsCheck {
  const stats = eviction === 'none' ? undefined : usage.stats();
  const mayEvict = stats !== undefined && stats.liveBytes > stats.maxBytes;
  const mayExpire = (store.nextExpiryMs() ?? Number.POSITIVE_INFINITY) <= nowMs;
  return (key, found) => {
    // The task sees a hash as absent if all its fields have expired, but the entry may remove only some of them.
    if (!found) return mayExpire && store.peekMeta(key) !== undefined;
    return mayEvict || Boolean(found.collection?.expiring);
  };
}
