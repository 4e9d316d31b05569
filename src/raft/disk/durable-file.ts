import { dirname } from 'node:path';
import { messageOf, RaftError } from '../errors.ts';
import type { DiskFile, FileSystem } from './file-system.ts';

// After a restart, data may be readable but only in the page cache: the previous process may have ended between a write
// or rename and its sync. So sync everything that was read before using it.

/**
 * Error codes of directories that cannot be synced, because of permissions or because the file system does not support
 * it.
 */
const unsyncableCodes = new Set(['EACCES', 'EPERM', 'ENOENT', 'EINVAL', 'ENOTSUP', 'EROFS']);

/**
 * Syncs `directory` and all of its ancestors, because an earlier process may have created any of them without syncing.
 * Ancestors that cannot be opened or synced are skipped.
 */
export async function syncDirectories(fileSystem: FileSystem, directory: string): Promise<void> {
  await withPathInError(directory, () => fileSystem.syncDirectory(directory));
  let ancestor = directory;
  while (dirname(ancestor) !== ancestor) {
    ancestor = dirname(ancestor);
    try {
      await fileSystem.syncDirectory(ancestor);
    } catch (error) {
      if (!unsyncableCodes.has((error as { code?: string }).code ?? '')) throw syncError(ancestor, error);
    }
  }
}

/** Syncs an open file, adding its path to the error message on failure. */
export function syncFile(file: DiskFile, path: string): Promise<void> {
  return withPathInError(path, () => file.sync());
}

/** Reads up to 64 KiB of a file in `directory`, and syncs the file. Returns undefined if it does not exist. */
export async function readSmallFile(
  fileSystem: FileSystem,
  directory: string,
  name: string,
): Promise<Uint8Array | undefined> {
  if (!(await fileSystem.list(directory)).includes(name)) return undefined;
  const path = `${directory}/${name}`;
  const file = await fileSystem.open(path, 'read');
  try {
    const bytes = new Uint8Array(Math.min(await file.size(), 64 * 1024));
    await file.read(bytes, 0);
    await syncFile(file, path);
    return bytes;
  } finally {
    await file.close();
  }
}

/** Replaces a file in `directory` atomically and durably. A power failure leaves either the old or the new content. */
export async function replaceFile(
  fileSystem: FileSystem,
  directory: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  const tempPath = `${directory}/${name}.tmp`;
  if ((await fileSystem.list(directory)).includes(`${name}.tmp`)) await fileSystem.remove(tempPath);
  const file = await fileSystem.open(tempPath, 'create');
  try {
    await file.write(bytes, 0);
    await syncFile(file, tempPath);
  } finally {
    await file.close();
  }
  await fileSystem.rename(tempPath, `${directory}/${name}`);
  await withPathInError(directory, () => fileSystem.syncDirectory(directory));
}

async function withPathInError(path: string, sync: () => Promise<void>): Promise<void> {
  try {
    await sync();
  } catch (cause) {
    throw syncError(path, cause);
  }
}

function syncError(path: string, cause: unknown): unknown {
  const { code } = cause as { code?: string };
  // Do not wrap these errors, because callers use the code to detect a full disk.
  if (code === 'ENOSPC' || code === 'EDQUOT') return cause;
  return new RaftError('io', `failed to sync ${path}: ${messageOf(cause)}`, { cause });
}
