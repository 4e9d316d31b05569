import { BackupError } from '#backup';
import { inTime } from '#base';
import type { BackupContext } from './backup-context.ts';
import { bestEffort } from './best-effort.ts';
import type { FailoverController } from './failover/failover-controller.ts';
import type { Handover } from './failover/handover.ts';
import type { Maintenance } from './maintenance.ts';
import { ForeignBackupError } from './upload/uploader.ts';

/**
 * Timeout for the final upload, which must fit in the 15-second shutdown. It is shorter than the S3 request timeout, so
 * a stalled request is retried only by request hedging (see `withHedging`).
 */
const timeoutMs = 10_000;

interface Components {
  readonly failover: FailoverController;
  readonly handover: Handover;
  readonly maintenance: Maintenance;
}

/** Uploads the remaining writes at shutdown. Logs a failure instead of rejecting. */
export async function runFinalUpload(context: BackupContext, components: Components): Promise<void> {
  const { chain, uploader, machine, lease, clock, logger } = context;
  try {
    const timeoutError = (): Error =>
      new BackupError('storage', `the upload to ${chain.archive.url} timed out after ${timeoutMs} ms`);
    await lease.withHeartbeats(inTime(clock, timeoutMs, uploadRest(context, components), timeoutError));
  } catch (error) {
    const { message } = error as Error;
    if (error instanceof ForeignBackupError) {
      // Entering standby already reports any lost writes.
      const isStandby = components.failover.enterStandbyIfReplaced();
      if (isStandby) return;
    }
    if (uploader.head?.position.revision === machine.revision && !chain.missingObject)
      logger.warn({}, `the final upload failed, but all writes were already backed up: ${message}`);
    else {
      logger.error({}, `the backup is missing the last writes: ${message}`);
      context.hooks.onFinalUploadFailed?.();
    }
  }
}

/**
 * Uploads the remaining writes. If the cluster is ending, also releases the backup, which lets a successor take it over
 * immediately. A sealed cluster has already stopped accepting writes for a handover.
 */
async function uploadRest(context: BackupContext, { handover, maintenance }: Components): Promise<void> {
  const { replica, uploader, clock, logger } = context;
  const { log } = replica;
  const { isSealed } = handover;
  // Do not release the backup if other voters may keep the cluster running.
  const shouldRelease = log.isLeader && (isSealed || log.status().confState.voters.length === 1);
  // Upload the writes first, in case the process is killed. Release the backup last, because a successor takes over as
  // soon as it is released.
  if (!isSealed) await Promise.all([uploader.upload(), bestEffort(clock, maintenance.audit())]);
  if (isSealed || log.isLeader) await uploader.upload({ isReleased: shouldRelease });
  if (uploader.isComplete) logger.info({}, 'uploaded the remaining writes to the backup');
  // There is no leader to upload the rest, so this node does it as it would before a failover.
  else if (!replica.hasLeader) await uploader.upload({ isFailover: true });
  // Wait for the snapshot after a key change. Otherwise, restoring the backup would still require the old key.
  if (uploader.head?.keyChange) await bestEffort(clock, uploader.checkpoint);
}
