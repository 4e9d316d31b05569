import { collectionTypeOf } from '@dcache/base';
import type { Found } from '@dcache/protocol/commands';
import { hasExpired, type Store } from '@dcache/store';
import { type FindView, foundOf, storedOf } from './found.js';

/**
 * An entry, or undefined if it has expired by the clock of this node, which can be before the log removes it. A hash with such fields
 * becomes another object without them. `toleratedMs` is the time for which both are still returned.
 */
export function unlessExpired<Entry extends Pick<Found, 'expiresAtMs' | 'collection'>>(
  found: Entry | undefined,
  nowMs: () => number,
  toleratedMs = 0,
): Entry | undefined {
  // Most entries never expire, so the clock is not read.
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

/** The view of a key for a fast path. With `nowMs`, an entry that has expired by the clock of this node is missing. */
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
