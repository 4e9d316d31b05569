import { Archive, BackupError, openStorage, prune } from '@dcache/backup';
import { inTime, pause } from '@dcache/base';
import { type Command, DcacheError } from '@dcache/protocol/commands';
import type { RespBackup } from '@dcache/redis';
import type { Group } from '../group/group.js';
import type { NodeBasis } from '../node-basis.js';
import { type BufferingMachine, maxBufferBytes } from './buffering-machine.js';
import { Handover } from './handover.js';
import type { BackupHooks, BackupStatus } from './hooks.js';
import { checkAgainstDisk, startFromBackup } from './start.js';
import { ForeignBackupError, Uploader, type UploadingNode } from './uploader.js';

/** With this many waiting bytes, the leader uploads before the interval is over. */
const earlyBytes = maxBufferBytes / 8;
/** The most time between two looks for a successor, and between two searches for old objects. In milliseconds. */
const lookMs = 1_000;
const pruneMs = 3_600_000;
/** A follower keeps the entries of three intervals and this time, in case it becomes the leader. In milliseconds. */
const electionMs = 10_000;
/** Time limit for the last upload, in milliseconds. The process has 15 seconds for its whole stop. */
const finishMs = 10_000;
/** A lasting fault is logged at this interval, in milliseconds. */
const sayAgainMs = 60_000;

/** The backup in the metrics and on the page. Only the leader knows its age. */
export interface BackupStats extends Omit<BackupStatus, 'ageMs'> {
  readonly ageMs: number | undefined;
  readonly failures: number;
  readonly isHandedOver: boolean;
}

/** The backup of one node: its start, its periodic tasks and its end. No request waits for any of these. */
export class NodeBackup implements RespBackup {
  readonly #basis: NodeBasis;
  readonly #group: Group;
  readonly #machine: BufferingMachine;
  readonly #hooks: BackupHooks;
  readonly #node: UploadingNode;
  readonly #archive: Archive;
  readonly #uploader: Uploader;
  readonly #handover: Handover;
  /** Ends the periodic tasks, and the requests to the storage. */
  readonly #resting = new AbortController();
  readonly #closing = new AbortController();
  /** Ends the pause between two uploads. */
  #hurry = new AbortController();
  /** The log time until which the backup had all writes, or at which this node began to lead. */
  #completeMs = 0;
  #prunedMs = Number.NEGATIVE_INFINITY;
  /** The last error of each task. */
  readonly #errors = new Map<string, Error>();
  #failures = 0;
  #saidMs = Number.NEGATIVE_INFINITY;
  #isHandedOver = false;
  #saving: Promise<void> | undefined;
  #reading: Promise<number> | undefined;

  /** Throws a `TypeError` for an invalid URL. Contacts nothing. */
  constructor(basis: NodeBasis, group: Group, machine: BufferingMachine, cluster: () => string, hooks: BackupHooks) {
    const { settings, clock, logger } = basis;
    const { credentials } = hooks;
    this.#basis = basis;
    this.#group = group;
    this.#machine = machine;
    this.#hooks = hooks;
    const archive = new Archive(
      openStorage(settings.backup!, { name: '--backup', credentials, signal: this.#closing.signal }),
    );
    const node: UploadingNode = {
      cluster,
      leaderTerm: () => (group.log.isLeader ? group.log.leaderTerm : undefined),
      catchUp: () => this.#catchUp(),
      nowMs: () => group.time.nowMs(),
      isAwaited: () => this.#handover.isSealed,
    };
    const uploader = new Uploader(archive, machine, node, clock, logger);
    uploader.onCheckpoint = (error) => this.#ended('snapshot', error);
    const append = (command: Command): Promise<unknown> => group.groupCommit.append(command);
    const takeoverMs = settings.backupTakeoverMs;
    this.#handover = new Handover({ archive, uploader, node, append, takeoverMs, clock, logger });
    this.#archive = archive;
    this.#node = node;
    this.#uploader = uploader;
  }

  /** See `startFromBackup`. */
  restore(cluster: string): Promise<boolean> {
    return this.#group.replaceState(() => startFromBackup(this.#archive, this.#machine, cluster, this.#basis));
  }

  /** See `checkAgainstDisk`. */
  checkDisk(): Promise<void> {
    return checkAgainstDisk(this.#archive, this.#node.cluster(), this.#basis);
  }

  /** Call it before the log applies entries. */
  listen(): void {
    this.#machine.onSeal = (isSealed) => this.#handover.sealed(isSealed);
    this.#machine.onEntry = () => {
      if (this.#machine.buffer.bytes >= earlyBytes && !this.#hurry.signal.aborted && this.#mayHurry)
        this.#hurry.abort();
    };
  }

  /** Starts the periodic tasks. */
  start(): void {
    const { settings, clock } = this.#basis;
    const { backupIntervalMs: intervalMs, backupRetentionMs: retentionMs } = settings;
    const led = (): void => {
      this.#completeMs = this.#node.nowMs();
      this.#errors.clear();
      this.#hurry.abort();
    };
    this.#group.log.onLeaderChange(led);
    this.#completeMs = this.#node.nowMs();
    void this.#repeat('upload', intervalMs, () => this.#upload());
    void this.#repeat('handover', Math.min(intervalMs, lookMs), () => this.#look());
    void this.#repeat('retention', intervalMs, () => this.#prune(Math.min(pruneMs, retentionMs / 4)));
    const stop = clock.every(intervalMs, () => {
      if (this.#errors.size > 0 || (this.stats().ageMs ?? 0) > 2 * intervalMs) this.#report();
    });
    this.#resting.signal.addEventListener('abort', stop);
  }

  /** Throws a `DcacheError` for a command that may not enter the log now. */
  checkWrite(command: Command): void {
    this.#handover.check(command);
  }

  /** Uploads the rest when the node has stopped taking requests, unless it has left a cluster that goes on. Never rejects. */
  async finish(): Promise<void> {
    const { clock, logger } = this.#basis;
    this.#resting.abort();
    if (this.#isHandedOver || !this.#group.isMember) return;
    const { log } = this.#group;
    const isReleased = log.isLeader && (this.#handover.isSealed || log.status().confState.voters.length === 1);
    // A follower must not take back the release of its leader.
    if (this.#handover.isSealed && !isReleased) return;
    try {
      const late = (): Error => new BackupError('storage', `${this.#archive.url} has not taken it in ${finishMs} ms`);
      if (await inTime(clock, finishMs, this.#uploader.upload({ isReleased }), late))
        logger.info({}, 'uploaded the rest of the backup');
    } catch (error) {
      if (error instanceof ForeignBackupError && error.isSuccessor && this.#handover.isSealed) return;
      logger.error({}, `the backup lacks the last writes: ${(error as Error).message}`);
    }
  }

  /** Ends all requests to the storage. */
  close(): void {
    this.#resting.abort();
    this.#closing.abort();
  }

  get isHandedOver(): boolean {
    return this.#isHandedOver;
  }

  stats(): BackupStats {
    const savedAtMs = this.#uploader.head?.timeMs;
    const sinceMs = Math.max(this.#completeMs, savedAtMs ?? 0);
    const ageMs = this.#uploader.isComplete ? 0 : Math.max(0, this.#node.nowMs() - sinceMs);
    return {
      ageMs: this.#group.log.isLeader && !this.#isHandedOver ? ageMs : undefined,
      savedAtMs,
      error: [...this.#errors.values()][0]?.message,
      failures: this.#failures,
      isHandedOver: this.#isHandedOver,
    };
  }

  get isSaving(): boolean {
    return this.#saving !== undefined || this.#uploader.checkpoint !== undefined;
  }

  /** Uploads all acknowledged writes and a snapshot, in the background. */
  save(): void {
    this.#group.requests.check();
    if (this.#handover.isSealed) throw new DcacheError('not-ready', 'this cluster hands its data over to a new one');
    this.#saving ??= this.#attempt('snapshot', async () => {
      await this.#catchUp();
      if (!(await this.#uploader.upload({ isForced: true, isCheckpoint: true })))
        throw new Error('BGSAVE has saved nothing, because this follower lacks earlier entries; ask the leader');
      this.#report();
    }).finally(() => {
      this.#saving = undefined;
    });
  }

  /** A follower asks the storage, for at most a second. */
  async savedAtMs(): Promise<number | undefined> {
    const known = this.#uploader.head?.timeMs;
    if (this.#group.log.isLeader && known !== undefined) return known;
    this.#reading ??= this.#archive
      .head()
      .then((head) => head?.timeMs ?? 0)
      .finally(() => {
        this.#reading = undefined;
      });
    return inTime(this.#basis.clock, lookMs, this.#reading, () => new Error('late')).catch(() => known);
  }

  /** A failing storage is not asked more often because the buffer is full. */
  get #mayHurry(): boolean {
    return this.#group.log.isLeader && !this.#errors.has('upload') && !this.#handover.isSealed;
  }

  async #upload(): Promise<void> {
    const nowMs = this.#node.nowMs();
    if (!this.#group.log.isLeader)
      return this.#machine.buffer.dropBefore(nowMs - 3 * this.#basis.settings.backupIntervalMs - electionMs);
    if (this.#handover.isSealed) return;
    const isAdded = await this.#uploader.upload();
    this.#completeMs = Math.max(this.#completeMs, nowMs);
    if (!isAdded) return;
    this.#ended('upload', undefined);
    this.#report();
  }

  /** The backup of a stranger always has its request. */
  async #look(): Promise<void> {
    if (!(this.#errors.get('upload') instanceof ForeignBackupError)) await this.#handover.look();
  }

  async #prune(everyMs: number): Promise<void> {
    const { settings, clock, logger } = this.#basis;
    const { head } = this.#uploader;
    if (!head || !this.#group.log.isLeader || clock.monotonicMs() - this.#prunedMs < everyMs) return;
    if (this.#errors.has('upload') || this.#handover.isSealed) return;
    this.#prunedMs = clock.monotonicMs();
    const deleted = await prune(this.#archive, head, this.#node.nowMs() - settings.backupRetentionMs);
    if (deleted > 0) logger.debug({ deleted }, 'deleted old objects of the backup');
  }

  /** The only voter needs no barrier once it has applied its log, and has none after it has left. */
  async #catchUp(): Promise<void> {
    const { log } = this.#group;
    const { confState, appliedIndex, lastIndex } = log.status();
    if (log.isLeader && confState.voters.length === 1 && appliedIndex === lastIndex) return;
    await log.settled();
    await log.readBarrier();
  }

  async #repeat(task: string, intervalMs: number, run: () => Promise<void>): Promise<void> {
    const { clock } = this.#basis;
    const { signal } = this.#resting;
    while (!signal.aborted) {
      const dueMs = clock.monotonicMs() + intervalMs;
      await this.#attempt(task, run);
      if (task === 'upload') this.#hurry = new AbortController();
      const hurry = task === 'upload' ? this.#hurry.signal : undefined;
      await pause(clock, Math.max(1, dueMs - clock.monotonicMs()), signal, hurry);
    }
  }

  async #attempt(task: string, run: () => Promise<void>): Promise<void> {
    try {
      await run();
      this.#ended(task, undefined);
    } catch (error) {
      if (error instanceof ForeignBackupError && error.isSuccessor) await this.#giveWay(error);
      else this.#ended(task, error as Error);
    }
  }

  #ended(task: string, error: Error | undefined): void {
    const { clock, logger } = this.#basis;
    if (this.#resting.signal.aborted) return;
    if (!error) {
      if (this.#errors.delete(task) && this.#errors.size === 0) logger.info({}, 'the backup works again');
      return;
    }
    this.#errors.set(task, error);
    this.#failures++;
    if (clock.monotonicMs() - this.#saidMs < sayAgainMs) return;
    this.#saidMs = clock.monotonicMs();
    logger.error({ task }, `the backup fails, and is tried again: ${error.message}`);
  }

  #report(): void {
    const { ageMs, savedAtMs, error } = this.stats();
    if (ageMs !== undefined) this.#hooks.onStatus?.({ ageMs, savedAtMs, error });
  }

  /** The node stays up: if it ended, its supervisor would start it again, and it would take the backup back. */
  async #giveWay(error: ForeignBackupError): Promise<void> {
    if (this.#isHandedOver) return;
    this.#isHandedOver = true;
    const isWhole = this.#handover.isSealed && (this.#uploader.head?.isReleased || !this.#group.log.isLeader);
    const lost = isWhole || this.#uploader.isComplete ? '' : '; the last writes of this cluster are not in the backup';
    this.#basis.logger.warn({}, `${error.message}${lost}. This node refuses all requests, and can be stopped`);
    this.#resting.abort();
    this.#group.requests.close('another cluster has taken over the data of this one; ask that cluster');
    // The seal makes the followers look.
    const sealing = this.#group.log.isLeader ? this.#handover.seal() : undefined;
    this.#hooks.onHandedOver?.();
    await sealing?.catch(() => {});
  }
}
