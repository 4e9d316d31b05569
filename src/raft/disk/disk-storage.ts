import { type Clock, type Logger, type Random, silentLogger, systemClock, systemRandom } from '#base';
import type { InitialState } from '../core/log-reader.ts';
import type { ConfState, Entry, HardState, NodeId, Snapshot, SnapshotMetadata } from '../core/message.ts';
import { EntryType, noBytes, noNode } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import {
  emptyConfState,
  emptyHardState,
  type LogStorage,
  type SnapshotFile,
  type StoredSnapshot,
} from '../log/storage.ts';
import { syncDirectories } from './durable-file.ts';
import { type FileSystem, nodeFileSystem } from './file-system.ts';
import { claimDirectory, foreignClusterError, type Identity, writeIdentity } from './identity.ts';
import { readRecords } from './log-record.ts';
import { LogWriter } from './log-writer.ts';
import { SegmentStore } from './segment-store.ts';
import { SnapshotDirectory } from './snapshot-directory.ts';
import { createSnapshotFile, openSnapshotFile } from './snapshot-file.ts';
import { StoredEntries } from './stored-entries.ts';

/** Default size of a log file. */
export const defaultSegmentBytes: number = 16 * 1024 * 1024;
const defaultCacheBytes = 32 * 1024 * 1024;

export type FsyncPolicy = 'always' | 'everysec';

export interface DiskStorageOptions {
  /** The directory of the log. Only this node may use it. Created if it does not exist. */
  readonly directory: string;
  /** The node ID for a new log. If given, it must match the ID of an existing log. Default: random, below 2^52. */
  readonly nodeId?: NodeId;
  /** The cluster ID. If given, it must match any cluster ID that the log already has. Unset by default. */
  readonly clusterId?: string;
  /** Size of a log file, from 64 KiB to 1 GiB. There are always at least two. Default 16 MiB. */
  readonly segmentBytes?: number;
  /**
   * Maximum size of the in-memory cache of recent entries. Older entries are read synchronously from disk. Default 32
   * MiB. Only a large write reaches this limit: the cache normally holds up to 8 MiB, or 256 KiB on a single node.
   */
  readonly cacheBytes?: number;
  /**
   * With `everysec`, a single-node cluster acknowledges entries once the operating system has them. If the machine
   * crashes, up to about two seconds of entries are lost. Default `always`.
   */
  readonly fsync?: FsyncPolicy | undefined;
  /** Default: the real file system. */
  readonly fileSystem?: FileSystem;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
}

/**
 * The log and its latest snapshot on disk. This class also locks the directory, stores the node and cluster IDs, and
 * recovers the log at startup.
 *
 * Entries that are appended during a write are written together in the next one (group commit). The first failed write
 * or sync is final: the state on disk is unknown afterwards, and a later successful sync does not prove that the data
 * is durable. (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020)
 *
 * Files in the directory: `identity.json`, `lock` and its socket, `log-….wal` (see `segment.ts`), `snapshot-…`
 * (see `snapshot-directory.ts`), `newest-…` (see `newest-segment.ts`).
 */
export class DiskStorage implements LogStorage {
  readonly isDurable = true;
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #segments: SegmentStore;
  readonly #snapshots: SnapshotDirectory;
  readonly #writer: LogWriter;
  readonly #unlock: () => Promise<void>;
  readonly #entries: StoredEntries;
  readonly #logger: Logger;
  readonly #configuredFsync: FsyncPolicy;
  #fsync: FsyncPolicy;
  /** Set once this process has lost the directory lock. */
  #lockLoss: RaftError | undefined;
  #identity: Identity;
  #hardState: HardState = emptyHardState;
  #snapshot: SnapshotMetadata | undefined;
  #confState: ConfState = emptyConfState;
  /** The index of the last membership change that was appended. */
  #membershipChangeIndex = 0;
  /** Resolves when all earlier `#adoptSnapshot` calls have finished. */
  #lastAdoption: Promise<void> = Promise.resolve();
  #snapshotBytes = 0;
  #reclaimableBytes = 0;

  private constructor(
    options: DiskStorageOptions & { readonly fileSystem: FileSystem },
    identity: Identity,
    segments: SegmentStore,
    unlock: () => Promise<void>,
  ) {
    this.#fileSystem = options.fileSystem;
    this.#directory = options.directory;
    this.#identity = identity;
    this.#segments = segments;
    this.#unlock = unlock;
    this.#logger = options.logger ?? silentLogger;
    this.#snapshots = new SnapshotDirectory(options.fileSystem, options.directory);
    this.#configuredFsync = options.fsync ?? 'always';
    this.#fsync = this.#configuredFsync;
    this.#entries = new StoredEntries(segments, options.cacheBytes ?? defaultCacheBytes);
    this.#writer = new LogWriter(segments, options.clock ?? systemClock, (written, segment, position) =>
      this.#entries.recordWritten(written, segment, position, this.#writer.firstUnwrittenIndex),
    );
  }

  /**
   * Opens the log in a directory, or creates one. All data that the storage returns afterwards is durable, including
   * data that an earlier process wrote without a sync. Rejects with a `RaftError`:
   *
   * - `foreign`: another process uses the log, or it belongs to another node, cluster or version
   * - `corrupt`: the log is damaged, other than by a torn last write. The message names the file and the offset
   * - `disk-full`: there is no space for a new log
   * - `io`: the recovered data cannot be synced
   */
  static async open(options: DiskStorageOptions): Promise<DiskStorage> {
    const { directory, segmentBytes = defaultSegmentBytes, fileSystem = nodeFileSystem } = options;
    const { clock = systemClock, random = systemRandom, logger = silentLogger } = options;
    if (!Number.isSafeInteger(segmentBytes) || segmentBytes < 65_536 || segmentBytes > 2 ** 30)
      throw new TypeError(`segmentBytes must be an integer from 65536 to ${2 ** 30}, got ${String(segmentBytes)}`);
    await fileSystem.makeDirectory(directory);
    let storage: DiskStorage | undefined;
    const unlock = await fileSystem.lock(directory, (error) => {
      // If the lock is lost before the storage exists, the first write fails instead.
      if (storage) storage.#lockLoss = error;
    });
    const segments = new SegmentStore({ fileSystem, directory, segmentBytes, random, clock, logger });
    try {
      await syncDirectories(fileSystem, directory);
      const expectedIdentity = { nodeId: options.nodeId, clusterId: options.clusterId };
      const identity = await claimDirectory(fileSystem, directory, expectedIdentity, random);
      storage = new DiskStorage({ ...options, fileSystem }, identity, segments, unlock);
      await storage.#recover();
      return storage;
    } catch (error) {
      segments.stopWaiting();
      await segments.close();
      await unlock();
      const { code } = error as { code?: string };
      if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error;
      throw new RaftError('disk-full', `${directory}: not enough disk space to create the log`, { cause: error });
    }
  }

  get nodeId(): NodeId {
    return this.#identity.nodeId;
  }

  /** Undefined until it is set by the options or by `adoptCluster`. */
  get clusterId(): string | undefined {
    return this.#identity.clusterId;
  }

  /** Stores the cluster id durably. Rejects with `foreign` if the log belongs to another cluster. */
  async adoptCluster(clusterId: string): Promise<void> {
    const currentClusterId = this.#identity.clusterId;
    if (currentClusterId === clusterId) return;
    if (currentClusterId !== undefined) throw foreignClusterError(this.#directory, currentClusterId, clusterId);
    const identity = { nodeId: this.nodeId, clusterId };
    await writeIdentity(this.#fileSystem, this.#directory, identity);
    this.#identity = identity;
  }

  get failure(): RaftError | undefined {
    return this.#lockLoss ?? this.#writer.failure;
  }

  /** The policy that is in effect. */
  get fsync(): FsyncPolicy {
    return this.#fsync;
  }

  /** Whether all acknowledged entries are durable. */
  get isSynced(): boolean {
    return this.#writer.isSynced;
  }

  /** Resolves when all entries so far are durable. */
  sync(): Promise<void> {
    return this.#writer.sync();
  }

  /** Records that this node is the only member, which allows the configured fsync policy and a smaller cache. */
  noteAlone(): void {
    this.#entries.isAlone = true;
    this.#fsync = this.#configuredFsync;
  }

  /** Records that the cluster has other members. Every write is then synced, regardless of the configured policy. */
  noteOtherMembers(): void {
    this.#entries.isAlone = false;
    if (this.#fsync === 'always') return;
    this.#fsync = 'always';
    this.#logger.warn(
      {},
      'fsync everysec only applies to a single node; syncing every write while the cluster has other members',
    );
  }

  get isFull(): boolean {
    return this.#segments.isFull;
  }

  /** The preallocated space that is left in the current log file. */
  get reservedBytes(): number {
    return this.#segments.availableBytes;
  }

  /** The disk space used by the log and its snapshots. */
  get fileBytes(): number {
    return this.#segments.fileBytes + this.#snapshotBytes + this.#reclaimableBytes;
  }

  /** The part of `fileBytes` that a second snapshot temporarily occupies until the older snapshot is removed. */
  get reclaimableBytes(): number {
    return this.#reclaimableBytes;
  }

  get sizeBytes(): number {
    return this.#entries.sizeBytes;
  }

  initialState(): InitialState {
    return { hardState: this.#hardState, confState: this.#confState };
  }

  firstIndex(): number {
    return this.#entries.firstIndex;
  }

  lastIndex(): number {
    return this.#entries.lastIndex;
  }

  term(index: number): number | undefined {
    return this.#entries.term(index);
  }

  /** Reads older entries from disk, which blocks the thread. */
  entries(lo: number, hi: number, maxBytes: number): readonly Entry[] | undefined {
    return this.#entries.read(lo, hi, maxBytes);
  }

  /** The snapshot at the start of the log. `openSnapshot` returns its data. */
  snapshot(): Snapshot | undefined {
    return this.#snapshot === undefined ? undefined : { metadata: this.#snapshot, data: noBytes };
  }

  firstIndexWithin(maxBytes: number): number {
    return this.#entries.firstIndexWithin(maxBytes);
  }

  /** Pass `isAlone` if this node is the only member. The write may then complete synchronously and return undefined. */
  append(entries: readonly Entry[], hardState: HardState | undefined): Promise<void>;
  append(entries: readonly Entry[], hardState: HardState | undefined, isAlone: boolean): Promise<void> | undefined;
  append(entries: readonly Entry[], hardState: HardState | undefined, isAlone = false): Promise<void> | undefined {
    const written = this.#append(entries, hardState, isAlone);
    return isAlone ? written : Promise.resolve(written);
  }

  #append(entries: readonly Entry[], hardState: HardState | undefined, isAlone: boolean): Promise<void> | undefined {
    const { term, vote, commit } = this.#hardState;
    if (hardState !== undefined) this.#hardState = hardState;
    // Always sync a new term or vote. A node that forgot its term could write different entries with the same index and
    // term, which a backup could not distinguish.
    const keepsVote = hardState === undefined || (hardState.term === term && hardState.vote === vote);
    const isDeferred = isAlone && keepsVote && this.#fsync === 'everysec';
    // A new commit index can be written lazily, unless it commits a membership change. A node that forgot a committed
    // removal would need the removed member's vote to learn about it again.
    if (entries.length === 0 && hardState !== undefined && keepsVote && commit >= this.#membershipChangeIndex)
      return this.#writer.writeLazily(hardState, isDeferred);
    for (const entry of entries) this.#noteMembershipChange(entry);
    this.#entries.append(entries);
    return this.#writer.write({ entries, hardState, isDeferred });
  }

  #noteMembershipChange({ type, index }: Pick<Entry, 'type' | 'index'>): void {
    if (type !== EntryType.normal) this.#membershipChangeIndex = index;
  }

  async applySnapshot(metadata: SnapshotMetadata, hardState: HardState | undefined): Promise<void> {
    if (this.#snapshot === undefined || this.#snapshot.index < metadata.index)
      throw new RaftError('refused', `cannot apply the snapshot at index ${metadata.index}: it is not on disk`);
    if (hardState !== undefined) this.#hardState = hardState;
    await this.#reset(metadata, hardState);
  }

  /** Removes the entries up to `index`, but never those that the snapshot on disk does not cover. */
  compact(index: number): void {
    const last = Math.min(index, this.#snapshot?.index ?? 0, this.lastIndex());
    if (last >= this.firstIndex()) this.#entries.compact(last);
    // Entries that were removed before they were written can have filled further files since.
    this.#segments.removeUpTo(last);
  }

  writeSnapshot(metadata: SnapshotMetadata, replacesNewer = false): Promise<SnapshotFile> {
    return createSnapshotFile(
      this.#fileSystem,
      this.#directory,
      this.#snapshots.nextTemporaryName(),
      metadata,
      (path, fileBytes) => this.#adoptSnapshot(path, metadata, fileBytes, replacesNewer),
      (bytes) => {
        this.#reclaimableBytes += bytes;
      },
    );
  }

  async openSnapshot(): Promise<StoredSnapshot | undefined> {
    if (this.#snapshot === undefined) return undefined;
    return openSnapshotFile(this.#fileSystem, this.#snapshots.pathOf(this.#snapshot));
  }

  async close(): Promise<void> {
    await this.#writer.close();
    await this.#segments.close();
    await this.#unlock();
  }

  // ------------------------------------------------------------------------------------------------------ snapshots

  /**
   * Makes the complete, synced file at `path` the current snapshot, or removes it (see `writeSnapshot`). Calls are
   * serialized, because a local snapshot and one from the leader can finish at the same time.
   */
  #adoptSnapshot(path: string, metadata: SnapshotMetadata, fileBytes: number, replacesNewer: boolean): Promise<void> {
    const adoption = this.#lastAdoption.then(async () => {
      const old = this.#snapshot;
      if (old !== undefined && old.index >= metadata.index && !replacesNewer) return this.#fileSystem.remove(path);
      await this.#snapshots.add(path, metadata);
      this.#snapshot = metadata;
      // A snapshot with the same index has the same name, so the new file has overwritten it.
      if (old !== undefined && old.index !== metadata.index) await this.#snapshots.remove(old);
      this.#snapshotBytes = fileBytes;
    });
    this.#lastAdoption = adoption.catch(() => {});
    return adoption;
  }

  /** Empties the log, so that it continues after the snapshot. */
  async #reset(metadata: SnapshotMetadata, hardState: HardState | undefined): Promise<void> {
    this.#entries.reset(metadata.index, metadata.term);
    this.#confState = metadata.confState;
    const { index, term } = metadata;
    return this.#writer.write({ reset: { index, term }, entries: [], hardState });
  }

  // ------------------------------------------------------------------------------------------------------- recovery

  /** Replays the log files, then reconciles them with the newest snapshot. */
  async #recover(): Promise<void> {
    await this.#segments.recover((segment, payload, position) => {
      readRecords(payload, `${segment.path} at offset ${position}`, (record) => {
        if (record.type === 'hardState') this.#hardState = record.hardState;
        else this.#entries.replay(record, segment, position);
        if (record.type === 'entry') this.#noteMembershipChange(record.entry);
      });
    });
    const last = this.lastIndex();
    this.#writer.setRecoveredState({ index: last, term: this.term(last)! }, this.#hardState);
    await this.#recoverSnapshot();
    if (this.#hardState.commit > this.lastIndex()) {
      const { commit } = this.#hardState;
      throw new RaftError(
        'corrupt',
        `${this.#directory}: the commit index is ${commit}, but the log ends at ${this.lastIndex()}`,
      );
    }
  }

  /** Finds the newest snapshot, removes incomplete files, and makes the log follow the snapshot. */
  async #recoverSnapshot(): Promise<void> {
    const newest = await this.#snapshots.recover();
    if (newest === undefined) {
      await this.#segments.removeLeftovers(/* areObsolete */ false);
      if (this.firstIndex() === 1) return;
      throw new RaftError(
        'corrupt',
        `${this.#directory}: the log begins at ${this.firstIndex()}, but there is no snapshot`,
      );
    }
    const { metadata, fileBytes } = await openSnapshotFile(this.#fileSystem, newest, /* shouldSync */ true);
    this.#snapshotBytes = fileBytes;
    const snapshotReachesLog = metadata.index >= this.firstIndex() - 1;
    await this.#segments.removeLeftovers(snapshotReachesLog);
    if (!snapshotReachesLog) {
      const reason = `the log begins at ${this.firstIndex()}, after the snapshot at index ${metadata.index}`;
      throw new RaftError('corrupt', `${this.#directory}: ${reason}`);
    }
    this.#snapshot = metadata;
    this.#confState = metadata.confState;
    const { term, vote, commit } = this.#hardState;
    // The snapshot proves that its index is committed. If its term is new to this node, the node has not voted in it.
    this.#hardState = {
      term: Math.max(term, metadata.term),
      vote: term >= metadata.term ? vote : noNode,
      commit: Math.max(commit, metadata.index),
    };
    if (this.term(metadata.index) === metadata.term) return;
    // The snapshot's last entry is not in the log: the snapshot came from a leader, or was ahead of the disk. The
    // old log is obsolete, so discard it. Free its files first, because the disk may be too full to record that.
    this.#segments.removeUpTo(metadata.index);
    await this.#reset(metadata, this.#hardState);
  }
}
