import { readFileSync } from 'node:fs';
import { availableParallelism, cpus } from 'node:os';
import { performance } from 'node:perf_hooks';
import type { Load } from './thread-demand.js';

/** What the system tells about its processors. */
export interface Machine {
  /** The cores that this process may use, after its affinity and the quota of its cgroup. */
  cores(): number;
  /** The text of a file. Undefined if there is none. */
  read(path: string): string | undefined;
  /** As `os.cpus`. */
  cpus(): readonly { readonly times: { readonly idle: number } }[];
}

export const thisMachine: Machine = {
  cores: () => availableParallelism(),
  read: (path) => {
    try {
      return readFileSync(path, 'latin1');
    } catch {
      return undefined;
    }
  },
  cpus: () => cpus(),
};

/** Counters that only increase. */
export interface Counters {
  readonly requests: number;
  readonly nowMs: number;
  /** The time in which the main thread did not wait for events. */
  readonly mainMs: number;
  /** The processor time of this process. */
  readonly ownMs: number;
  /** The result of `idleMsOf`. */
  readonly idleMs: number | undefined;
}

export type MeasuredLoad = Omit<Load, 'isLastUsed'>;

/** Below this load, the main thread needs no help, and the meter reads no files. */
const minBusy = 0.5;
/** The unit of `/proc/stat`, in milliseconds. */
const tickMs = 10;

/** Measures the load from one call to the next. */
export class LoadMeter {
  #last: Counters = countersNow(0);

  /** `requests` is their number since the start. */
  measure(requests: number): MeasuredLoad {
    const [before, now] = [this.#last, countersNow(requests)];
    const isBusy = now.mainMs - before.mainMs >= minBusy * (now.nowMs - before.nowMs);
    this.#last = isBusy ? { ...now, idleMs: idleMsOf(thisMachine) } : now;
    return loadBetween(before, this.#last, isBusy ? thisMachine.cores() : 0);
  }
}

function countersNow(requests: number): Counters {
  const { user, system } = process.cpuUsage();
  const mainMs = performance.eventLoopUtilization().active;
  return { requests, nowMs: performance.now(), mainMs, ownMs: (user + system) / 1_000, idleMs: undefined };
}

/** Free is what the machine leaves idle, as far as the limit of this process allows. If that is unknown, nothing is free. */
export function loadBetween(before: Counters, after: Counters, cores: number): MeasuredLoad {
  const ms = after.nowMs - before.nowMs;
  const ownCores = (after.ownMs - before.ownMs) / ms;
  const idleCores = before.idleMs === undefined || after.idleMs === undefined ? 0 : (after.idleMs - before.idleMs) / ms;
  const freeCores = Math.max(0, Math.min(idleCores, cores - ownCores));
  const requestsPerSecond = ((after.requests - before.requests) * 1_000) / ms;
  return { mainBusy: (after.mainMs - before.mainMs) / ms, ownCores, freeCores, requestsPerSecond };
}

/**
 * The time for which the cores that this process may run on have been idle, in milliseconds. Undefined if the system does not tell
 * it. On Linux, `os.cpus` would also read the frequency of each core, which takes milliseconds on large machines.
 */
export function idleMsOf(machine: Machine): number | undefined {
  const lines = [...(machine.read('/proc/stat') ?? '').matchAll(/^cpu(\d+) \d+ \d+ \d+ (\d+) (\d+)/gm)];
  if (lines.length === 0) {
    const all = machine.cpus();
    return all.length === 0 ? undefined : all.reduce((sum, { times }) => sum + times.idle, 0);
  }
  const [, list] = /^Cpus_allowed_list:\s*(\S+)/m.exec(machine.read('/proc/self/status') ?? '') ?? [];
  const ranges = list?.split(',').map((range) => range.split('-').map(Number));
  const isAllowed = (core: number): boolean =>
    ranges?.some(([first = 0, last = first]) => core >= first && core <= last) ?? true;
  const allowed = lines.filter(([, core]) => isAllowed(Number(core)));
  // A container can have a file in which its cores have other numbers.
  const own = allowed.length > 0 ? allowed : lines;
  return own.reduce((sum, [, , idle, waiting]) => sum + (Number(idle) + Number(waiting)) * tickMs, 0);
}
