import {
  Archive,
  abandonClaim,
  BackupError,
  BackupKeys,
  type Head,
  type ObjectStorage,
  openStorage,
  rewindPrefix,
  withHedging,
  withTestCleanup,
} from '#backup';
import { inTime, pause, settingName } from '#base';
import type { Availability } from '#protocol/commands';
import type { RespBackup } from '#redis';
import type { BackupHealth } from '../cluster/health/health-report.ts';
import type { IdFile } from '../cluster/id-file.ts';
import { BackgroundSave } from './background-save.ts';
import type { BackupContext } from './backup-context.ts';
import { bestEffort } from './best-effort.ts';
import { catchUpIn } from './catch-up.ts';
import { AvailabilityMonitor } from './failover/availability-monitor.ts';
import { FailoverController, type FailoverOptions } from './failover/failover-controller.ts';
import { checkFollowers, leaderReportOf } from './failover/followers.ts';
import { Handover } from './failover/handover.ts';
import { LocationCheck } from './failover/location-check.ts';
import { SilenceWatch } from './failover/silence-watch.ts';
import { StoreAccess } from './failover/store-access.ts';
import { Witness } from './failover/witness.ts';
import { runFinalUpload } from './final-upload.ts';
import type { BackupStatus } from './hooks.ts';
import { HostFacts } from './lease/writer-hosts.ts';
import { type LeaseState, WriterLease } from './lease/writer-lease.ts';
import { Maintenance } from './maintenance.ts';
import { availabilityOf } from './policy/failover-policy.ts';
import { hasUnsavedTail } from './policy/failover-state.ts';
import { DiskCheck } from './start/disk-check.ts';
import { OriginFile } from './start/origin-file.ts';
import { Tasks } from './tasks.ts';
import { timingOf } from './timing.ts';
import { Chain } from './upload/chain.ts';
import { ChangeSignal } from './upload/changes.ts';
import { KeyChange } from './upload/key-change.ts';
import { ForeignBackupError, Uploader, type UploadingNode } from './upload/uploader.ts';
import { UploadSchedule } from './upload-schedule.ts';
import { WriteAdmission } from './write-admission.ts';

/** Timeout for undoing a claim, which takes several requests. */
const abandonTimeoutMs = 4_000;
/** Interval at which a starting node checks whether it has applied its log. */
const applyPollMs = 10;

/** Backup statistics for the metrics and the web UI. Only the leader knows the backup lag. */
export interface BackupStats extends Omit<BackupStatus, 'ageMs'> {
  readonly ageMs: number | undefined;
  readonly failures: number;
  /** Number of writes rejected because of backup lag or an expired lease. */
  readonly refusals: number;
  /** How long this leader has gone without a successful poll of the object store. See `SilenceWatch`. */
  readonly silentMs: number;
  /** Whether the node is a standby, for any reason. The web UI shows this as "Handed over". */
  readonly isHandedOver: boolean;
}

export interface NodeBackupOptions
  extends FailoverOptions,
    Pick<BackupContext, 'settings' | 'clock' | 'logger' | 'hooks' | 'replica' | 'machine' | 'localNode'> {
  /** Whether the node has caught up with its cluster, regardless of its availability. */
  readonly isCaughtUp: () => boolean;
  /** Replaces the object store in simulations. */
  readonly storage?: ObjectStorage | undefined;
}

/**
 * Assembles a node's backup components, and connects them to startup, request handling and shutdown. It also
 * reports the backup's health and statistics. Client requests do not wait for uploads.
 *
 * A cluster claims the backup to become its only writer. The leader then holds the writer lease, during which no other
 * cluster can take over. `FailoverController` and `Handover` describe the states.
 */
export class NodeBackup implements RespBackup {
  readonly failover: FailoverController;
  readonly witness: Witness;
  readonly location: LocationCheck;
  readonly writes: WriteAdmission;
  readonly #context: BackupContext;
  readonly #handover: Handover;
  readonly #schedule: UploadSchedule;
  readonly #maintenance: Maintenance;
  readonly #backgroundSave: BackgroundSave;
  readonly #diskCheck: DiskCheck;
  readonly #originFile: OriginFile;
  /**
   * Persists the IDs of the nodes that could take over the backup (see `PossibleSuccessors`), in case the object store
   * is unavailable at the next start.
   */
  readonly #successorsFile: IdFile;
  readonly #access: StoreAccess;
  readonly #monitor: AvailabilityMonitor;
  readonly #silence: SilenceWatch;
  readonly #keys: BackupKeys;
  readonly #openStorage: (signal: AbortSignal) => ObjectStorage;
  readonly #cleanUpTestObjects: () => Promise<void>;
  /** Aborts requests to the object store. */
  readonly #closeController = new AbortController();
  #isStarted = false;
  /** Resolves when the failover controller has stopped. Undefined until `prepareStop` is called. */
  #failoverStopPromise: Promise<void> | undefined;
  #pendingHeadRead: Promise<Head | undefined> | undefined;

  /** Creates the components without any I/O. Throws a `TypeError` for an invalid URL. */
  constructor(options: NodeBackupOptions) {
    const { settings, hooks, replica, localNode } = options;
    const { credentials } = hooks;
    this.#keys = new BackupKeys(settings.backupKey, settingName('backup-key'));
    this.#openStorage = (signal) =>
      options.storage ?? openStorage(settings.backup!, { name: settingName('backup'), credentials, signal });
    const trackedStorage = withTestCleanup(this.#openStorage(this.#closeController.signal));
    this.#cleanUpTestObjects = trackedStorage.endTests;
    const context = this.#createContext(options, trackedStorage);
    this.#context = context;
    this.#handover = new Handover(context);
    this.#maintenance = new Maintenance(context);
    this.#schedule = new UploadSchedule(context, this.#handover, () => this.failover.enterStandbyIfReplaced());
    this.#backgroundSave = new BackgroundSave(context, this.#schedule, this.#handover);
    this.#silence = new SilenceWatch(context, () => this.#handover.isSealed);
    this.#diskCheck = new DiskCheck(context);
    this.#originFile = new OriginFile(context);
    this.#successorsFile = localNode.idFile('backup-successors');
    this.#access = new StoreAccess(context, this.#silence, () => this.#handover.isSealed);
    const isMember = (): boolean => this.failover.state.name === 'member';
    this.location = new LocationCheck(context, isMember);
    replica.onBackupLookup = (from, payload) => this.location.lookup.receive(from, payload);
    this.failover = new FailoverController(context, this.#handover, this.location, options);
    this.witness = new Witness(context, isMember, () => this.location.isShared);
    this.#monitor = this.#createMonitor(options);
    this.writes = new WriteAdmission(context, {
      handover: this.#handover,
      failover: this.failover,
      monitor: this.#monitor,
      schedule: this.#schedule,
      isStarted: () => this.#isStarted,
    });
  }

  /** Whether the backup could break a tie between two voters, as far as this node knows. */
  get canVote(): boolean {
    const { chain, node } = this.#context;
    const { witness, location } = this;
    const hasAccess = witness.canVote && !this.#access.isLeaderFailing && location.accessError === undefined;
    return hasAccess && location.isConfirmed && chain.checkWrittenBy(node.cluster());
  }

  get health(): BackupHealth {
    const { errors } = this.#context.tasks;
    const { accessError, mismatch } = this.location;
    return {
      canVote: this.canVote,
      reachesStore: accessError === undefined && !errors.has('handover') && !this.#silence.isOutage,
      problem: mismatch ?? this.#error ?? accessError,
    };
  }

  /** Whether the current writer started from a state written by `backup-restore`. */
  get followsRewind(): boolean {
    return this.#context.chain.head?.predecessors[0]?.startsWith(rewindPrefix) ?? false;
  }

  /** Reads the backup, and polls it from then on. Rejects if the node has local data that does not match the backup. */
  async open(): Promise<void> {
    const { localNode, chain, node, changes, settings } = this.#context;
    localNode.announce({ backupKeys: this.#keys.labels });
    await this.#originFile.load();
    await this.#successorsFile.load();
    await this.location.load();
    await this.#diskCheck.readBackup();
    this.failover.open();
    if (localNode.openLog.hasHistory && localNode.action().kind === 'refuse') {
      const { message } = new ForeignBackupError(chain.archive.url, chain.head!, node.cluster()!);
      throw new BackupError(
        'foreign',
        `${message}, whose data is in ${settings.dataDir}; nothing was changed. ` +
          `To start from the backup, move that directory away. To keep its data, use a different ${settingName('backup')}`,
      );
    }
    localNode.onGossip(() => changes.notify());
    changes.listen(() => this.#originFile.update());
    this.#monitor.start();
  }

  /** Undoes the claim if `cluster` fails to start. Works even after `close`, and never rejects. */
  async abandonClaim(cluster: string): Promise<void> {
    const controller = new AbortController();
    const rollback = abandonClaim(new Archive(this.#openStorage(controller.signal), this.#keys), cluster);
    await inTime(this.#context.clock, abandonTimeoutMs, rollback, () => new Error('timed out')).catch(() => {});
    controller.abort();
  }

  /** Starts the replica as `Replica.start` does, and then the periodic tasks. */
  async startReplica(shouldBootstrap: boolean, configure: () => Promise<void>): Promise<void> {
    const { replica, machine, lease, tasks, clock } = this.#context;
    // A seal is the log entry that stops writes for a handover. Listen only from now on, because any seals in a
    // restored backup belong to earlier clusters.
    machine.onSeal = (isSealed) => this.#handover.onSealApplied(isSealed);
    // Send heartbeats, because writing the restored state to disk can take a long time.
    if (shouldBootstrap)
      return lease.withHeartbeats(replica.start(shouldBootstrap, configure)).then(() => this.#startComponents());
    await replica.start(shouldBootstrap, /* configure */ undefined, async () => {
      const { commitIndex, lastIndex } = replica.log.status();
      // Apply the log first, because only the applied state can be compared with the backup.
      while (replica.log.status().appliedIndex < commitIndex && !this.#isStopping)
        await pause(clock, applyPollMs, tasks.signal);
      this.#startComponents();
      this.failover.enterStandbyIfReplaced();
      // An empty log has nothing to compare.
      if (lastIndex > 0) await this.#diskCheck.awaitComparison(() => this.failover.isStandby);
    });
    this.#context.changes.notify();
  }

  /**
   * Starts uploading frequently while the node is still serving, because the host may kill the process before the
   * shutdown completes.
   */
  prepareStop(): void {
    this.#failoverStopPromise ??= this.failover.stop();
    this.uploadUrgentlyUntil(Number.POSITIVE_INFINITY);
  }

  /** Uploads immediately, and then frequently until the monotonic time `untilMs`. */
  uploadUrgentlyUntil(untilMs: number): void {
    this.#schedule.setUrgentUntil(untilMs);
    this.#context.tasks.wake('upload');
  }

  /** Runs the final upload once requests have stopped, unless this node has left a running cluster. Never rejects. */
  async finish(): Promise<void> {
    if (this.#isStarted && !this.failover.isStandby) this.#context.lease.updateSuccessors();
    this.#context.tasks.stop();
    await Promise.all([
      this.#finishUploads(),
      this.#originFile.saved,
      this.#successorsFile.pendingWrite,
      this.location.file.pendingWrite,
    ]);
    await bestEffort(this.#context.clock, this.#cleanUpTestObjects());
  }

  async #finishUploads(): Promise<void> {
    const { replica } = this.#context;
    const { isStandby, state } = this.failover;
    if ((isStandby && !hasUnsavedTail(state)) || !replica.isMember)
      return bestEffort(this.#context.clock, this.#failoverStopPromise);
    await runFinalUpload(this.#context, {
      failover: this.failover,
      handover: this.#handover,
      maintenance: this.#maintenance,
    });
  }

  /** Stops the tasks and aborts all requests to the object store. */
  close(): void {
    this.#context.tasks.stop();
    this.#closeController.abort();
  }

  stats(): BackupStats {
    const { node, tasks } = this.#context;
    const { ageMs, ...status } = this.#schedule.status();
    const isHandedOver = this.failover.isStandby;
    return {
      ...status,
      ageMs: node.leaderTerm() === undefined ? undefined : ageMs,
      failures: tasks.failures,
      error: this.#error,
      refusals: this.writes.rejectedCount,
      silentMs: this.#silence.silentMs,
      isHandedOver,
    };
  }

  /** Updates the availability immediately if the writer lease has expired. */
  checkLease(): void {
    this.#monitor.checkLease();
  }

  get isSaving(): boolean {
    return this.#backgroundSave.isRunning;
  }

  get hasSaveFailed(): boolean {
    return this.#backgroundSave.hasFailed || this.#error !== undefined;
  }

  save(): Promise<void> | undefined {
    return this.#backgroundSave.start();
  }

  /**
   * Returns the time of the last record, or 0 if the backup is empty. A follower reads it from the object store. If
   * that read fails, returns the last known time, or undefined if there is none.
   */
  async savedAtMs(): Promise<number | undefined> {
    const { replica, uploader } = this.#context;
    const cachedTimeMs = uploader.head?.timeMs;
    if (replica.log.isLeader && cachedTimeMs !== undefined) return cachedTimeMs;
    const pendingTimeMs = this.#readHead().then((head) => head?.timeMs ?? 0);
    return (await bestEffort(this.#context.clock, pendingTimeMs)) ?? cachedTimeMs;
  }

  /** Returns the backup's state for `dcache-client status`. A follower estimates the lag from the last record. */
  async state(): Promise<{ lagMs: number | undefined; error: string | undefined }> {
    const { machine, node } = this.#context;
    const { ageMs, error } = this.stats();
    if (ageMs !== undefined || !this.#isStarted || this.failover.isStandby) return { lagMs: ageMs, error };
    const head = await bestEffort(this.#context.clock, this.#readHead());
    if (!head) return { lagMs: undefined, error };
    const isBehind = head.position.revision < machine.revision;
    return { lagMs: isBehind ? Math.max(0, node.nowMs() - head.timeMs) : 0, error };
  }

  /** Creates the state that all components share. Its callbacks must not run before the constructor has finished. */
  #createContext(options: NodeBackupOptions, objectStore: ObjectStorage): BackupContext {
    const { settings, clock, logger, hooks, replica, machine, localNode } = options;
    const timing = timingOf(settings);
    const storage = withHedging(objectStore, {
      clock,
      stalledMs: timing.stalledMs,
      isUrgent: (): boolean =>
        this.#schedule.isUrgent ||
        this.#handover.isSealed ||
        lease.checkNeedsStore() ||
        (this.#isStarted && !replica.hasLeader),
      isRestoring: () => this.failover.state.name === 'claiming',
    });
    const chain = new Chain(new Archive(storage, this.#keys));
    const changes = new ChangeSignal(clock);
    const tasks = new Tasks(clock, logger, () => changes.notify());
    const hosts = new HostFacts(replica, localNode, options.restart?.isNetworkProven ?? false);
    const keyChange = new KeyChange({ archive: chain.archive, replica, localNode, timing, clock, logger });
    const node: UploadingNode = {
      cluster: () => localNode.openLog.cluster,
      leaderTerm: () => (replica.log.isLeader && !this.failover.isStandby ? replica.log.leaderTerm : undefined),
      catchUp: (term) => catchUpIn(this.#context, term),
      nowMs: () => replica.time.nowMs(),
      addresses: (cluster) => localNode.discovery?.addressesOf(cluster),
      hosts: () => hosts.describe(),
      changesKey: (head) => keyChange.checkDue(head),
      takeoverMs: timing.takeoverMs,
      onCheckpoint: (error) => this.#backgroundSave.recordSnapshotResult(error),
      onCompared: (unproven) => this.#diskCheck.onCompared(unproven),
    };
    const uploader = new Uploader(chain, machine, node, logger);
    const lease = this.#createLease(options, { chain, node, timing });
    return {
      settings,
      clock,
      logger,
      hooks,
      replica,
      machine,
      timing,
      node,
      chain,
      uploader,
      lease,
      hosts,
      keyChange,
      tasks,
      changes,
      localNode,
    };
  }

  #createLease(
    options: NodeBackupOptions,
    { chain, node, timing }: Pick<BackupContext, 'chain' | 'node' | 'timing'>,
  ): WriterLease {
    const { localNode, clock } = options;
    return new WriterLease(chain.archive, timing, clock, {
      // No lease is needed if the backup belongs to an unrelated cluster, because no successor can start from it.
      term: () =>
        this.#isStarted && (!chain.head || chain.checkWrittenBy(node.cluster())) ? node.leaderTerm() : undefined,
      followers: () => checkFollowers(options),
      leaderReport: () => leaderReportOf(options),
      publish: (successorIds, missing) => {
        this.#successorsFile.update(successorIds);
        localNode.announce({ missing: missing.length > 0 ? missing : undefined });
      },
    });
  }

  #createMonitor(options: NodeBackupOptions): AvailabilityMonitor {
    const { hooks, tasks, uploader } = this.#context;
    // Clients are held only while a node that has served them is being replaced. A process that is starting for the
    // first time has no such clients, so it counts as ready from the beginning.
    let wasReady = options.restart?.isNewProcess ?? true;
    const compute = (leaseState: LeaseState): Availability => {
      wasReady ||= hooks.holdsClients === true && options.isCaughtUp();
      return availabilityOf(this.failover.facts(), {
        holdsClients: hooks.holdsClients === true && !this.#isStopping,
        wasReady,
        lease: leaseState,
        isStoreFailing: tasks.errors.has('handover') || tasks.errors.has('restore'),
        hasHandedOver: uploader.head?.isReleased === true,
        isSealed: this.#handover.isSealed,
      });
    };
    return new AvailabilityMonitor(this.#context, this.#access, compute);
  }

  get #isStopping(): boolean {
    return this.#failoverStopPromise !== undefined;
  }

  get #error(): string | undefined {
    return this.#schedule.error ?? this.#silence.message;
  }

  /** Reads the backup's last record. Concurrent callers share one request. */
  #readHead(): Promise<Head | undefined> {
    this.#pendingHeadRead ??= this.#context.chain.archive.head().finally(() => {
      this.#pendingHeadRead = undefined;
    });
    return this.#pendingHeadRead;
  }

  #startComponents(): void {
    const { lease, chain } = this.#context;
    const hasReadBackup = chain.pollCount > 0 || chain.head !== undefined;
    lease.start(this.#successorsFile.loadedIds, hasReadBackup);
    this.#monitor.watchLease();
    this.#isStarted = true;
    this.failover.start();
    this.#schedule.start();
    this.#maintenance.start();
    this.#silence.start();
    this.#access.start();
    this.witness.start();
    this.location.start();
    // Refresh the health report whenever `canVote` changes.
    let couldVote = false;
    this.#context.changes.listen(() => {
      if (this.canVote === couldVote) return;
      couldVote = !couldVote;
      this.#context.replica.cluster.health.update();
    });
    this.#context.replica.requests.onRequest = () => this.#monitor.checkLease();
  }
}
