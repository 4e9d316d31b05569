import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { RaftError } from '#raft';
import { writeSnapshotFile } from '#state';
import type { Store } from '#store';

/**
 * Saves an in-memory node's data to a new directory in `dataDir` if a log entry failed to apply. The other nodes will
 * probably stop at the same entry, which would lose all data. Returns the error with the file's path added.
 */
export function rescueAfterApplyError(error: Error, store: Store, dataDir: string): Error {
  if (!(error instanceof RaftError && error.code === 'state-machine')) return error;
  return new RaftError(error.code, `${error.message}. This node has no log on disk; ${rescue(store, dataDir)}`, {
    cause: error.cause,
  });
}

/**
 * Saves an in-memory node's data before the node yields to another cluster, because that cluster may lack the writes
 * of this node's clients. Adds the file's path to the message of `error`, and returns that error.
 */
export function rescueBeforeYielding(error: Error, store: Store, dataDir: string): Error {
  error.message += `. This node has no log on disk; ${rescue(store, dataDir)}`;
  return error;
}

/** Tries to save the store, and returns a description of the outcome for an error message. */
function rescue(store: Store, dataDir: string): string {
  try {
    return `its data was saved to ${save(store, resolve(dataDir))}; restore it with dcache-client snapshot-restore`;
  } catch (saveError) {
    return `its data could not be saved: ${(saveError as Error).message}`;
  }
}

/** Writes a snapshot file that only the owner can read. This is synchronous, because the process is about to exit. */
function save(store: Store, dataDir: string): string {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  const directory = mkdtempSync(join(dataDir, 'rescue-'));
  const path = join(directory, 'data.dcache');
  const file = openSync(path, 'wx', 0o600);
  try {
    writeFileSync(join(directory, '.gitignore'), '*\n');
    for (const chunk of writeSnapshotFile(store.snapshot().chunks())) writeFileSync(file, chunk);
  } catch (error) {
    rmSync(directory, { recursive: true });
    throw error;
  } finally {
    closeSync(file);
  }
  return path;
}
