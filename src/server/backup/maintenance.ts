import { audit, type Head, isFull, prune, sweepTestObjects } from '#backup';
import type { BackupContext } from './backup-context.ts';

type Context = Pick<
  BackupContext,
  'node' | 'chain' | 'uploader' | 'tasks' | 'settings' | 'timing' | 'clock' | 'logger'
>;

/** Maximum interval between pruning runs. */
const maxPruneIntervalMs = 3_600_000;
const pruneAfterErrorIntervalMs = 60_000;
/** Pruning runs at least this many times per retention period. */
const prunesPerRetention = 4;
/** Intervals between sweeps for test objects: normally, and after a sweep that found some. */
const sweepIntervalMs = 3_600_000;
const followUpSweepIntervalMs = 60_000;
/**
 * An audit runs after this many upload intervals, or after `maxAuditIntervalMs` if that is sooner. It costs three list
 * requests.
 */
const uploadsPerAudit = 12;
const maxAuditIntervalMs = 60_000;
/** S3 lists this many names per request. The audit interval is multiplied by the number of pages of records. */
const namesPerPage = 1_000;

/** Maintains the backup on the leader: deletes old objects, and verifies that the required objects exist. */
export class Maintenance {
  readonly #context: Context;
  readonly #startedAtMs: number;
  #lastPruneAtMs = Number.NEGATIVE_INFINITY;
  /** The number of list requests needed to list the records, as of the last audit. */
  #listPages = 1;
  #lastSweepAtMs = Number.NEGATIVE_INFINITY;
  /** The test objects that the last sweep found. The next sweep deletes those that still exist. */
  #testObjects: ReadonlySet<string> = new Set();
  /** The IDs of the snapshots that pruning has found to be damaged, so that later runs do not read them again. */
  readonly #damagedObjects = new Set<string>();

  constructor(context: Context) {
    this.#context = context;
    this.#startedAtMs = context.clock.monotonicMs();
  }

  start(): void {
    const { tasks, timing } = this.#context;
    const auditEveryMs = (): number =>
      this.#listPages * Math.min(maxAuditIntervalMs, uploadsPerAudit * timing.uploadMs);
    const retentionCheckMs = (): number => timing.uploadMs;
    void tasks.repeat('audit', auditEveryMs, () => this.audit());
    void tasks.repeat('retention', retentionCheckMs, () => this.#pruneIfDue().then(() => this.#sweepIfDue()));
  }

  /** Verifies that the objects needed for a restore exist, and schedules a snapshot if one is missing. */
  async audit(): Promise<void> {
    const { chain, uploader, node, tasks } = this.#context;
    const { head } = uploader;
    if (!head || node.leaderTerm() === undefined || chain.missingObject) return;
    const { missing, records } = await audit(chain.archive, head);
    this.#listPages = 1 + Math.floor(records / namesPerPage);
    if (!missing) return;
    // Set this first, because the next requests may fail, or take longer than the final upload waits.
    chain.missingObject = missing;
    const isSuperseded = await this.#hasIntactSuccessor(head);
    if (isSuperseded && chain.missingObject === missing) chain.missingObject = undefined;
    else tasks.wake('upload');
  }

  /**
   * Whether a later record continues `head` and has all its objects. This node may have been paused while another leader
   * added a snapshot and pruned what `head` needs.
   */
  async #hasIntactSuccessor({ sequence, cluster }: Head): Promise<boolean> {
    const { chain } = this.#context;
    await chain.read();
    const { head } = chain;
    if (!head || head.sequence <= sequence || ![head.cluster, ...head.predecessors].includes(cluster)) return false;
    return !(await audit(chain.archive, head)).missing;
  }

  async #pruneIfDue(): Promise<void> {
    const { chain, uploader, node, tasks, settings, clock, logger } = this.#context;
    const { head } = uploader;
    const retentionMs = settings.backupRetentionMs;
    // Prune more often after errors, because uploads may be failing because the disk is full.
    const maxIntervalMs = tasks.errors.size > 0 ? pruneAfterErrorIntervalMs : maxPruneIntervalMs;
    const intervalMs = Math.min(maxIntervalMs, retentionMs / prunesPerRetention);
    if (!head || node.leaderTerm() === undefined || clock.monotonicMs() - this.#lastPruneAtMs < intervalMs) return;
    this.#lastPruneAtMs = clock.monotonicMs();
    const deleted = await prune(chain.archive, head, {
      retentionMs,
      nowMs: node.nowMs(),
      uptimeMs: this.#lastPruneAtMs - this.#startedAtMs,
      isFull: [...tasks.errors.values()].some(isFull),
      damaged: this.#damagedObjects,
      onDamage: ({ message }, isLatest) => {
        logger.warn({}, `${message}; keeping an earlier snapshot`);
        if (isLatest) this.#requestRepair('its last snapshot');
      },
    });
    if (deleted > 0) logger.debug({ deleted }, 'deleted old backup objects');
  }

  /** Deletes test objects that access checks have left behind in the object store. */
  async #sweepIfDue(): Promise<void> {
    const { chain, uploader, node, clock } = this.#context;
    const intervalMs = this.#testObjects.size > 0 ? followUpSweepIntervalMs : sweepIntervalMs;
    if (!uploader.head || node.leaderTerm() === undefined || clock.monotonicMs() - this.#lastSweepAtMs < intervalMs)
      return;
    this.#lastSweepAtMs = clock.monotonicMs();
    this.#testObjects = await sweepTestObjects(chain.archive.storage, this.#testObjects);
  }

  /** Triggers a snapshot upload. `missing` describes the lost object for log messages. */
  #requestRepair(missing: string): void {
    this.#context.chain.missingObject = missing;
    this.#context.tasks.wake('upload');
  }
}
