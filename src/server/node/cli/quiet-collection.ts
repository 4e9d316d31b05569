import type { Clock } from '#base';

const intervalMs = 5_000;
/** A process is quiet if it uses less than this share of a core. */
const maxQuietShare = 0.03;
/** Less growth does not justify a collection, which pauses the process for tens of milliseconds. */
const minGrowthBytes = 8 * 1_048_576;
/** The pause grows with the heap, and must stay far below the election timeout. */
const maxHeapBytes = 64 * 1_048_576;
const minCollectionIntervalMs = 60_000;

export interface ProcessMeters {
  /** The CPU time that the process has used. */
  readonly cpuMs: () => number;
  readonly residentBytes: () => number;
  readonly heapBytes: () => number;
}

/**
 * Calls `collect` when the process has grown and then become quiet. V8 shrinks an idle heap by itself only after a full
 * collection, and small writes rarely cause one (docs/design/store.md#garbage-collection).
 */
export function collectWhenQuiet(clock: Clock, meters: ProcessMeters, collect: () => void): void {
  let lastCpuMs = meters.cpuMs();
  let lowestBytes = meters.residentBytes();
  let collectedAtMs = Number.NEGATIVE_INFINITY;
  clock.every(intervalMs, () => {
    const isQuiet = meters.cpuMs() - lastCpuMs < maxQuietShare * intervalMs;
    const bytes = meters.residentBytes();
    lowestBytes = Math.min(lowestBytes, bytes);
    const isDue =
      bytes - lowestBytes >= minGrowthBytes && clock.monotonicMs() - collectedAtMs >= minCollectionIntervalMs;
    if (isQuiet && isDue && meters.heapBytes() <= maxHeapBytes) {
      collect();
      collectedAtMs = clock.monotonicMs();
      lowestBytes = meters.residentBytes();
    }
    lastCpuMs = meters.cpuMs();
  });
}
