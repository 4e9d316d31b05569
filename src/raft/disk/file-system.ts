import { readSync } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, stat, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { noBytes } from '#base';
import { inheritOwnership } from '#base/data-directory';
import { syncFile } from '#base/sync-file';
import { RaftError } from '../errors.ts';
import { heldLockOf, lockDirectory } from './directory-lock.ts';
import { FileReserve } from './file-reserve.ts';
import { detectLockLoss, type HeldLock } from './lock-mark.ts';
import { assertLogOwned, writeAll, writeInWorker } from './write-worker.ts';

/**
 * The file system operations of the log. Tests can replace them to simulate torn writes, failed syncs, a full disk or
 * corruption. Paths are joined with `/`. Every method rejects with the error of the system (`code` such as `ENOSPC`,
 * `ENOENT`, `EIO`).
 */
export interface FileSystem {
  /** Creates the directory and its parents, accessible only to this user. Existing directories are left as they are. */
  makeDirectory(path: string): Promise<void>;
  /** The names in the directory, in any order. */
  list(path: string): Promise<string[]>;
  /**
   * `create` creates an empty file that only this user can access, and rejects if it exists. `write` opens an existing
   * file for reading and writing.
   */
  open(path: string, mode: 'create' | 'read' | 'write'): Promise<DiskFile>;
  /** Replaces `to` atomically. Durable only after `syncDirectory`. */
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /** Makes all created, renamed and removed names in the directory durable. */
  syncDirectory(path: string): Promise<void>;
  /**
   * Locks the directory until the returned function is called or the process exits. Rejects with a `foreign` error if
   * another running process holds the lock.
   *
   * If the directory is deleted, replaced or taken over by a process on another machine, `onLost` is called within
   * seconds. From then on, durable writes, renames and removals in the directory fail.
   */
  lock(path: string, onLost?: (error: RaftError) => void): Promise<() => Promise<void>>;
}

/** An open file. Offsets and sizes are in bytes. */
export interface DiskFile {
  size(): Promise<number>;
  /** Writes all of `bytes` at `position`. Durable only after `sync`. */
  write(bytes: Uint8Array, position: number): Promise<void>;
  /**
   * Writes all of `bytes` at `position`, then syncs. `bytes` must not change during the call. `ENOSPC` and `EDQUOT`
   * mean that the write failed and can be repeated. For any other error, see `sync`.
   */
  writeDurably(bytes: Uint8Array, position: number): Promise<void>;
  /**
   * Like `writeDurably`, but without the sync. Unlike `write`, it never queues behind the process's other work, and it
   * detects a lost lock.
   */
  writeUnsynced(bytes: Uint8Array, position: number): Promise<void>;
  /**
   * A synchronous `writeUnsynced`. Returns false if the write might block or has failed, in which case you must call
   * `writeUnsynced`.
   */
  tryWrite(bytes: Uint8Array, position: number): boolean;
  /**
   * Fills `into` with data from `position` on. Returns the number of bytes, which is smaller only at the end of the
   * file.
   */
  read(into: Uint8Array, position: number): Promise<number>;
  /** Like `read`, but synchronous. Used for entries that are no longer in memory. */
  readSync(into: Uint8Array, position: number): number;
  /** Resolves when all written data is durable. After an error, the state on disk is unknown: do not try again. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** Spare file descriptors, so that the log can open files even if the process has reached its limit. */
const descriptorReserve = new FileReserve();

const isWindows = process.platform === 'win32';
/** A reader may have to sync its file. Windows only syncs files that are open for writing. */
const readFlags = isWindows ? 'r+' : 'r';
/** In Deno, a file descriptor is only valid in the thread that has opened it. */
const sharesDescriptors = process.versions['deno'] === undefined;

/**
 * The errors of file systems that cannot sync a directory, such as the shared folders of virtual machines.
 * (docs/design/log.md#durability)
 */
const noDirectorySyncCodes = new Set(['EINVAL', 'ENOTSUP', ...(isWindows ? ['EPERM', 'EACCES', 'EISDIR'] : [])]);

/** Error codes that Windows returns while another program, such as a virus scanner, has the file open. */
const inUseCodes = new Set(isWindows ? ['EPERM', 'EACCES', 'EBUSY'] : []);
const inUsePausesMs = [10, 20, 50, 100, 200, 500, 1_000, 2_000];

/**
 * How long a successful lock check remains valid, in milliseconds. A process that takes over the lock needs longer than
 * this to write its first frame, because it first reads, rewrites and syncs the log.
 */
const lockCheckValidMs = 10;
/**
 * How long the disk counts as responsive after a successful write started. Less frequent writes go through the worker,
 * where the extra cost hardly matters.
 */
const responsiveMs = 20;
/**
 * How long a deferred sync waits for Node's thread pool. A sync is deferred if its writes were already acknowledged.
 * This limit leaves most of the sync's one-second budget for the disk.
 */
const poolWaitMs = 100;

/** The real file system. */
export const nodeFileSystem: FileSystem = {
  makeDirectory,
  list: (path) => descriptorReserve.open(() => readdir(path)),
  async open(path, mode) {
    const flags = { create: 'wx+', read: readFlags, write: 'r+' }[mode];
    if (mode !== 'read') await checkLock(path);
    const handle = await descriptorReserve.open(() => open(path, flags, 0o600));
    if (mode === 'create') await inheritOwnership(path);
    return new NodeFile(handle, heldLockOf(dirname(path)));
  },
  async rename(from, to) {
    await checkLock(to);
    await retryWhileInUse(() => rename(from, to));
  },
  async remove(path) {
    await checkLock(path);
    await retryWhileInUse(() => unlink(path));
  },
  async syncDirectory(path) {
    try {
      const directory = await descriptorReserve.open(() => open(path, readFlags));
      await syncFile(directory).finally(() => directory.close());
    } catch (error) {
      if (!noDirectorySyncCodes.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  },
  lock: lockDirectory,
};

async function retryWhileInUse(change: () => Promise<void>): Promise<void> {
  for (const pauseMs of inUsePausesMs) {
    try {
      return await change();
    } catch (error) {
      if (!inUseCodes.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
    await pause(pauseMs);
  }
  return change();
}

/**
 * Rejects if this thread has lost the lock of the file's directory, because its files may belong to another process
 * now.
 */
async function checkLock(path: string): Promise<void> {
  const heldLock = heldLockOf(dirname(path));
  const loss = heldLock && (await detectLockLoss(heldLock));
  if (loss) throw new RaftError('foreign', loss);
}

/** Creates a directory and its parents. Avoids `recursive`, which loops forever on file systems such as /proc. */
async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST') {
      if ((await stat(path)).isDirectory()) return;
      throw Object.assign(new Error(`${path}: it is a file, not a directory`), {
        code: 'ENOTDIR',
        syscall: 'mkdir',
        path,
      });
    }
    if (code !== 'ENOENT' || dirname(path) === path) throw error;
    await makeDirectory(dirname(path));
    await mkdir(path, { mode: 0o700 }).catch((retryError: NodeJS.ErrnoException) => {
      // Another process may have created it meanwhile.
      if (retryError.code !== 'EEXIST') throw retryError;
    });
  }
  await inheritOwnership(path);
}

/** A real file. Log writes use a dedicated worker thread, so that they never queue in Node's thread pool. */
class NodeFile implements DiskFile {
  readonly #handle: FileHandle;
  readonly #lock: HeldLock | undefined;
  #lockValidUntilMs = 0;
  #responsiveUntilMs = 0;
  #isSyncing = false;
  /** Whether writes to this file are acknowledged before they are synced, so that syncs must not be delayed. */
  #defersSyncs = false;

  constructor(handle: FileHandle, lock: HeldLock | undefined) {
    this.#handle = handle;
    this.#lock = lock;
  }

  async size(): Promise<number> {
    return (await this.#handle.stat()).size;
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    // A POSIX write may write fewer bytes than requested. Repeat it until all are written.
    for (let at = 0; at < bytes.length;) {
      const { bytesWritten } = await this.#handle.write(bytes, at, bytes.length - at, position + at);
      at += bytesWritten;
    }
  }

  writeDurably(bytes: Uint8Array, position: number): Promise<void> {
    return this.#writeChecked(bytes, position, /* shouldSync */ true);
  }

  writeUnsynced(bytes: Uint8Array, position: number): Promise<void> {
    this.#defersSyncs = true;
    return this.#writeChecked(bytes, position, /* shouldSync */ false);
  }

  tryWrite(bytes: Uint8Array, position: number): boolean {
    // Writing to the page cache directly is ten times faster than using the worker. However, it can block during a sync
    // or if the file system hangs, so only do it when no sync is running and a write has recently succeeded.
    const startMs = performance.now();
    this.#defersSyncs = true;
    if (this.#isSyncing || startMs >= this.#responsiveUntilMs) return false;
    try {
      if (startMs >= this.#lockValidUntilMs) {
        assertLogOwned(this.#handle.fd, this.#lock);
        this.#lockValidUntilMs = startMs + lockCheckValidMs;
      }
      writeAll(this.#handle.fd, bytes, position);
      this.#responsiveUntilMs = startMs + responsiveMs;
      return true;
    } catch {
      return false;
    }
  }

  /** Writes on another thread, and rejects if the directory lock was lost or the file was deleted. */
  async #writeChecked(bytes: Uint8Array, position: number, shouldSync: boolean): Promise<void> {
    const startMs = performance.now();
    const isLockFresh = startMs < this.#lockValidUntilMs;
    if (sharesDescriptors)
      await writeInWorker(this.#handle.fd, bytes, position, { lock: this.#lock, syncs: shouldSync, isLockFresh });
    else await this.#writeInPool(bytes, position, shouldSync);
    // Measure from the start of the write, so that a slow write or a process pause does not extend these periods.
    this.#responsiveUntilMs = startMs + responsiveMs;
    this.#lockValidUntilMs = startMs + lockCheckValidMs;
  }

  /** Like `writeInWorker`, but uses Node's thread pool. */
  async #writeInPool(bytes: Uint8Array, position: number, shouldSync: boolean): Promise<void> {
    assertLogOwned(this.#handle.fd, this.#lock);
    await this.write(bytes, position);
    if (shouldSync)
      await this.sync().catch((error: Error) => {
        // Always report `EIO`. `ENOSPC` would invite a retry, which is unsafe after a failed sync.
        throw Object.assign(new Error(`sync: ${error.message}`), { code: 'EIO' });
      });
    assertLogOwned(this.#handle.fd, this.#lock);
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    let at = 0;
    while (at < into.length) {
      const { bytesRead } = await this.#handle.read(into, at, into.length - at, position + at);
      if (bytesRead === 0) break;
      at += bytesRead;
    }
    return at;
  }

  readSync(into: Uint8Array, position: number): number {
    let at = 0;
    while (at < into.length) {
      const bytesRead = readSync(this.#handle.fd, into, at, into.length - at, position + at);
      if (bytesRead === 0) break;
      at += bytesRead;
    }
    return at;
  }

  async sync(): Promise<void> {
    this.#isSyncing = true;
    // Prefer the thread pool, which keeps the worker free for writes. Fall back to the worker if the application is
    // saturating the pool. An empty write makes the worker only sync.
    if (this.#defersSyncs && sharesDescriptors && !(await this.#isPoolFree()))
      await writeInWorker(this.#handle.fd, noBytes, 0, { syncs: true });
    else await syncFile(this.#handle, 'datasync');
    this.#isSyncing = false;
  }

  /** Probes Node's thread pool with a `stat` call. Resolves to whether it completed within `poolWaitMs`. */
  #isPoolFree(): Promise<boolean> {
    return Promise.race([this.#handle.stat().then(() => true), pause(poolWaitMs, false, { ref: false })]);
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}
