import { copyFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { inheritOwnership } from '@dcache/base/data-directory';
import { nodeFileSystem } from '@dcache/raft';

/**
 * Moves the log of a replaced cluster into a subfolder, which is a data folder itself, and returns its path. A log that
 * the backup has completely (`isSaved`) takes the place of the last such log. Otherwise an hourly one-off command would
 * fill the disk.
 */
export async function setLogAside(dataDir: string, isSaved: boolean, wallMs: number): Promise<string> {
  const folder = join(dataDir, isSaved ? 'replaced' : `replaced-${new Date(wallMs).toISOString().replaceAll(':', '')}`);
  if (isSaved) await rm(join(folder, 'raft'), { recursive: true, force: true });
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await inheritOwnership(folder);
  await copyFile(join(dataDir, 'dcache.json'), join(folder, 'dcache.json'));
  await inheritOwnership(join(folder, 'dcache.json'));
  // One rename, so that a crash leaves the whole log or none of it.
  await nodeFileSystem.rename(join(dataDir, 'raft'), join(folder, 'raft'));
  for (const changed of [folder, dataDir]) await nodeFileSystem.syncDirectory(changed);
  return folder;
}
