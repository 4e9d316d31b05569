import type { RecentWait } from '#base';

/** A wait explains a request if it covers this share of it. A write can span two appends, and only one is remembered. */
const minShare = 1 / 3;

/** Returns what the node was waiting for during a request that ran from `startMs` to `endMs`, if anything. */
export function causeAmong(
  waits: Readonly<Record<string, RecentWait | undefined>>,
  startMs: number,
  endMs: number,
): string | undefined {
  return Object.keys(waits).find(
    (cause) => (waits[cause]?.overlapMs(startMs, endMs) ?? 0) > minShare * (endMs - startMs),
  );
}
