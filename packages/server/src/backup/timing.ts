import type { ResolvedOptions } from '../settings/options.js';

/** The times of a backup that depend on each other, in milliseconds. */
export interface Timing {
  /** Between two uploads. At most half of `--backup-max-age`, so that a working storage never causes a refusal. */
  readonly uploadMs: number;
  /** Between two reads of the request. A deployment waits for it. */
  readonly pollMs: number;
  /** Between two reads of all else, while nothing has happened. Each read costs money. */
  readonly idlePollMs: number;
  /** Between two probes, and between two heartbeats. One of them may fail without an effect. */
  readonly signalMs: number;
  /** Ends before a standby reaches the failover timeout, also if the speeds of their clocks differ by a tenth. */
  readonly leaseMs: number;
  /** Between two checks whether the process and its followers run. */
  readonly tickMs: number;
  /** Requests wait this long for the object store to renew a lease that has expired. */
  readonly confirmMs: number;
  /** A member that has lost its leader has given up on an election and sent its first probe within this time. */
  readonly probeDueMs: number;
  /** A request to the object store is sent again after this time. */
  readonly stalledMs: number;
  /** A leader without the object store looks for a successor after this time, well before its lease expires. */
  readonly stepDownMs: number;
  /** The failover timeout. */
  readonly takeoverMs: number;
}

export function timingOf({ backupIntervalMs, backupMaxAgeMs, backupTakeoverMs: takeoverMs }: ResolvedOptions): Timing {
  const uploadMs = Math.min(backupIntervalMs, backupMaxAgeMs / 2 || backupIntervalMs);
  const signalMs = takeoverMs / 4;
  const pollMs = Math.min(backupIntervalMs, signalMs, 1_000);
  return {
    uploadMs,
    pollMs,
    idlePollMs: Math.min(signalMs, 2_500),
    signalMs,
    leaseMs: 0.9 * takeoverMs,
    tickMs: Math.max(25, Math.min(takeoverMs / 25, 1_000)),
    confirmMs: 4_000,
    probeDueMs: 10_000,
    stalledMs: Math.max(250, Math.min(takeoverMs / 10, 1_000)),
    stepDownMs: Math.max(1_000, Math.min(0.4 * takeoverMs, 4_000)),
    takeoverMs,
  };
}
