import { copyFile, mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { inheritOwnership } from '@dcache/base/data-directory';
import { nodeFileSystem } from '@dcache/raft';

/** How many replaced logs to keep if they are not fully backed up. Each contains a full copy of the data. */
const maxUnsavedLogs = 3;
/** Matches the directory of a log that is not fully backed up, such as `replaced-2026-01-31T235959.000Z`. */
const unsavedName = /^replaced-\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z$/;

/**
 * Moves a replaced cluster's log to a subdirectory, which is itself a valid data directory, and returns its path. A
 * fully backed-up log (`isSaved`) overwrites the previous such log, so that an hourly one-off command cannot fill the
 * disk. Of the other logs, the latest `maxUnsavedLogs` are kept.
 */
export async function setLogAside(dataDir: string, isSaved: boolean, wallMs: number): Promise<string> {
  const directory = join(
    dataDir,
    isSaved ? 'replaced' : `replaced-${new Date(wallMs).toISOString().replaceAll(':', '')}`,
  );
  if (isSaved) await rm(join(directory, 'raft'), { recursive: true, force: true });
  else await deleteOldestUnsaved(dataDir);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await inheritOwnership(directory);
  await copyFile(join(dataDir, 'dcache.json'), join(directory, 'dcache.json'));
  await inheritOwnership(join(directory, 'dcache.json'));
  // Use a single rename, so that a crash cannot leave a partial log.
  await nodeFileSystem.rename(join(dataDir, 'raft'), join(directory, 'raft'));
  for (const changed of [directory, dataDir]) await nodeFileSystem.syncDirectory(changed);
  return directory;
}

/** Makes room for one more log. */
async function deleteOldestUnsaved(dataDir: string): Promise<void> {
  const names = (await readdir(dataDir)).filter((name) => unsavedName.test(name)).sort();
  const oldest = names.slice(0, 1 - maxUnsavedLogs);
  // A directory that cannot be deleted must not prevent a failover.
  await Promise.allSettled(oldest.map((name) => rm(join(dataDir, name), { recursive: true })));
}
