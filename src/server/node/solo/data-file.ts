import { access, constants, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Clock, concatBytes, fileError } from '#base';
import { writeSnapshotFile } from '#state';
import { SnapshotFileReader } from '../admin/snapshot-file.ts';
import { SnapshotRestore } from '../admin/snapshot-restore.ts';
import type { SoloCache } from './solo-cache.ts';

/** Interval at which changes are saved, in milliseconds. */
const saveIntervalMs = 1_000;

/**
 * Persists a server's data to a file, in the format that `dcache-client snapshot-restore` reads. Only the file's owner
 * can read it.
 */
export class DataFile {
  readonly #path: string;
  readonly #cache: SoloCache;
  readonly #stopSaveTimer: () => void;
  #savedRevision: number;
  #saving: Promise<void> = Promise.resolve();

  private constructor(path: string, cache: SoloCache, clock: Clock) {
    this.#path = path;
    this.#cache = cache;
    this.#savedRevision = cache.revision;
    // A failed save is retried at the next interval, and `close` reports a failure that persists.
    this.#stopSaveTimer = clock.every(saveIntervalMs, () => void this.#save().catch(() => {}));
  }

  /** Loads the file if it exists. Rejects with an error that names the file if it cannot be read or written. */
  static async open(path: string, cache: SoloCache, clock: Clock): Promise<DataFile> {
    try {
      await load(await readFile(path), cache, clock);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        throw fileError(`cannot read the data file ${path}`, error as Error);
    }
    try {
      await access(dirname(path), constants.W_OK);
    } catch (error) {
      throw fileError(`cannot save the data to ${path}`, error as Error);
    }
    return new DataFile(path, cache, clock);
  }

  /** Saves the last changes. Rejects with an error that names the file. */
  async close(): Promise<void> {
    this.#stopSaveTimer();
    await this.#save();
  }

  /** Saves the data after any save in progress, even if that save fails. */
  #save(): Promise<void> {
    this.#saving = this.#saving.catch(() => {}).then(() => this.#writeIfChanged());
    return this.#saving;
  }

  /** Writes a temporary file and renames it, so that an interruption cannot leave a partial data file. */
  async #writeIfChanged(): Promise<void> {
    const { revision, store } = this.#cache;
    if (revision === this.#savedRevision) return;
    const snapshot = store.snapshot();
    try {
      const temporaryPath = `${this.#path}.part`;
      const bytes = concatBytes([...writeSnapshotFile(snapshot.chunks())]);
      // Remove any file left over from an interrupted save, because overwriting it would keep its permissions.
      await rm(temporaryPath, { force: true });
      await writeFile(temporaryPath, bytes, { flag: 'wx', mode: 0o600 });
      await rename(temporaryPath, this.#path);
    } catch (error) {
      throw fileError(`cannot save the data to ${this.#path}`, error as Error);
    } finally {
      snapshot.close();
    }
    this.#savedRevision = revision;
  }
}

/** Writes the entries of a snapshot file to the cache. */
async function load(bytes: Uint8Array, cache: SoloCache, clock: Clock): Promise<void> {
  const { maxBytes } = cache.store.stats();
  const reader = SnapshotFileReader.forStore(maxBytes, (message) => process.emitWarning(message));
  reader.write(bytes);
  const restore = new SnapshotRestore({
    write: (command) => cache.write(command),
    clock,
    nowMs: () => cache.nowMs(),
    maxValueBytes: maxBytes,
    eviction: cache.eviction,
    waitForStore: async () => cache.store,
  });
  const deletesExistingEntries = false;
  await restore.run(reader.finish(), deletesExistingEntries);
}
