/** Whether an expiry time has passed at `nowMs`. An expiry time of 0 means never. */
export function hasExpired(expiresAtMs: number, nowMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= nowMs;
}
