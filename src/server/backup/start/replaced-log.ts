import { copyFile, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { inheritOwnership, makePrivateDirectory } from '#base/data-directory';
import { nodeFileSystem } from '#raft';

/** How many old logs to keep if they are not fully backed up. Each contains a full copy of the data. */
const maxLogsWithoutBackup = 3;
/** Matches the directory of a log that is not fully backed up, such as `replaced-2026-01-31T235959.000Z`. */
const datedDirectoryPattern = /^replaced-\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z$/;

/**
 * After another cluster has taken over, moves this node's old log to a subdirectory, and returns its path. The
 * subdirectory is itself a valid data directory.
 *
 * `isBackedUp` is true if the backup contains all of the log's writes. Only the latest such log is kept, because
 * takeovers can be frequent, for example with an hourly cron job. Of the other logs, the latest `maxLogsWithoutBackup`
 * are kept.
 */
export async function setLogAside(dataDir: string, isBackedUp: boolean, wallMs: number): Promise<string> {
  const directory = join(
    dataDir,
    isBackedUp ? 'replaced' : `replaced-${new Date(wallMs).toISOString().replaceAll(':', '')}`,
  );
  if (isBackedUp) await rm(join(directory, 'raft'), { recursive: true, force: true });
  else await deleteOldestLogs(dataDir);
  await makePrivateDirectory(directory);
  await copyFile(join(dataDir, 'dcache.json'), join(directory, 'dcache.json'));
  await inheritOwnership(join(directory, 'dcache.json'));
  // Use a single rename, so that a crash cannot leave a partial log.
  await nodeFileSystem.rename(join(dataDir, 'raft'), join(directory, 'raft'));
  for (const changed of [directory, dataDir]) await nodeFileSystem.syncDirectory(changed);
  return directory;
}

/** Deletes the oldest logs that are not fully backed up, to make room for one more. */
async function deleteOldestLogs(dataDir: string): Promise<void> {
  const names = (await readdir(dataDir)).filter((name) => datedDirectoryPattern.test(name)).sort();
  const oldest = names.slice(0, 1 - maxLogsWithoutBackup);
  // A directory that cannot be deleted must not prevent a failover.
  await Promise.allSettled(oldest.map((name) => rm(join(dataDir, name), { recursive: true })));
}
