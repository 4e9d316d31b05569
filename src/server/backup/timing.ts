import type { ResolvedOptions } from '../config/settings/options.ts';

type Settings = Pick<ResolvedOptions, 'backupIntervalMs' | 'backupMaxAgeMs' | 'backupTakeoverMs'>;

/** The backup's interdependent intervals and timeouts, in milliseconds. */
export interface Timing {
  /**
   * Upload interval. At most half of `--backup-max-age`, so that a healthy object store never causes rejected writes.
   */
  readonly uploadMs: number;
  /** Polling interval for handover requests. A deployment may be delayed by up to this long. */
  readonly pollMs: number;
  /** Polling interval for everything else while idle. It is longer because each read costs money. */
  readonly idlePollMs: number;
  /**
   * Interval of a standby's probes and of the writer's heartbeats. It is short enough that one lost probe or heartbeat
   * causes no failover.
   */
  readonly signalMs: number;
  /** Lease duration. It ends before a standby's failover timeout, even if their clock rates differ by 10%. */
  readonly leaseMs: number;
  /** Interval between checks that this process and its followers are running. */
  readonly tickMs: number;
  /** How long requests wait for an expired lease to be renewed through the object store. */
  readonly confirmMs: number;
  /** The maximum time that a member takes, after losing its leader, to give up on an election and send a probe. */
  readonly probeDueMs: number;
  /** How long an object store request may go unanswered before it is sent again. */
  readonly stalledMs: number;
  /** A leader that cannot reach the object store tries to step down after this time, well before its lease expires. */
  readonly stepDownMs: number;
  /** The failover timeout. */
  readonly takeoverMs: number;
}

function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(value, max));
}

/** Derives all intervals and timeouts from the backup options. */
export function timingOf({ backupIntervalMs, backupMaxAgeMs, backupTakeoverMs: takeoverMs }: Settings): Timing {
  // A maximum age of 0 means that there is no limit.
  const uploadMs = Math.min(backupIntervalMs, backupMaxAgeMs / 2 || backupIntervalMs);
  const signalMs = takeoverMs / 4;
  const pollMs = Math.min(backupIntervalMs, signalMs, 1_000);
  return {
    uploadMs,
    pollMs,
    idlePollMs: Math.min(signalMs, 2_500),
    signalMs,
    leaseMs: 0.9 * takeoverMs,
    tickMs: clamp(takeoverMs / 25, 25, 1_000),
    confirmMs: 4_000,
    probeDueMs: 10_000,
    stalledMs: clamp(takeoverMs / 10, 250, 1_000),
    stepDownMs: clamp(0.4 * takeoverMs, 1_000, 4_000),
    takeoverMs,
  };
}
