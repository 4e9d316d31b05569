import type { MuxStats } from '#mux';

/** The counters of a port. */
export interface PortStats extends MuxStats {
  /** Per-thread statistics. Undefined unless `--io-threads` is in use. */
  readonly threads?: {
    /** The number of I/O threads that are accepting new connections. */
    readonly serving: number;
    /** Client connection counts: first for the main thread, then for each I/O thread. */
    readonly clients: readonly number[];
  };
}

/** Sums the counters of several ports, or of the threads that share a port. */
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
