/** Measures the host and the heap. `limits.ts` derives all sizes from the result. */

import { cgroupBytes } from './cgroup.ts';
import { type Host, type HostLimits, limitsFor } from './limits.ts';

/** Loaded on demand, because most users of this package never need it. */
const v8 = () => process.getBuiltinModule('node:v8');

const machineBytes = (): number => process.getBuiltinModule('node:os').totalmem() || Number.POSITIVE_INFINITY;

const mib = 1_048_576;

let host: Host | undefined;
let limits: HostLimits | undefined;
let ownsHeap = false;
let collect: ((options?: object) => void) | undefined;

/** Returns the host's memory and heap sizes, measured on this thread's first call. */
export function currentHost(): Host {
  host ??= { memoryBytes: Math.min(containerBytes(), machineBytes()), heapBytes: oldHeapBytes() };
  return host;
}

export function hostLimits(): HostLimits {
  limits ??= limitsFor(currentHost());
  return limits;
}

/** The memory limit of the container or service, in bytes. Infinity or a huge number if there is no limit. */
export function containerBytes(): number {
  return cgroupBytes(readOrEmpty, process.constrainedMemory?.() ?? 0);
}

function readOrEmpty(path: string): string {
  try {
    return process.platform === 'linux' ? process.getBuiltinModule('node:fs').readFileSync(path, 'utf8') : '';
  } catch {
    return '';
  }
}

/**
 * Returns the size limit of the old generation. V8's reported limit includes the young generation, which can be the
 * larger part.
 */
function oldHeapBytes(): number {
  // Bun does not use V8, and its reported limit merely follows the current heap size.
  if (process.versions['bun']) return Number.POSITIVE_INFINITY;
  const youngMib = process.getBuiltinModule('node:worker_threads').resourceLimits?.maxYoungGenerationSizeMb ?? 0;
  const reportedBytes = v8().getHeapStatistics().heap_size_limit - youngMib * mib;
  const minBytes = 32 * mib;
  return Math.max(minBytes, Math.min(configuredOldBytes(), reportedBytes));
}

/** Returns the limit that Node.js's flags set for the old generation, or Infinity. A percentage takes precedence. */
function configuredOldBytes(): number {
  const flags = `${process.env['NODE_OPTIONS']} ${process.execArgv.join(' ')}`.replaceAll('_', '-');
  // The greedy `.*` selects a flag's last occurrence, which is the one that takes effect.
  const percent = Number(/.*--max-old-space-size-percentage[= ]+"?([\d.]+)/.exec(flags)?.[1]);
  const memoryBytes = Math.min(machineBytes(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  const sizeMib =
    Math.floor((memoryBytes * percent) / 100 / mib) || Number(/.*--max-old-space-size=(\d+)/.exec(flags)?.[1]);
  return sizeMib * mib || Number.POSITIVE_INFINITY;
}

/** Declares that this thread runs nothing but a node, so all heap usage can be attributed to the node. */
export function claimHeap(): void {
  ownsHeap = true;
}

/**
 * Whether a large request may continue to allocate. It must leave room to encode and apply its result, because V8 ends
 * the process when the heap is full. If the heap usage is high, collects garbage first, whatever the result. Always
 * true unless `claimHeap` was called, because the size of an application's heap says nothing about a request.
 */
export function hasHeapRoom(): boolean {
  if (!ownsHeap || process.versions['bun']) return true;
  const usedBytes = (): number => v8().getHeapStatistics().used_heap_size;
  if (usedBytes() < hostLimits().collectHeapBytes) return true;
  collectGarbage();
  return usedBytes() < hostLimits().fullHeapBytes;
}

/**
 * Collects all garbage. If `shouldCompact` is set, recent versions of V8 also release free heap pages, which takes
 * several times as long.
 */
export function collectGarbage(shouldCompact = false): void {
  if (shouldCompact) collector()?.({ type: 'major', execution: 'sync', flavor: 'last-resort' });
  else collector()?.();
}

/** Collects only recently created objects and buffers, which takes about a millisecond. */
export function collectYoungGarbage(): void {
  collector()?.({ type: 'minor' });
}

/** Returns V8's `gc` function, which Node.js normally exposes only through a startup flag. */
function collector(): typeof collect {
  // Retry, because the flag is process-wide and another thread may reset it before it takes effect here.
  for (let tries = 0; !collect && tries < 3; tries++) {
    v8().setFlagsFromString('--expose-gc');
    collect = process.getBuiltinModule('node:vm').runInNewContext('globalThis.gc') as typeof collect;
    v8().setFlagsFromString('--no-expose-gc');
  }
  return collect;
}
