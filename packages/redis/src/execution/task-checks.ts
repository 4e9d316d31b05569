import type { NeedsCheck } from '@dcache/state';
import type { RespCache } from '../node/cache.js';

/**
 * No write comes between a task and its log entry. Only that entry itself can change a key first: it evicts keys of a
 * store that exceeds its limit, and removes expired fields. Other keys need no check (docs/design/scripts.md#from-a-script-to-a-log-entry).
 */
export function checksOfTasks({ store, usage, eviction }: RespCache, nowMs: number): NeedsCheck {
  const stats = eviction === 'none' ? undefined : usage.stats();
  const mayEvict = stats !== undefined && stats.liveBytes > stats.maxBytes;
  const mayExpire = (store.nextExpiryMs() ?? Number.POSITIVE_INFINITY) <= nowMs;
  return (key, found) => {
    // The task sees a hash as absent if all its fields have expired, but the entry may remove only some of them.
    if (!found) return mayExpire && store.peekMeta(key) !== undefined;
    return mayEvict || Boolean(found.collection?.expiring);
  };
}
