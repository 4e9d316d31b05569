/**
 * Whether an entry with this expiry time does not exist any more at `nowMs`. The time 0 means that it never expires.
 */
export function hasExpired(expiresAtMs: number, nowMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= nowMs;
}
