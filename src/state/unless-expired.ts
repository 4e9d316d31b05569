import { collectionTypeOf } from '#base';
import type { Found } from '#protocol/commands';
import { hasExpired, type Store } from '#store';
import { type FindView, foundOf, storedOf } from './found.ts';

/**
 * Hides data that has expired by this node's clock but that the log has not removed yet. Returns undefined for an
 * expired entry, and a filtered view for a hash with expired fields. `toleratedMs` is a grace period for both.
 */
export function unlessExpired<Entry extends Pick<Found, 'expiresAtMs' | 'collection'>>(
  found: Entry | undefined,
  nowMs: () => number,
  toleratedMs = 0,
): Entry | undefined {
  // Avoid reading the clock in the common case of an entry that never expires.
  if (!found || (found.expiresAtMs === 0 && !found.collection?.expiring)) return found;
  const timeMs = nowMs() - toleratedMs;
  if (hasExpired(found.expiresAtMs, timeMs)) return undefined;
  const collection = found.collection?.asOf(timeMs);
  if (collection === found.collection) return found;
  // Only a `Found` has a collection.
  return collection!.size === 0
    ? undefined
    : (foundOf({ ...storedOf(found as Entry & Found), collection }) as Entry & Found);
}

/**
 * Looks up a value without copying it, and records a miss. Returns `ask` for a collection, which needs the general read
 * path. If `nowMs` is given, entries that have expired by that clock count as missing.
 */
export function viewIn(
  store: Pick<Store, 'view' | 'noteMiss'>,
  key: Uint8Array,
  nowMs?: () => number,
): ReturnType<FindView> {
  const found = store.view(key);
  if (!found) store.noteMiss(key);
  if (found && collectionTypeOf(found.flags) !== undefined) return 'ask';
  return nowMs ? unlessExpired(found, nowMs) : found;
}
