/** The load of a node in one interval of about a second. */
export interface Load {
  /** The share of the time in which the main thread did not wait for events, from 0 to 1. */
  readonly mainBusy: number;
  /** The processor time of this process, in cores. */
  readonly ownCores: number;
  /** The processor time that this process could have had in addition, in cores. */
  readonly freeCores: number;
  readonly requestsPerSecond: number;
  /** Whether the thread that was added last has had connections. */
  readonly isLastUsed: boolean;
}

/** How many I/O threads get new connections, and what the next decision has to remember. */
export interface Demand {
  /** For each thread that gets connections, the requests a second that the node served without it. */
  readonly ratesWithout: readonly number[];
  /** How often the share of the main thread in the new connections was reduced. */
  readonly reliefs: number;
  /** The intervals in succession in which the main thread needed more help, with their highest rate of requests. */
  readonly shortages: number;
  readonly shortageRate: number;
  /** The intervals in succession in which the last thread did not help. */
  readonly wastes: number;
  /** The intervals in which the last thread has helped. */
  readonly gains: number;
  /** The intervals that have to pass before a thread is added. */
  readonly pause: number;
  /** The threads in succession that were removed before they had proved useful. */
  readonly failures: number;
}

export const noDemand: Demand = {
  ...{ ratesWithout: [], reliefs: 0, shortages: 0, shortageRate: 0 },
  ...{ wastes: 0, gains: 0, pause: 0, failures: 0 },
};

/** A thread counts as saturated from this share of a core on. */
const saturated = 0.9;
/** Less free processor time does not make up for the messages between the threads. In cores. */
const minFreeCores = 0.3;
/** A thread is not needed if each of the others would be less busy than this without it. */
const relaxed = 0.7;
/** A thread helps if the node serves this many times the requests that it served without it. */
const minGain = 1.05;
/** Intervals in succession before a thread is added, and before one is removed. */
const addAfter = 3;
const removeAfter = 8;
/** A thread that has helped in fewer intervals has failed. The pause after it doubles with each failure. In intervals. */
const minGains = 5;
const firstPause = 30;
const longestPause = 960;
/** The connections that each I/O thread gets for one of the main thread: at first, and after each relief. */
const mainTurns = [1, 3, Number.POSITIVE_INFINITY];

/**
 * Decides after each interval how many I/O threads get new connections, at most `maxThreads`. A thread is added while the main
 * thread is saturated and a core is free. If that goes on and no thread can be added, the main thread gets fewer connections,
 * because the threads wait for it. A thread stays as long as the node serves more than it could without it.
 */
export function nextDemand(demand: Demand, load: Load, maxThreads: number): Demand {
  const threads = demand.ratesWithout.length;
  const isShort = load.mainBusy >= saturated && load.freeCores >= minFreeCores;
  // A thread without connections costs nothing. It waits for new ones as long as the shortage lasts.
  const isWasted = threads > 0 && !(load.isLastUsed ? helps(demand, load) : isShort);
  const wastes = isWasted ? demand.wastes + 1 : 0;
  if (wastes >= removeAfter) return withThreads(demand, threads - 1);
  const canAdd = threads < maxThreads && !isWasted;
  const canRelieve = threads > 0 && demand.reliefs < mainTurns.length - 1;
  const canAct = isShort && (threads === 0 || load.isLastUsed) && (canAdd || canRelieve);
  const shortages = canAct && demand.pause === 0 ? demand.shortages + 1 : 0;
  const shortageRate = shortages > 0 ? Math.max(demand.shortageRate, load.requestsPerSecond) : 0;
  const gains = demand.gains + Number(threads > 0 && load.isLastUsed && !isWasted);
  const next = { ...demand, gains, pause: Math.max(0, demand.pause - 1) };
  if (shortages < addAfter) return { ...next, shortages, shortageRate, wastes };
  if (!canAdd) return { ...next, reliefs: demand.reliefs + 1, shortages: 0, shortageRate: 0, wastes: 0 };
  return { ...noDemand, ratesWithout: [...demand.ratesWithout, shortageRate], failures: demand.failures };
}

/** The place of the I/O thread that gets the connection with this number. Undefined for the main thread. */
export function placeOf(number: number, threads: number, reliefs: number): number | undefined {
  if (threads === 0) return undefined;
  const every = mainTurns[reliefs]! * threads + 1;
  const at = number % every;
  return at === every - 1 ? undefined : at % threads;
}

/** Removes all threads but the first `threads`. */
export function withThreads(demand: Demand, threads: number): Demand {
  if (threads >= demand.ratesWithout.length) return demand;
  const failures = demand.gains < minGains ? demand.failures + 1 : 0;
  const pause = failures === 0 ? 0 : Math.min(longestPause, firstPause * 2 ** (failures - 1));
  return { ...noDemand, ratesWithout: demand.ratesWithout.slice(0, threads), failures, pause };
}

function helps({ ratesWithout }: Demand, { ownCores, requestsPerSecond }: Load): boolean {
  // Without the last thread, there are as many threads as the list is long: the main thread is one of them.
  return ownCores >= relaxed * ratesWithout.length && requestsPerSecond >= minGain * ratesWithout.at(-1)!;
}

/** Whether a machine has so many cores that threads serve from the start, because pools connect before the load comes. */
export function hasEnoughCores(cores: number, threads: number): boolean {
  return cores >= 4 && cores > threads;
}
