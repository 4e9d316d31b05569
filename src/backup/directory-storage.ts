import { randomBytes } from 'node:crypto';
import { link, mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { fileRemedy } from '#base';
import { hideFromGit, inheritOwnership } from '#base/data-directory';
import { syncFile } from '#base/sync-file';
import { BackupError } from './errors.ts';
import type { Content, ObjectStorage } from './storage.ts';

/** A temporary file of this age belongs to a process that has crashed. In milliseconds. */
const abandonedAfterMs = 3_600_000;

const codeOf = (error: unknown): string | undefined => (error as NodeJS.ErrnoException).code;

/**
 * Stores objects as files. Each file is written and synced under a temporary name. `create` then publishes it with a
 * hard link, which fails if the name exists, even on NFS. The backup directory is created but its parent is not, so
 * that an unmounted volume does not look like an empty backup.
 */
export class DirectoryStorage implements ObjectStorage {
  readonly url: string;
  readonly #root: string;
  readonly #signal: AbortSignal | undefined;
  /**
   * Limits concurrency, so that a hung volume blocks only two of the four threads that Node.js uses for files and DNS.
   * It is negative while operations are waiting.
   */
  #freeSlots = 2;
  /** One queue for both slots, so that a heartbeat never waits behind a long write. */
  readonly #slotWaiters: (() => void)[] = [];
  #hasRemovedAbandoned = false;

  constructor(root: string, signal?: AbortSignal) {
    this.#root = resolve(root);
    this.#signal = signal;
    this.url = pathToFileURL(this.#root).href;
  }

  get(name: string): Promise<Uint8Array | undefined> {
    return this.#run(`read ${name}`, () => this.#unlessMissing(readFile(join(this.#root, name))));
  }

  async put(name: string, content: Content): Promise<void> {
    await this.#write(name, content, rename);
  }

  create(name: string, content: Content): Promise<boolean> {
    return this.#write(name, content, link);
  }

  delete(name: string): Promise<void> {
    return this.#run(`delete ${name}`, () => rm(join(this.#root, name), { force: true }));
  }

  async *list(directory: string, after = ''): AsyncGenerator<string> {
    const names = await this.#run(`list ${directory}`, () => this.#unlessMissing(readdir(join(this.#root, directory))));
    yield* (names ?? []).filter((name) => name > after && name !== '.gitignore').sort();
  }

  /** Writes a temporary file, and gives it its final name with `publish`. Returns false if that fails with EEXIST. */
  #write(name: string, { chunks }: Content, publish: typeof link): Promise<boolean> {
    const path = join(this.#root, name);
    const temporaryPath = join(this.#root, 'tmp', randomBytes(8).toString('hex'));
    return this.#run(`write ${name}`, async () => {
      for (const directory of new Set([this.#root, dirname(temporaryPath), dirname(path)]))
        await makeDirectory(directory);
      await this.#removeAbandoned(dirname(temporaryPath));
      try {
        await writeFile(temporaryPath, chunks, { flag: 'wx', mode: 0o600 });
        await inheritOwnership(temporaryPath);
        await sync(temporaryPath, 'r+');
        await publish(temporaryPath, path);
      } catch (error) {
        if (codeOf(error) === 'EEXIST') return false;
        throw error;
      } finally {
        await rm(temporaryPath, { force: true });
      }
      await syncDirectory(dirname(path));
      return true;
    });
  }

  /** Deletes the temporary files that crashed processes left behind. Only the first call has an effect. */
  async #removeAbandoned(directory: string): Promise<void> {
    if (this.#hasRemovedAbandoned) return;
    this.#hasRemovedAbandoned = true;
    for (const name of await readdir(directory)) {
      // The directory may also contain the user's files.
      if (!/^[\da-f]{16}$/.test(name)) continue;
      const stats = await this.#unlessMissing(stat(join(directory, name)));
      if (stats && Date.now() - stats.mtimeMs > abandonedAfterMs) await rm(join(directory, name), { force: true });
    }
  }

  /** Resolves to undefined if the file is missing. Rejects if the backup's parent directory is missing too. */
  async #unlessMissing<Value>(reading: Promise<Value>): Promise<Value | undefined> {
    try {
      return await reading;
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error;
      await stat(dirname(this.#root));
      return undefined;
    }
  }

  /** Runs a file operation once a slot is free, and wraps its failure in a `BackupError`. */
  async #run<Value>(operation: string, run: () => Promise<Value>): Promise<Value> {
    this.#freeSlots--;
    if (this.#freeSlots < 0) await new Promise<void>((resolve) => this.#slotWaiters.push(resolve));
    try {
      this.#signal?.throwIfAborted();
      return await run();
    } catch (cause) {
      const error = cause as NodeJS.ErrnoException;
      const remedy = error.code === 'ENOENT' ? `the directory ${dirname(this.#root)} must exist` : fileRemedy(error);
      const message = `${this.url}: cannot ${operation}: ${error.message}${error.syscall ? `; ${remedy}` : ''}`;
      throw new BackupError('storage', message, { cause, isFull: error.code === 'ENOSPC' || error.code === 'EDQUOT' });
    } finally {
      this.#freeSlots++;
      this.#slotWaiters.shift()?.();
    }
  }
}

/** Creates a private directory that git ignores. An existing directory may be the user's, so it stays as it is. */
async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: 0o700 });
    await inheritOwnership(path);
    await hideFromGit(path);
    await syncDirectory(dirname(path));
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
  }
}

/** Syncs a directory, except on Windows, which cannot open directories. */
async function syncDirectory(path: string): Promise<void> {
  if (process.platform !== 'win32') await sync(path, 'r');
}

async function sync(path: string, flag: string): Promise<void> {
  const file = await open(path, flag);
  await syncFile(file).finally(() => file.close());
}
