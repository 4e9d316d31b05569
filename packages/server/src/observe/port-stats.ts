import type { MuxStats } from '@dcache/mux';

/** The counters of a port. */
export interface PortStats extends MuxStats {
  /** Undefined without `--io-threads`. */
  readonly threads?: {
    /** The number of I/O threads that get new connections. */
    readonly serving: number;
    /** The connections of clients in the main thread, and then in each I/O thread. */
    readonly clients: readonly number[];
  };
}
