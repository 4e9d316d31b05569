import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFileSystem, replaceFile } from '@dcache/raft';

const name = 'backup-unchecked';

/**
 * Remembers that a disk has served before it was compared with the backup. It may be an old copy, or have lost its end. A snapshot of the
 * log drops the entries that would show this, so a file keeps the doubt across restarts. (ADR 160)
 */
export class UncheckedDisk {
  readonly #dataDir: string;
  /** Resolves when the file is written. Undefined without a doubt. */
  #marked: Promise<void> | undefined;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    if (existsSync(join(dataDir, name))) this.#marked = Promise.resolve();
  }

  /** Never rejects, because a node must also start on a full disk. */
  mark(): Promise<void> {
    this.#marked ??= replaceFile(nodeFileSystem, this.#dataDir, name, new Uint8Array()).catch(() => {});
    return this.#marked;
  }

  /** Returns whether the disk was marked. A file that stays causes a needless event at most. */
  clear(): boolean {
    const marked = this.#marked;
    this.#marked = undefined;
    marked?.then(() => rm(join(this.#dataDir, name))).catch(() => {});
    return marked !== undefined;
  }
}
