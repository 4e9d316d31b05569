const mib = 1_048_576;

/** How much the heap may grow between two full collections, in percent. */
export const defaultGrowthPercent = 100;
const maxGrowthPercent = 300;
/** The maximum amount of extra garbage that a higher growth percentage may allow. */
const extraBytes = 40 * mib;
/** Below this memory limit, the sizing rule in docs/sizing.md leaves no room for `extraBytes`. */
const minLimitBytes = 64 * mib;
/** The memory budgeted for the process itself, in addition to twice the memory limit. */
const plannedOverheadBytes = 160 * mib;
/** Buffers are freed late, so a durable node's peak memory can rise by almost twice `extraBytes`. */
const requiredSpareBytes = 3 * extraBytes;

export interface MemorySituation {
  /** Heap usage after a full collection. */
  readonly heapBytes: number;
  /** The cache's memory limit. */
  readonly limitBytes: number;
  /** The memory of the machine or container. */
  readonly hostBytes: number;
}

/**
 * Returns the heap growth for a node that transfers large values. V8 counts their buffers toward the growth of the
 * heap, so with the default, full collections would take a third of the CPU time.
 */
export function growthForLargeValues({ heapBytes, limitBytes, hostBytes }: MemorySituation): number {
  const hasSpareMemory =
    limitBytes >= minLimitBytes && hostBytes >= 2 * limitBytes + plannedOverheadBytes + requiredSpareBytes;
  if (!hasSpareMemory) return defaultGrowthPercent;
  return Math.min(maxGrowthPercent, defaultGrowthPercent + Math.floor((100 * extraBytes) / heapBytes));
}
