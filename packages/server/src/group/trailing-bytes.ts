import { hostLimits } from '@dcache/base';

const mebibyte = 1_048_576;

/**
 * The limit for the applied entries that a log keeps for followers that lag, in bytes. In memory it must fit into the plan of the
 * node. It grows with the cache, because a follower needs the entries that are written while it receives a snapshot.
 */
export function trailingBytesOf(maxBytes: number, inMemory: boolean): number {
  if (!inMemory) return 64 * mebibyte;
  return Math.min(64 * mebibyte, Math.max(hostLimits().tables.trailingLogBytes, Math.floor(maxBytes / 8)));
}
