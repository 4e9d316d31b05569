import { type BigIntStats, closeSync, fstatSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';

/** Identifies the lock file that this process created. If a different file appears at its path, the lock is lost. */
export interface HeldLock {
  readonly path: string;
  /** The device and inode numbers. The owner keeps the file open, so that the inode cannot be reused. */
  readonly file: string;
}

/**
 * Errors that prove that the lock file is gone. After other errors, such as too many open files, it may still exist.
 */
const missingFileCodes = new Set(['ENOENT', 'ENOTDIR', 'ESTALE']);

export function fileIdOf({ dev, ino }: BigIntStats): string {
  return `${dev}:${ino}`;
}

/**
 * Returns why the lock was lost, or undefined if it is still held or the check was inconclusive. Opens the file,
 * because only that bypasses a network file system's cache.
 */
export function detectLockLossSync(lock: HeldLock): string | undefined {
  try {
    const fd = openSync(lock.path, 'r');
    try {
      return lockLossFromStats(lock, fstatSync(fd, { bigint: true }));
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    return lockLossFromError(lock, error);
  }
}

/** Like `detectLockLossSync`, for a thread that must not wait for the disk. */
export async function detectLockLoss(lock: HeldLock): Promise<string | undefined> {
  try {
    const file = await open(lock.path, 'r');
    return lockLossFromStats(lock, await file.stat({ bigint: true }).finally(() => file.close()));
  } catch (error) {
    return lockLossFromError(lock, error);
  }
}

function lockLossFromStats({ path, file }: HeldLock, stats: BigIntStats): string | undefined {
  if (fileIdOf(stats) === file) return undefined;
  return `this process no longer holds the lock ${path}: the directory was replaced, or another process took it over; give each node its own directory, and restart this node`;
}

function lockLossFromError({ path }: HeldLock, error: unknown): string | undefined {
  if (!missingFileCodes.has((error as NodeJS.ErrnoException).code ?? '')) return undefined;
  return `${path} is gone: the directory was deleted, moved or unmounted; restore it or provide an empty directory, and restart the node`;
}
