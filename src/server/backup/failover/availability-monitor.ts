import type { Availability } from '#protocol/commands';
import type { BackupContext } from '../backup-context.ts';
import type { LeaseState } from '../lease/writer-lease.ts';
import { reasons } from '../policy/failover-policy.ts';

/** The polling interval while clients are waiting. No event signals that a node has become ready. */
const pollIntervalMs = 50;

type LeaseSource = { checkLeaseState(): LeaseState };
interface Context extends Pick<BackupContext, 'clock'> {
  readonly replica: Pick<BackupContext['replica'], 'serving' | 'leaseTable'>;
  readonly lease: Pick<BackupContext['lease'], 'tick' | 'checkState' | 'checkExpired' | 'checkRemainingMs'>;
  readonly tasks: Pick<BackupContext['tasks'], 'signal' | 'wake'>;
  readonly changes: Pick<BackupContext['changes'], 'listen'>;
  readonly timing: { readonly tickMs: number };
}

/**
 * Tells the serving monitor whether the backup lets this node serve clients. This depends on the writer lease:
 * the period during which no other cluster can take over the backup.
 */
export class AvailabilityMonitor {
  readonly #context: Context;
  readonly #access: LeaseSource;
  readonly #compute: (lease: LeaseState) => Availability;
  /** The state of this node's own writer lease at the last update. Always `valid` on a follower. */
  #localLeaseState: LeaseState = 'valid';
  #cancelTimer: (() => void) | undefined;

  /** `compute` derives the availability from the state of the leader's lease. */
  constructor(context: Context, access: LeaseSource, compute: (lease: LeaseState) => Availability) {
    this.#context = context;
    this.#access = access;
    this.#compute = compute;
  }

  start(): void {
    this.#context.changes.listen(() => this.#update());
    this.#update();
  }

  /** Starts checking the writer's lease periodically. Call this once Raft is running. */
  watchLease(): void {
    const { lease, tasks, timing, clock } = this.#context;
    if (tasks.signal.aborted) return;
    const stop = clock.every(timing.tickMs, () => {
      lease.tick();
      this.#update();
    });
    tasks.signal.addEventListener('abort', stop);
  }

  /** Detects an expired lease. Call this before each request: after a pause, sockets may be read before timers run. */
  checkLease(): void {
    if (this.#localLeaseState === 'valid' && this.#context.lease.checkExpired()) this.#update();
  }

  /** Recomputes the availability, and limits reads under the read lease. */
  #update(): void {
    const { replica, lease, tasks, clock } = this.#context;
    this.#cancelTimer?.();
    if (tasks.signal.aborted) return;
    const localLeaseState = lease.checkState();
    // The `handover` task regains an expired lease, and the `access` task reports the lease's state to the followers.
    if (this.#localLeaseState === 'valid' && localLeaseState !== 'valid') tasks.wake('handover');
    if (this.#localLeaseState !== localLeaseState) tasks.wake('access');
    this.#localLeaseState = localLeaseState;
    const leaderLeaseState = this.#access.checkLeaseState();
    const next = this.#compute(leaderLeaseState);
    if (next.kind === 'electing' || next.kind === 'failing-over')
      this.#cancelTimer = clock.after(pollIntervalMs, () => this.#update());
    // Publish a deadline, because other threads keep reading while this thread is paused. Read the clocks first, so
    // that a pause here can only make the deadline earlier.
    const now = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    const remainingMs = Math.min(lease.checkRemainingMs(), leaderLeaseState === 'valid' ? Number.POSITIVE_INFINITY : 0);
    replica.leaseTable.capExpiry({ monotonicMs: now.monotonicMs + remainingMs, wallMs: now.wallMs + remainingMs });
    const hasExpired = next.reason === reasons.leaseExpired;
    const leaseFault = leaderLeaseState === 'confirming' ? 'confirming' : hasExpired ? 'expired' : undefined;
    replica.serving.setAvailability({ ...next, lease: leaseFault });
  }
}
