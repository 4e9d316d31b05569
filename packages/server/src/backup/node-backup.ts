import { Archive, BackupError, hedged, type ObjectStorage, openStorage } from '@dcache/backup';
import { inTime, pause, settingName } from '@dcache/base';
import { type Command, CommandType, DcacheError } from '@dcache/protocol/commands';
import type { RespBackup } from '@dcache/redis';
import type { BackupBasis } from './basis.js';
import { Chain } from './chain.js';
import { Handover } from './handover.js';
import type { BackupStatus } from './hooks.js';
import { Succession, type SuccessionOptions } from './succession.js';
import { Tasks } from './tasks.js';
import { timingOf } from './timing.js';
import { Upkeep } from './upkeep.js';
import { UploadSchedule } from './upload-schedule.js';
import { ForeignBackupError, Uploader, type UploadingNode } from './uploader.js';
import { WriterLease } from './writer-lease.js';

/**
 * Time limit for the last upload, in milliseconds. It must fit into the 15 seconds of the whole stop. It is shorter than the timeout
 * of a request to S3, so only `hedged` gives a stalled request a second chance.
 */
const finishMs = 10_000;
/** Time limit for a request whose result the node can do without, in milliseconds. */
const optionalMs = 1_500;

/** The backup in the metrics and on the page. Only the leader knows its age. */
export interface BackupStats extends Omit<BackupStatus, 'ageMs'> {
  readonly ageMs: number | undefined;
  readonly failures: number;
  /** Whether the node stands by. */
  readonly isHandedOver: boolean;
}

export interface NodeBackupOptions
  extends SuccessionOptions,
    Pick<BackupBasis, 'settings' | 'clock' | 'logger' | 'hooks' | 'group' | 'machine'> {
  /** For simulations. */
  readonly storage?: ObjectStorage | undefined;
}

/**
 * The backup of one node. It puts the components together, and is their interface to requests and to the stop. `Succession` and
 * `Handover` list the states. No request waits for the storage.
 */
export class NodeBackup implements RespBackup {
  readonly succession: Succession;
  readonly #basis: BackupBasis;
  readonly #handover: Handover;
  readonly #schedule: UploadSchedule;
  readonly #upkeep: Upkeep;
  /** Ends the requests to the storage. */
  readonly #closing = new AbortController();
  #isStarted = false;
  #stopping: Promise<void> | undefined;
  #saving: Promise<void> | undefined;
  #reading: Promise<number> | undefined;

  /** Throws a `TypeError` for an invalid URL. Contacts nothing. */
  constructor(options: NodeBackupOptions) {
    const { settings, clock, logger, hooks, group, machine, localNode } = options;
    const { credentials } = hooks;
    const storage =
      options.storage ??
      openStorage(settings.backup!, { name: settingName('backup'), credentials, signal: this.#closing.signal });
    const isUrgent = (): boolean => this.#schedule.isHurried || this.#handover.isSealed || lease.isNeeded;
    const chain = new Chain(new Archive(hedged(storage, clock, isUrgent)));
    const timing = timingOf(settings);
    const node: UploadingNode = {
      cluster: () => localNode.openLog.cluster,
      leaderTerm: () => (group.log.isLeader && !this.succession.standsBy ? group.log.leaderTerm : undefined),
      catchUp: () => this.#catchUp(),
      nowMs: () => group.time.nowMs(),
      takeoverMs: timing.takeoverMs,
    };
    const [uploader, tasks] = [new Uploader(chain, machine, node, logger), new Tasks(clock, logger)];
    uploader.onCheckpoint = (error) => tasks.ended('snapshot', error);
    const lease = new WriterLease(chain.archive, timing, clock);
    const basis = { settings, clock, logger, hooks, group, machine, timing, node, chain, uploader, lease, tasks };
    this.#basis = basis;
    this.#handover = new Handover(basis);
    this.#upkeep = new Upkeep(basis);
    this.#schedule = new UploadSchedule(basis, this.#handover);
    this.#schedule.onForeign = () => this.succession.standByIfReplaced();
    this.succession = new Succession(basis, this.#handover, options);
  }

  /** Starts the group as `Group.start` does, and then the periodic tasks. */
  async startGroup(isFounder: boolean, configure: () => Promise<void>): Promise<void> {
    const { group, machine, lease, tasks, clock } = this.#basis;
    // Only now, because the seals in a restored backup are those of earlier clusters.
    machine.onSeal = (isSealed) => this.#handover.sealed(isSealed);
    // A founder may need long to write the restored state to its disk.
    if (isFounder) return lease.showLife(group.start(true, configure)).then(() => this.#start());
    await group.start(false, undefined, async () => {
      const { commitIndex, lastIndex } = group.log.status();
      // Only the applied state shows whether the backup has all of the disk.
      while (group.log.status().appliedIndex < commitIndex && !this.#stopping) await pause(clock, 10, tasks.signal);
      this.#start();
      if (lastIndex > 0) await this.succession.compared();
    });
  }

  /** Throws a `DcacheError` for a command that may not enter the log now. */
  checkWrite({ type }: Command): void {
    const refusal = this.#isStarted && type !== CommandType.seal ? this.#refusal() : undefined;
    if (refusal !== undefined) throw new DcacheError('not-ready', refusal);
  }

  /** The node will stop, but still serves. The host may not wait for that, so it uploads now and often. */
  prepareStop(): void {
    this.#stopping ??= this.succession.stop();
    this.hurry(Number.POSITIVE_INFINITY);
  }

  /** Uploads now and often, until this time of the monotonic clock. */
  hurry(untilMs: number): void {
    this.#schedule.hurry(untilMs);
    this.#basis.tasks.wake('upload');
  }

  /** Uploads the rest when the node has stopped taking requests, unless it has left a cluster that goes on. Never rejects. */
  async finish(): Promise<void> {
    const { group, chain, uploader, machine, lease, tasks, clock, logger } = this.#basis;
    tasks.stop();
    const { standsBy, hasRest } = this.succession;
    if ((standsBy && !hasRest) || !group.isMember) return this.#ifInTime(this.#stopping);
    try {
      const late = (): Error => new BackupError('storage', `${chain.archive.url} has not taken it in ${finishMs} ms`);
      await lease.showLife(inTime(clock, finishMs, this.#uploadRest(), late));
    } catch (error) {
      const { message } = error as Error;
      if (error instanceof ForeignBackupError && this.succession.standByIfReplaced()) return;
      if (uploader.head?.position.revision === machine.revision && !chain.missing)
        logger.warn({}, `the last upload has failed, but all writes were uploaded to the backup before: ${message}`);
      else {
        logger.error({}, `the backup lacks the last writes: ${message}`);
        this.#basis.hooks.onFinalUploadFailed?.();
      }
    }
  }

  /** Ends all requests to the storage. */
  close(): void {
    this.#basis.tasks.stop();
    this.#closing.abort();
  }

  stats(): BackupStats {
    const { node, tasks } = this.#basis;
    const { ageMs, ...status } = this.#schedule.status;
    const isHandedOver = this.succession.standsBy;
    return {
      ...status,
      ageMs: node.leaderTerm() === undefined ? undefined : ageMs,
      failures: tasks.failures,
      isHandedOver,
    };
  }

  get isSaving(): boolean {
    return this.#saving !== undefined || this.#basis.uploader.checkpoint !== undefined;
  }

  /** Uploads all acknowledged writes and a snapshot, in the background. */
  save(): void {
    const { group, uploader, tasks } = this.#basis;
    group.requests.check();
    if (this.#handover.isSealed) throw new DcacheError('not-ready', 'this cluster hands its data over to a new one');
    const save = async (): Promise<void> => {
      await this.#catchUp();
      if (!(await uploader.upload({ isForced: true, isCheckpoint: true })))
        throw new Error('BGSAVE has saved nothing, because this follower lacks earlier entries; ask the leader');
      this.#schedule.report();
    };
    this.#saving ??= tasks.attempt('snapshot', save).finally(() => {
      this.#saving = undefined;
    });
  }

  /** A follower asks the storage. */
  async savedAtMs(): Promise<number | undefined> {
    const { group, chain, uploader } = this.#basis;
    const known = uploader.head?.timeMs;
    if (group.log.isLeader && known !== undefined) return known;
    this.#reading ??= chain.archive
      .head()
      .then((head) => head?.timeMs ?? 0)
      .finally(() => {
        this.#reading = undefined;
      });
    return (await this.#ifInTime(this.#reading)) ?? known;
  }

  #start(): void {
    this.#isStarted = true;
    this.succession.start();
    this.#schedule.start();
    this.#upkeep.start();
  }

  #refusal(): string | undefined {
    const { lease, settings } = this.#basis;
    // Followers forward writes past the gate of this node.
    if (this.#handover.isSealed || this.succession.standsBy)
      return 'this cluster hands its data over to a new one, and takes no more writes';
    if (lease.hasEnded)
      return 'this cluster takes no writes until it reaches its backup, because a standby may take over';
    const maxMs = settings.backupMaxAgeMs;
    if (maxMs === 0 || this.#schedule.ageMs < maxMs) return undefined;
    return `writes have waited for their backup longer than its maximum age of ${maxMs} ms; see the log of the leader`;
  }

  async #uploadRest(): Promise<void> {
    const { group, uploader, logger } = this.#basis;
    const { log } = group;
    const { isSealed } = this.#handover;
    // With other voters, the cluster may go on.
    const isReleased = log.isLeader && (isSealed || log.status().confState.voters.length === 1);
    // The writes come first, because the process may be killed. The release comes last, because a successor starts from it at once.
    if (!isSealed) await Promise.all([uploader.upload(), this.#ifInTime(this.#upkeep.audit())]);
    if (isSealed || log.isLeader) await uploader.upload({ isReleased });
    if (uploader.isComplete) logger.info({}, 'uploaded the rest of the backup');
    else if (!group.hasLeader) await uploader.upload({ isFailover: true });
  }

  /** The only voter needs no barrier once it has applied its log, and has none after it has left. */
  async #catchUp(): Promise<void> {
    const { log } = this.#basis.group;
    const { confState, appliedIndex, lastIndex } = log.status();
    if (log.isLeader && confState.voters.length === 1 && appliedIndex === lastIndex) return;
    await log.settled();
    await log.readBarrier();
  }

  /** Undefined if the request fails or is late. */
  async #ifInTime<Result>(request: Promise<Result> | undefined): Promise<Result | undefined> {
    return request && inTime(this.#basis.clock, optionalMs, request, () => new Error('late')).catch(() => undefined);
  }
}
