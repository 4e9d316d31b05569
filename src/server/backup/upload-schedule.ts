import type { BackupContext } from './backup-context.ts';
import type { Handover } from './failover/handover.ts';
import type { BackupStatus } from './hooks.ts';
import { maxBufferBytes } from './upload/buffering-machine.ts';
import { SnapshotRetry } from './upload/snapshot-retry.ts';
import { ForeignBackupError } from './upload/uploader.ts';

type Context = Pick<
  BackupContext,
  'replica' | 'machine' | 'node' | 'chain' | 'uploader' | 'tasks' | 'hooks' | 'timing' | 'clock'
>;

/** Once this many bytes are buffered, the leader uploads without waiting for the interval to end. */
const earlyUploadBytes = maxBufferBytes / 8;
/** A follower buffers entries for this many upload intervals plus a margin, in case it becomes leader. */
const followerBufferIntervals = 3;
const followerBufferMarginMs = 10_000;
/** Upload interval during shutdown, when the host may kill the process at any moment. */
const shutdownIntervalMs = 50;

/** Schedules the leader's uploads and measures the backup lag. */
export class UploadSchedule {
  readonly #onForeignRecord: () => boolean;
  #urgentUntilMs = Number.NEGATIVE_INFINITY;
  readonly #context: Context;
  readonly #handover: Handover;
  /** The monotonic time when the oldest entry awaiting upload was applied, or when this node became leader. */
  #waitingSinceMs: number | undefined;
  /** Whether the last upload contained no client writes. */
  #isQuiet = true;
  #lastUploadRevision = 0;
  readonly #snapshotRetry = new SnapshotRetry();

  /** `onForeignRecord` is called when another writer's record is found. Returns whether this cluster was replaced. */
  constructor(context: Context, handover: Handover, onForeignRecord: () => boolean) {
    this.#onForeignRecord = onForeignRecord;
    this.#context = context;
    this.#handover = handover;
  }

  /** Returns the backup lag in milliseconds, and starts timing it if entries are waiting. Valid only on the leader. */
  measureLag(): number {
    const { uploader, clock } = this.#context;
    const nowMs = clock.monotonicMs();
    // Recheck here, because handovers and `BGSAVE` upload outside this schedule.
    this.#waitingSinceMs = uploader.isComplete ? undefined : (this.#waitingSinceMs ?? nowMs);
    return Math.ceil(nowMs - (this.#waitingSinceMs ?? nowMs));
  }

  /** Returns the backup's status. Like `measureLag`, it starts timing the lag if entries are waiting. */
  status(): BackupStatus {
    return { ageMs: this.measureLag(), savedAtMs: this.#context.uploader.head?.timeMs, error: this.error };
  }

  /**
   * Describes the first failing backup task, or else an object that the backup has lost. Undefined if neither exists.
   */
  get error(): string | undefined {
    const { tasks, chain } = this.#context;
    return (
      [...tasks.errors.values()][0]?.message ??
      (chain.missingObject && `${chain.archive.url} has lost ${chain.missingObject}`)
    );
  }

  start(): void {
    const { replica, machine, tasks, timing, clock } = this.#context;
    this.#lastUploadRevision = machine.revision;
    replica.log.onLeaderChange(() => {
      this.#waitingSinceMs = undefined;
      tasks.errors.clear();
      tasks.wake('upload');
    });
    machine.onEntry = () => {
      this.#waitingSinceMs ??= clock.monotonicMs();
      // Upload the first write after an idle period immediately, because some hosts freeze the process between
      // requests.
      const isFirstWriteAfterIdle = this.#isQuiet && machine.revision !== this.#lastUploadRevision;
      const shouldUploadEarly = isFirstWriteAfterIdle || machine.buffer.bytes >= earlyUploadBytes;
      // Do not send extra requests to a failing object store.
      if (shouldUploadEarly && replica.log.isLeader && !tasks.errors.has('upload')) tasks.wake('upload');
    };
    const intervalMs = (): number => (this.isUrgent ? shutdownIntervalMs : timing.uploadMs);
    void tasks.repeat('upload', intervalMs, () => this.#uploadOrTrimBuffer());
    // Successful uploads report the status themselves. This timer reports it while they are failing or stuck.
    const stop = clock.every(timing.uploadMs, () => {
      if (tasks.errors.size > 0 || this.measureLag() > 2 * timing.uploadMs) this.reportStatus();
    });
    tasks.signal.addEventListener('abort', stop);
  }

  /** Whether the process may be killed at any moment. */
  get isUrgent(): boolean {
    return this.#context.clock.monotonicMs() < this.#urgentUntilMs;
  }

  /** Uses the short shutdown interval until the monotonic time `untilMs`. */
  setUrgentUntil(untilMs: number): void {
    this.#urgentUntilMs = Math.max(this.#urgentUntilMs, untilMs);
  }

  /** On the leader, passes the current status to the application's `onStatus` hook. */
  reportStatus(): void {
    if (this.#context.node.leaderTerm() !== undefined) this.#context.hooks.onStatus?.(this.status());
  }

  /** One run of the upload task. The leader uploads, whereas a follower only trims its buffer. */
  async #uploadOrTrimBuffer(): Promise<void> {
    const { replica, machine, node, chain, uploader, tasks, timing, clock } = this.#context;
    if (node.leaderTerm() === undefined) {
      // Keep the entries while there is no leader to upload them, because a failover will need them.
      if (replica.hasLeader)
        machine.buffer.dropBefore(node.nowMs() - followerBufferIntervals * timing.uploadMs - followerBufferMarginMs);
      return;
    }
    // A handover marks the backup as released to a successor, and a regular upload would remove that mark.
    if (this.#handover.isSealed) return;
    if (chain.missingObject) this.reportStatus();
    const startMs = clock.monotonicMs();
    this.#isQuiet = machine.revision === this.#lastUploadRevision;
    this.#lastUploadRevision = machine.revision;
    // Retrying a failed snapshot needs a new record, even without writes. `advance` returns whether a retry is due.
    const isForced = !uploader.checkpoint && this.#snapshotRetry.advance(tasks.errors.has('snapshot'));
    try {
      const isAdded = await uploader.upload({ isForced });
      this.#waitingSinceMs = uploader.isComplete ? undefined : startMs;
      tasks.recordResult('upload', undefined);
      if (isAdded) this.reportStatus();
    } catch (error) {
      if (!(error instanceof ForeignBackupError)) throw error;
      const isReplaced = this.#onForeignRecord();
      if (!isReplaced) throw error;
    }
  }
}
