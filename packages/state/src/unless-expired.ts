import { hasExpired } from '@dcache/store';

/**
 * An entry, or undefined if it has expired by the clock of this node, which can be before the log removes it. `toleratedMs` is
 * the time for which such an entry is still returned.
 */
export function unlessExpired<Entry extends { readonly expiresAtMs: number }>(
  found: Entry | undefined,
  nowMs: () => number,
  toleratedMs = 0,
): Entry | undefined {
  // Most entries never expire, so the clock is not read.
  if (!found || found.expiresAtMs === 0) return found;
  return hasExpired(found.expiresAtMs, nowMs() - toleratedMs) ? undefined : found;
}
