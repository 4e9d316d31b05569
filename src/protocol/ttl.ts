/** Returns an entry's remaining TTL in milliseconds (at least 1), or 0 if it never expires. */
export function ttlLeft(expiresAtMs: number, nowMs: number): number {
  return expiresAtMs === 0 ? 0 : Math.max(1, expiresAtMs - nowMs);
}
