import type { MuxStats } from '@dcache/mux';

/** The counters of a port. */
export interface PortStats extends MuxStats {
  /** Undefined without `--io-threads`. */
  readonly threads?: {
    /** The number of I/O threads that get new connections. */
    readonly serving: number;
    /** Client connection counts: first for the main thread, then for each I/O thread. */
    readonly clients: readonly number[];
  };
}

/** The sum of the counters of several ports, or of the threads that share one. */
export function sumOfPorts(all: readonly MuxStats[]): MuxStats {
  const sum = (select: (port: MuxStats) => number): number => all.reduce((total, port) => total + select(port), 0);
  const names = new Set(all.flatMap(({ accepted }) => Object.keys(accepted)));
  return {
    open: sum(({ open }) => open),
    accepted: Object.fromEntries([...names].map((name) => [name, sum(({ accepted }) => accepted[name] ?? 0)])),
    refused: sum(({ refused }) => refused),
    timedOut: sum(({ timedOut }) => timedOut),
    dropped: sum(({ dropped }) => dropped),
  };
}
