import { type Command, CommandType, DcacheError, NotAppendedError } from '#protocol/commands';
import type { BackupContext } from './backup-context.ts';
import type { AvailabilityMonitor } from './failover/availability-monitor.ts';
import type { FailoverController } from './failover/failover-controller.ts';
import type { Handover } from './failover/handover.ts';
import { reasons } from './policy/failover-policy.ts';
import type { UploadSchedule } from './upload-schedule.ts';

interface AdmissionParts {
  readonly handover: Handover;
  readonly failover: FailoverController;
  readonly monitor: AvailabilityMonitor;
  readonly schedule: UploadSchedule;
  /** Whether the backup's periodic tasks have started. Until then, every write is admitted. */
  readonly isStarted: () => boolean;
}

/** Decides whether the state of the backup allows a leader to accept writes. */
export class WriteAdmission {
  /** The writes that were rejected because of the backup lag or an expired lease. */
  rejectedCount = 0;
  readonly #context: BackupContext;
  readonly #parts: AdmissionParts;

  constructor(context: BackupContext, parts: AdmissionParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /**
   * Checks the lease and the backup lag, and returns why this leader is rejecting writes. Returns undefined if writes
   * are being accepted, or are merely waiting for the lease to be renewed.
   */
  checkRejection(): string | undefined {
    const { replica, lease } = this.#context;
    return this.#parts.isStarted() && replica.log.isLeader && lease.checkState() !== 'confirming'
      ? this.#rejectionReason()
      : undefined;
  }

  /** Throws if writes must be rejected: during a handover, after the lease has expired, or if the lag is too high. */
  checkWrite({ type }: Command): void {
    const refusal = this.#parts.isStarted() && type !== CommandType.seal ? this.#rejectionReason() : undefined;
    if (refusal === undefined) return;
    // This error makes the client's node retry, because the lease is usually renewed shortly.
    if (refusal === reasons.leaseExpired && this.#context.lease.checkState() === 'confirming')
      throw new NotAppendedError(refusal);
    if (!this.#parts.handover.isSealed && !this.#parts.failover.isStandby) this.rejectedCount++;
    throw new DcacheError('not-ready', refusal);
  }

  /**
   * If an expired lease is being renewed, returns a promise that waits for the outcome. The promise rejects if this
   * node loses leadership in the meantime.
   */
  confirmLease(): Promise<void> | undefined {
    const { lease, replica, changes, tasks, timing } = this.#context;
    const mustWait = (): boolean =>
      lease.checkState() === 'confirming' && !this.#parts.handover.isSealed && !tasks.signal.aborted;
    if (!this.#parts.isStarted() || !mustWait()) return undefined;
    const term = replica.log.leaderTerm;
    this.#parts.monitor.checkLease();
    return changes
      .until(() => !mustWait(), timing.confirmMs + timing.leaseMs)
      .then(() => {
        if (replica.log.leaderTerm !== term) throw new NotAppendedError(`term ${term} has ended`);
      });
  }

  #rejectionReason(): string | undefined {
    const { lease, settings } = this.#context;
    // Check this here too, because writes forwarded by followers bypass this node's request gate.
    if (this.#parts.handover.isSealed || this.#parts.failover.isStandby) return reasons.handingOver;
    if (lease.checkExpired()) return reasons.leaseExpired;
    const maxMs = settings.backupMaxAgeMs;
    // 0 disables the limit.
    if (maxMs === 0 || this.#parts.schedule.measureLag() < maxMs) return undefined;
    return `the backup lag exceeds the maximum age of ${maxMs} ms; see the leader's log`;
  }
}
