import { hostLimits } from '#base';

const maxTrailingBytes = 64 * 1_048_576;

/**
 * Returns how many bytes of applied entries the log retains for lagging followers. An in-memory log must fit the node's
 * memory budget. Its limit grows with the cache size, because a follower needs the entries that are written while it is
 * receiving a snapshot.
 */
export function trailingBytesOf(maxBytes: number, inMemory: boolean): number {
  if (!inMemory) return maxTrailingBytes;
  return Math.min(maxTrailingBytes, Math.max(hostLimits().tables.trailingLogBytes, Math.floor(maxBytes / 8)));
}
