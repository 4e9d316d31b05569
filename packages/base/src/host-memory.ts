/** The one budget from which caches and limits take their sizes (ADR 171). Replicated state must not depend on it. */

/** Loaded on demand, because most users of this package never ask. */
const v8 = () => process.getBuiltinModule('node:v8');

const machineBytes = (): number => process.getBuiltinModule('node:os').totalmem() || Number.POSITIVE_INFINITY;

let budget: number | undefined;
let collect: ((options?: object) => void) | undefined;

/** The memory limit of the container or service, in bytes. Infinity or a huge number without one. */
export function containerBytes(): number {
  return process.constrainedMemory?.() || Number.POSITIVE_INFINITY;
}

/** The limit for long-lived objects. That of V8 includes the young generation, which can be the larger part. */
function oldHeapBytes(): number {
  // Bun has no V8, and derives this number from the present size.
  if (process.versions['bun']) return Number.POSITIVE_INFINITY;
  const mib = 1_048_576;
  const youngMib = process.getBuiltinModule('node:worker_threads').resourceLimits?.maxYoungGenerationSizeMb ?? 0;
  const flags = `${process.env['NODE_OPTIONS']} ${process.execArgv.join(' ')}`;
  const givenMib = Number(/.*--max[-_]old[-_]space[-_]size=(\d+)/.exec(flags)?.[1]) || Number.POSITIVE_INFINITY;
  return Math.max(32 * mib, Math.min(givenMib * mib, v8().getHeapStatistics().heap_size_limit - youngMib * mib));
}

/**
 * A part of the memory budget, and at most `maxBytes`. The budget is the size of the container or machine, or twice
 * the heap limit of this thread if that is less.
 */
export function memoryShare(fraction: number, maxBytes: number = Number.POSITIVE_INFINITY): number {
  budget ??= Math.min(containerBytes(), machineBytes(), 2 * oldHeapBytes());
  return Math.min(maxBytes, Math.floor(budget * fraction));
}

/**
 * Whether a large request may continue to allocate. It must leave room to encode and apply its result, because V8 ends
 * the process when the heap is full. Collects garbage before it says no.
 */
export function hasHeapRoom(): boolean {
  if (process.versions['bun']) return true;
  const usedBytes = (): number => v8().getHeapStatistics().used_heap_size;
  if (usedBytes() < memoryShare(0.33)) return true;
  collectGarbage();
  // With the same threshold, a request just below it would cause a collection at each check.
  return usedBytes() < memoryShare(0.28);
}

/**
 * Calls the `gc` function of V8. Normally, Node.js provides it only with a flag at the start. With `compacts`, recent
 * versions also return the free pages of the heap, which takes several times as long.
 */
export function collectGarbage(compacts = false): void {
  // All threads share the flag, so another one can reset it too early.
  for (let tries = 0; !collect && tries < 3; tries++) {
    v8().setFlagsFromString('--expose-gc');
    collect = process.getBuiltinModule('node:vm').runInNewContext('globalThis.gc') as typeof collect;
    v8().setFlagsFromString('--no-expose-gc');
  }
  if (compacts) collect?.({ type: 'major', execution: 'sync', flavor: 'last-resort' });
  else collect?.();
}
