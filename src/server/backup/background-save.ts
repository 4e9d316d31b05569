import { DcacheError } from '#protocol/commands';
import type { BackupContext } from './backup-context.ts';
import { type CaughtUpLog, catchUp } from './catch-up.ts';

interface Context extends Pick<BackupContext, 'tasks'> {
  readonly replica: { readonly log: CaughtUpLog; readonly requests: { admit(): Promise<void> | undefined } };
  readonly node: Pick<BackupContext['node'], 'leaderTerm'>;
  readonly uploader: Pick<BackupContext['uploader'], 'checkpoint' | 'upload'>;
}

/**
 * Implements `BGSAVE`, which uploads all acknowledged writes and a snapshot. Its result is tracked separately from the
 * errors of the periodic tasks.
 */
export class BackgroundSave {
  /** Whether this node's most recent snapshot upload failed. */
  hasFailed = false;
  readonly #context: Context;
  readonly #schedule: { reportStatus(): void };
  readonly #handover: { readonly isSealed: boolean };
  #pendingSave: Promise<void> | undefined;

  constructor(context: Context, schedule: { reportStatus(): void }, handover: { readonly isSealed: boolean }) {
    this.#context = context;
    this.#schedule = schedule;
    this.#handover = handover;
  }

  /** Whether a `BGSAVE` or any other snapshot upload (checkpoint) is in progress. */
  get isRunning(): boolean {
    return this.#pendingSave !== undefined || this.#context.uploader.checkpoint !== undefined;
  }

  /** Starts a save, unless one is pending. Returns a promise only if it must wait for the node to admit requests. */
  start(): Promise<void> | undefined {
    const admission = this.#context.replica.requests.admit();
    if (admission) return admission.then(() => this.start());
    if (this.#handover.isSealed)
      throw new DcacheError('not-ready', 'this cluster is handing over its data to a new cluster');
    this.#pendingSave ??= this.#save()
      .catch((error: Error) => {
        this.hasFailed = true;
        this.#context.tasks.reportFinalFailure('snapshot', error);
      })
      .finally(() => {
        this.#pendingSave = undefined;
      });
    return undefined;
  }

  /** Records the result of any snapshot upload. Only a leader retries after a failure. */
  recordSnapshotResult(error: Error | undefined): void {
    const { node, tasks } = this.#context;
    this.hasFailed = error !== undefined;
    if (error && node.leaderTerm() === undefined) tasks.reportFinalFailure('snapshot', error);
    else tasks.recordResult('snapshot', error);
  }

  async #save(): Promise<void> {
    await catchUp(this.#context);
    const isUploaded = await this.#context.uploader.upload({ isForced: true, isCheckpoint: true });
    if (!isUploaded)
      throw new DcacheError(
        'not-leader',
        'BGSAVE failed because this follower no longer has the required log entries; run it on the leader',
      );
    this.#schedule.reportStatus();
  }
}
