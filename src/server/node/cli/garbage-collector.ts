import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { currentHost, totalLentLargeBytes } from '#base';
import { defaultGrowthPercent, growthForLargeValues } from './heap-growth.ts';

const growthFlag = (percent: number): string => `--heap-growing-percent=${percent}`;

/** The V8 flags to set, keyed by flag name (docs/design/store.md#garbage-collection). */
const flags: Readonly<Record<string, string>> = {
  // All writes in a batch are live at the same time, so V8 would mistake their objects for long-lived data.
  'allocation-site-pretenuring': '--no-allocation-site-pretenuring',
  // The heap is small, because values are stored off-heap. By default, 8 MB of new buffers would trigger a full
  // collection.
  'heap-growing-percent': growthFlag(defaultGrowthPercent),
};

/** The limit for each half of the young generation. */
const semiSpaceBytes = 8 * 1_048_576;
/**
 * A node counts as transferring large values if it uses this many bytes of large buffers between two full collections.
 */
const largeTrafficBytes = 4 * 1_048_576;
/** Reading the memory limit is expensive, and the limit rarely changes. */
const limitMaxAgeMs = 60_000;

/** Returns the flags to set, excluding those that the user has already passed to Node.js. */
export function collectorFlags(nodeArguments: readonly string[]): readonly string[] {
  const userFlags = nodeArguments.join(' ').replaceAll('_', '-');
  return Object.entries(flags).flatMap(([name, flag]) => (userFlags.includes(name) ? [] : [flag]));
}

/**
 * Tunes the garbage collector for a node. This affects the whole process, so only the `dcache` executable may call it.
 * Call it after startup, because Node.js loads its built-in modules more slowly once a flag has changed.
 */
export function tuneGarbageCollector(readLimitBytes: () => number): void {
  if ('bun' in process.versions) return;
  const userFlags = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''];
  const ownFlags = collectorFlags(userFlags);
  for (const flag of ownFlags) setFlagsFromString(flag);
  if (ownFlags.includes(growthFlag(defaultGrowthPercent))) adaptHeapGrowth(readLimitBytes);
  if (!userFlags.some((flag) => /(semi|new)[-_]space/.test(flag))) limitYoungGeneration();
}

/** After each full collection, chooses the heap growth that suits the traffic since the previous one. */
function adaptHeapGrowth(readLimitBytes: () => number): void {
  let lentBytesAtLastCollection = totalLentLargeBytes();
  let cachedLimit = { bytes: 0, expiresAtMs: 0 };
  const chooseGrowth = (): number => {
    if (totalLentLargeBytes() - lentBytesAtLastCollection < largeTrafficBytes) return defaultGrowthPercent;
    const nowMs = performance.now();
    if (nowMs > cachedLimit.expiresAtMs) cachedLimit = { bytes: readLimitBytes(), expiresAtMs: nowMs + limitMaxAgeMs };
    const heapBytes = getHeapStatistics().used_heap_size;
    return growthForLargeValues({ heapBytes, limitBytes: cachedLimit.bytes, hostBytes: currentHost().memoryBytes });
  };
  new PerformanceObserver((list) => {
    const kinds = list
      .getEntries()
      .map((entry) => (entry as { readonly detail?: { readonly kind: number } }).detail?.kind);
    if (!kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) return;
    setFlagsFromString(growthFlag(chooseGrowth()));
    lentBytesAtLastCollection = totalLentLargeBytes();
  }).observe({ entryTypes: ['gc'] });
}

/**
 * Caps the young generation by setting its growth factor to 1 once it is large enough. V8 reads the size limit only at
 * startup, but reads the growth factor at each collection.
 */
function limitYoungGeneration(): void {
  let mayGrow = true;
  const updateGrowthFactor = (): void => {
    const youngSpace = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    // The size doubles, and page headers make the usable part slightly smaller than a power of two.
    const isSmall = !youngSpace || youngSpace.space_used_size + youngSpace.space_available_size < 0.7 * semiSpaceBytes;
    if (isSmall !== mayGrow) setFlagsFromString(`--semi-space-growth-factor=${isSmall ? 2 : 1}`);
    mayGrow = isSmall;
  };
  updateGrowthFactor();
  new PerformanceObserver(updateGrowthFactor).observe({ entryTypes: ['gc'] });
}
