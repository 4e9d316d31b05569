import type { FileSystem } from './file-system.js';

const pattern = /^newest-(\d+)$/;

/**
 * An empty file whose name has the number of the newest segment, so that recovery notices if that segment is missing
 * (docs/design/log.md#durability). It follows only when the segment's name is durable. So it can lag, but is never
 * ahead, and needs no sync.
 */
export class NewestSegment {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  /** 0 in a new log, and in one of version 0.5.0 or earlier. */
  sequence = 0;

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
  }

  /** `names` are the files of the directory. */
  recover(names: readonly string[]): void {
    for (const name of names) this.sequence = Math.max(this.sequence, Number(pattern.exec(name)?.[1] ?? 0));
  }

  async advance(sequence: number): Promise<void> {
    if (sequence === this.sequence) return;
    const path = `${this.#directory}/newest-${sequence}`;
    try {
      if (this.sequence === 0) await (await this.#fileSystem.open(path, 'create')).close();
      else await this.#fileSystem.rename(`${this.#directory}/newest-${this.sequence}`, path);
      this.sequence = sequence;
    } catch (error) {
      // Neither a full disk nor a deleted marker may end the log. The next segment tries again.
      const { code } = error as { code?: string };
      if (code === 'ENOENT') this.sequence = 0;
      else if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error;
    }
  }
}
