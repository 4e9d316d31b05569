import type { RaftErrorCode } from '#raft';
import type { RunResult } from '../raft/run.ts';
import type { Recording } from '../recording.ts';
import type { DriverFault } from './faults.ts';
import type { DriverMutation } from './mutation.ts';

export interface DriverRunOptions {
  readonly seed: number;
  /** Maximum number of stored trace lines. Default 0. */
  readonly traceLines?: number;
  /** Records the run. Default: none. */
  readonly recording?: Recording | undefined;
  /** Virtual duration of the phase with faults. Default 60000. */
  readonly durationMs?: number;
  /** Number of nodes. At most five of them vote. Default: random. */
  readonly size?: number;
  /** Default: random. */
  readonly isDurable?: boolean;
  /** Whether the eviction policy is `none`, so that the survivors of a lost majority keep their keys. Default false. */
  readonly neverEvicts?: boolean;
  /** Whether healthy members are replaced sometimes. Default true. */
  readonly isRestless?: boolean;
  /** The possible faults. One that is listed several times is more frequent. Default: random. */
  readonly faults?: readonly DriverFault[];
  /** The longest pauses of processes during an `exodus`. Each one selects a value. Default: up to two seconds. */
  readonly overloadPausesMs?: readonly number[];
  /** Maximum time between two faults. Default: random. */
  readonly faultEveryMs?: number;
  /** Whether many Redis connections send commands without waiting for replies. Default: a few, in some runs. */
  readonly hasPipelines?: boolean;
  /** Whether all clocks show the real time. Default: in one of four runs. */
  readonly hasRightClocks?: boolean;
  /** Default: none. */
  readonly mutation?: DriverMutation | undefined;
}

export interface DriverRunResult extends Omit<RunResult, 'summary'> {
  readonly summary: {
    readonly size: number;
    readonly isDurable: boolean;
    readonly usesLease: boolean;
    /** Virtual duration of the run. */
    readonly simulatedSeconds: number;
    readonly operations: number;
    readonly faults: number;
    readonly crashes: number;
    readonly changes: number;
    readonly snapshots: number;
    /** Number of events by name: each fault, `election`, `snapshot`, `membership change`, `transfer` and others. */
    readonly counts: ReadonlyMap<string, number>;
    /** Number of refused proposals by error code. */
    readonly told: Readonly<Partial<Record<RaftErrorCode, number>>>;
    /** Number of published messages. */
    readonly published: number;
    readonly delivered: number;
    readonly dropped: number;
  };
}
