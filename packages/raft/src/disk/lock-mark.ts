import { type BigIntStats, closeSync, fstatSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';

/**
 * The lock file that this process has created. Another file at its path means that the directory is no longer this
 * process's.
 */
export interface LockMark {
  readonly path: string;
  /** Device and inode. The owner keeps the file open, so that no other file gets them. */
  readonly file: string;
}

/** With other errors, such as too many open files, the lock may still be there. */
const gone = new Set(['ENOENT', 'ENOTDIR', 'ESTALE']);

export function fileOf({ dev, ino }: BigIntStats): string {
  return `${dev}:${ino}`;
}

/**
 * Why the lock is lost, or undefined. It opens the file, because only this gets past the cache of a network file
 * system.
 */
export function lossNow(mark: LockMark): string | undefined {
  try {
    const fd = openSync(mark.path, 'r');
    try {
      return lossBy(mark, fstatSync(fd, { bigint: true }));
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    return lossByError(mark, error);
  }
}

/** As `lossNow`, for a thread that must not wait for the disk. */
export async function lossOf(mark: LockMark): Promise<string | undefined> {
  try {
    const file = await open(mark.path, 'r');
    return lossBy(mark, await file.stat({ bigint: true }).finally(() => file.close()));
  } catch (error) {
    return lossByError(mark, error);
  }
}

function lossBy({ path, file }: LockMark, found: BigIntStats): string | undefined {
  if (fileOf(found) === file) return undefined;
  return `${path} is no longer the lock of this process: the directory was replaced, or another process has taken it. Give each node its own directory, and start this one again`;
}

function lossByError({ path }: LockMark, error: unknown): string | undefined {
  if (!gone.has((error as NodeJS.ErrnoException).code ?? '')) return undefined;
  return `${path} is gone: the directory was deleted, moved or unmounted. Put it back or give the node an empty one, and start the node again`;
}
