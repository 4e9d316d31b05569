import { dirname } from 'node:path';
import { messageOf, RaftError } from '../errors.js';
import type { DiskFile, FileSystem } from './file-system.js';

// After a restart, data may be readable but only in the page cache: the previous process may have ended between a write
// or rename and its sync. So sync everything that was read before using it.

/**
 * Error codes of directories that cannot be synced, because of permissions or because the file system does not support
 * it.
 */
const unsyncableCodes = new Set(['EACCES', 'EPERM', 'ENOENT', 'EINVAL', 'ENOTSUP', 'EROFS']);

/**
 * Makes the names in `directory` durable, and also its own name and those of its parents. It is unknown which of them
 * an earlier process created, so this continues up to the root. Directories that this user cannot open are skipped.
 */
export async function syncDirectories(fileSystem: FileSystem, directory: string): Promise<void> {
  await withPathInError(directory, () => fileSystem.syncDirectory(directory));
  for (let ancestor = directory; dirname(ancestor) !== ancestor; ) {
    ancestor = dirname(ancestor);
    try {
      await fileSystem.syncDirectory(ancestor);
    } catch (error) {
      if (!unsyncableCodes.has((error as { code?: string }).code ?? '')) throw cannotSync(ancestor, error);
    }
  }
}

/** Syncs an open file. An error contains its path. */
export function syncFile(file: DiskFile, path: string): Promise<void> {
  return withPathInError(path, () => file.sync());
}

/** Reads a small file of `directory` and makes it durable. Undefined if it does not exist. */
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

/** Replaces a file of `directory` atomically and durably: after a power failure it has the old or the new content. */
export async function replaceFile(
  fileSystem: FileSystem,
  directory: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  const temporary = `${directory}/${name}.tmp`;
  if ((await fileSystem.list(directory)).includes(`${name}.tmp`)) await fileSystem.remove(temporary);
  const file = await fileSystem.open(temporary, 'create');
  try {
    await file.write(bytes, 0);
    await syncFile(file, temporary);
  } finally {
    await file.close();
  }
  await fileSystem.rename(temporary, `${directory}/${name}`);
  await withPathInError(directory, () => fileSystem.syncDirectory(directory));
}

async function withPathInError(path: string, sync: () => Promise<void>): Promise<void> {
  try {
    await sync();
  } catch (cause) {
    throw cannotSync(path, cause);
  }
}

function cannotSync(path: string, cause: unknown): unknown {
  const { code } = cause as { code?: string };
  // Callers check for a full disk by this code.
  if (code === 'ENOSPC' || code === 'EDQUOT') return cause;
  return new RaftError('io', `failed to sync ${path}: ${messageOf(cause)}`, { cause });
}
