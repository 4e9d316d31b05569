import { DcacheError } from '@dcache/protocol/commands';
import type { BackupContext } from './backup-context.js';
import type { UploadSchedule } from './upload-schedule.js';

type Context = Pick<BackupContext, 'node' | 'uploader' | 'tasks'>;

/**
 * Implements `BGSAVE`, which uploads all acknowledged writes and a snapshot. Its result is tracked separately from the
 * errors of the periodic tasks.
 */
export class BackgroundSave {
  /** Whether this node's most recent snapshot upload failed. */
  hasFailed = false;
  readonly #context: Context;
  readonly #schedule: UploadSchedule;
  readonly #catchUp: () => Promise<void>;
  #pendingSave: Promise<void> | undefined;

  /** `catchUp` resolves once this node has applied all committed entries. */
  constructor(context: Context, schedule: UploadSchedule, catchUp: () => Promise<void>) {
    this.#context = context;
    this.#schedule = schedule;
    this.#catchUp = catchUp;
  }

  /** Whether a `BGSAVE` or any other snapshot upload (checkpoint) is in progress. */
  get isRunning(): boolean {
    return this.#pendingSave !== undefined || this.#context.uploader.checkpoint !== undefined;
  }

  /** Starts a save, unless the previous `BGSAVE` is still pending. */
  start(): void {
    this.#pendingSave ??= this.#save()
      .catch((error: Error) => {
        this.hasFailed = true;
        this.#context.tasks.reportFinalFailure('snapshot', error);
      })
      .finally(() => {
        this.#pendingSave = undefined;
      });
  }

  /** Records the result of any snapshot upload. Only a leader retries after a failure. */
  recordSnapshotResult(error: Error | undefined): void {
    const { node, tasks } = this.#context;
    this.hasFailed = error !== undefined;
    if (error && node.leaderTerm() === undefined) tasks.reportFinalFailure('snapshot', error);
    else tasks.recordResult('snapshot', error);
  }

  async #save(): Promise<void> {
    await this.#catchUp();
    const isUploaded = await this.#context.uploader.upload({ isForced: true, isCheckpoint: true });
    if (!isUploaded)
      throw new DcacheError(
        'not-leader',
        'BGSAVE failed because this follower no longer has the required log entries; run it on the leader',
      );
    this.#schedule.reportStatus();
  }
}
