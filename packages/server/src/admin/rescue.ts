import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { RaftError } from '@dcache/raft';
import { writeSnapshotFile } from '@dcache/state';
import type { Store } from '@dcache/store';

/**
 * For a node in memory that must stop. If it could not apply an entry of the log, the other nodes probably stop at the same entry, and
 * all data would be lost. So it saves a backup in a new folder of `dataDir`. Returns the error, with the name of the file.
 */
export function withRescue(error: Error, store: Store, dataDir: string): Error {
  if (!(error instanceof RaftError && error.code === 'state-machine')) return error;
  return new RaftError(error.code, `${error.message}. This node has no log on disk; ${rescue(store, dataDir)}`, {
    cause: error.cause,
  });
}

/** For a node in memory whose cluster has met an older one. Its clients may have written what that one lacks. */
export function withSavedData(error: Error, store: Store, dataDir: string): Error {
  error.message += `. This node has no log on disk; ${rescue(store, dataDir)}`;
  return error;
}

function rescue(store: Store, dataDir: string): string {
  try {
    return `its data is saved in ${save(store, resolve(dataDir))}, which dcache-client snapshot-restore reads`;
  } catch (fault) {
    return `its data could not be saved: ${(fault as Error).message}`;
  }
}

/** Synchronous, because the process ends next. Only the owner can read the folder. */
function save(store: Store, dataDir: string): string {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  const folder = mkdtempSync(join(dataDir, 'rescue-'));
  const path = join(folder, 'data.dcache');
  const file = openSync(path, 'wx', 0o600);
  try {
    for (const chunk of writeSnapshotFile(store.snapshot().chunks())) writeFileSync(file, chunk);
  } catch (error) {
    rmSync(folder, { recursive: true });
    throw error;
  } finally {
    closeSync(file);
  }
  return path;
}
