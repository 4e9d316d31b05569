import { lstat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import {
  type Clock,
  fileError,
  fromUtf8,
  hostLimits,
  type Logger,
  StartError,
  settingAdvice,
  settingName,
  utf8,
} from '#base';
import {
  DiskStorage,
  type FileSystem,
  type FsyncPolicy,
  type LogStorage,
  MemoryStorage,
  nodeFileSystem,
  RaftError,
  readSmallFile,
  replaceFile,
} from '#raft';
import type { RespDisk } from '#redis';
import { hideFromProjectTools } from '../config/project-files.ts';
import { nameFile, parseNameFile } from '../config/settings/stored-name.ts';
import { defaultDataDir } from '../config/settings/table.ts';
import { newRaftId } from './cluster-id.ts';
import { withoutSyncs } from './unsynced-files.ts';
import { createFreeSpaceReader, segmentBytesFor, Volume } from './volume.ts';

export interface LocalLogOptions {
  readonly inMemory: boolean;
  /** The log directory. Ignored for an in-memory log. */
  readonly dataDir: string;
  /** Use `no` only if the directory is never reopened after a machine crash. Default `always`. */
  readonly fsync?: FsyncPolicy | 'no';
  /** The name of this node. */
  readonly name: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Defaults to the real file system. */
  readonly fileSystem?: FileSystem;
}

/** The format version of the file that stores the node's name. */
const nameFormat = 1;

/**
 * This node's log storage, which determines its Raft ID. An in-memory log gets a new ID on every start, because a node
 * that has forgotten its vote must never rejoin under the old ID. A durable log stores the ID in its directory. It also
 * stores the cluster ID there, and tracks the free space on its volume.
 */
export class LocalLog implements RespDisk {
  readonly storage: LogStorage;
  readonly raftId: number;
  /** The data directory. Empty for an in-memory log. */
  readonly dataDir: string;
  /** The disk volume that holds the log. Undefined for an in-memory log. */
  volume: Volume | undefined;
  readonly #disk: DiskStorage | undefined;
  readonly #isSyncEnabled: boolean;
  #cluster: string | undefined;

  /**
   * For a log on disk, pass the same object as `storage` and `disk`, and set `isSyncEnabled` if its writes are synced.
   * Without `dataDir`, the node stores no files other than its log.
   */
  constructor(storage: LogStorage, raftId: number, disk?: DiskStorage, dataDir = '', isSyncEnabled = false) {
    this.#isSyncEnabled = isSyncEnabled;
    this.dataDir = dataDir;
    this.storage = storage;
    this.raftId = raftId;
    this.#disk = disk;
    this.#cluster = disk?.clusterId;
  }

  /**
   * Opens or creates the log. Rejects with an error that names the data directory if that directory is damaged or
   * belongs to another node or process.
   */
  static async open(options: LocalLogOptions): Promise<LocalLog> {
    const { inMemory, dataDir, name, clock, logger, fsync, fileSystem = nodeFileSystem } = options;
    if (inMemory) return new LocalLog(new MemoryStorage(), newRaftId());
    try {
      await fileSystem.makeDirectory(resolve(dataDir));
      if (dataDir === defaultDataDir) await checkOwner(dataDir);
      await claimForName(fileSystem, dataDir, name, logger);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
      throw fileError(`${settingName('data-dir')} ${dataDir} cannot be used`, error as Error);
    }
    // Free space can be measured only on the real file system.
    const readFreeBytes = options.fileSystem ? async () => undefined : createFreeSpaceReader(dataDir);
    const segmentBytes = segmentBytesFor(await readFreeBytes());
    const cacheBytes = hostLimits().tables.logCacheBytes;
    try {
      const syncOptions = fsync === 'no' ? { fileSystem: withoutSyncs(fileSystem) } : { fileSystem, fsync };
      const disk = await DiskStorage.open({
        directory: join(dataDir, 'raft'),
        ...syncOptions,
        segmentBytes,
        cacheBytes,
        clock,
        logger,
      });
      if (!options.fileSystem) await hideFromProjectTools(dataDir);
      const log = new LocalLog(disk, disk.nodeId, disk, dataDir, fsync !== 'no');
      log.volume = new Volume(disk, segmentBytes, readFreeBytes);
      await log.volume.measure();
      return log;
    } catch (error) {
      throw await explainOpenFailure(error, dataDir, segmentBytes);
    }
  }

  /** This node's cluster ID. Undefined until it has joined or bootstrapped a cluster. */
  get cluster(): string | undefined {
    return this.#cluster;
  }

  get isDurable(): boolean {
    return this.#disk !== undefined;
  }

  get fsync(): FsyncPolicy | 'no' {
    return this.#isSyncEnabled ? this.#disk!.fsync : 'no';
  }

  get isSynced(): boolean {
    return this.#isSyncEnabled && this.#disk!.isSynced;
  }

  get isFull(): boolean {
    return this.storage.isFull;
  }

  async sync(): Promise<void> {
    await this.#disk?.sync();
  }

  /**
   * Whether the log contains entries, in which case this node must not bootstrap a cluster. A stored cluster ID is not
   * enough to tell: the node may have stopped between storing the ID and writing its first entry.
   */
  get hasHistory(): boolean {
    return this.storage.lastIndex() > 0;
  }

  /** Stores the cluster ID, durably if the log is on disk. */
  async adoptCluster(cluster: string): Promise<void> {
    await this.#disk?.adoptCluster(cluster);
    this.#cluster = cluster;
  }
}

/** Adds the data directory to a file system error or a full disk error. Returns other errors unchanged. */
async function explainOpenFailure(error: unknown, dataDir: string, segmentBytes: number): Promise<unknown> {
  const fault = (error instanceof RaftError && error.code === 'io' ? error.cause : error) as NodeJS.ErrnoException;
  if (fault?.syscall) return fileError(`${settingName('data-dir')} ${dataDir} cannot be used`, fault);
  if (!(error instanceof RaftError && error.code === 'disk-full')) return error;
  const message = `${settingName('data-dir')} ${await describeFullDisk(dataDir, 2 * segmentBytes)}`;
  return new RaftError('disk-full', message, { cause: error });
}

/** Explains how much space the log needs. It allocates one file at startup, and a second before the first is full. */
async function describeFullDisk(directory: string, neededBytes: number): Promise<string> {
  const inMiB = (bytes: number): string => `${Math.round(bytes / 1_048_576)} MiB`;
  const availableBytes = await createFreeSpaceReader(directory)();
  const free = availableBytes === undefined ? 'less than that is free' : `only ${inMiB(availableBytes)} are free`;
  return `${directory}: the disk is full. The log needs ${inMiB(neededBytes)} to start, but ${free}; delete other files there, or choose another directory`;
}

/**
 * Records the node's name in the data directory. Rejects a directory that belongs to another node, whose log and votes
 * must not be reused. Rewrites the file if a power failure left it empty before it was synced.
 */
async function claimForName(fileSystem: FileSystem, dataDir: string, name: string, logger: Logger): Promise<void> {
  const path = join(dataDir, nameFile);
  const bytes = await readSmallFile(fileSystem, dataDir, nameFile);
  if (bytes === undefined || bytes.every((byte) => byte === 0)) {
    if (bytes !== undefined) logger.warn({ path }, `${path} is empty; rewriting it for node ${name}`);
    // The presence of `placeholders` marks a directory created after version 0.7.0. An older directory may depend on
    // the literal text of a placeholder, which `settings/placeholders.ts` then rejects.
    const content = JSON.stringify({ format: nameFormat, name, placeholders: 'compose' }, undefined, 2);
    await replaceFile(fileSystem, dataDir, nameFile, utf8(`${content}\n`));
    return;
  }
  const { format, name: storedName } = parseNameFile(fromUtf8(bytes));
  if (typeof format === 'number' && format > nameFormat)
    throw new StartError(
      'unsupported',
      `${path} has format ${format}, but this version reads format ${nameFormat}; run the newer version that wrote it`,
    );
  if (format !== nameFormat || typeof storedName !== 'string')
    throw new StartError('corrupt', `${path} is damaged; it should contain {"format":1,"name":"…"}`);
  if (storedName !== name)
    throw new StartError(
      'foreign',
      `${dataDir} belongs to node ${storedName}, not to ${name}; use ` +
        settingAdvice('id', (id) => `${id} ${storedName} or `) +
        `another ${settingName('data-dir')}`,
    );
}

/** Any user can create the default data directory, and its owner can replace or read whatever the node stores there. */
async function checkOwner(dataDir: string): Promise<void> {
  const { uid } = await lstat(dataDir);
  if (uid === 0 || uid === (process.geteuid?.() ?? uid)) return;
  throw new StartError(
    'foreign',
    `the default data directory ${dataDir} belongs to user ${uid}, who could read the data; run as that user, or set ` +
      `${settingName('data-dir')} to another directory`,
  );
}
