import type { FileSystem } from './file-system.ts';

const pattern = /^newest-(\d+)$/;

/**
 * An empty marker file named after the newest segment, which lets recovery detect that this segment is missing
 * (docs/design/log.md#durability). The marker is updated only after the segment's name is durable. It may therefore lag
 * but is never ahead, and needs no sync.
 */
export class NewestSegment {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  /**
   * The marked segment's number. 0 if there is no marker: in a new log, in a log from version 0.5.0 or earlier, or
   * after the marker was deleted.
   */
  sequence = 0;

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
  }

  /** Finds the marker among the directory's file names. */
  recover(names: readonly string[]): void {
    for (const name of names) this.sequence = Math.max(this.sequence, Number(pattern.exec(name)?.[1] ?? 0));
  }

  /** Moves the marker to segment `sequence`. Call it only after that segment's name is durable. */
  async advance(sequence: number): Promise<void> {
    if (sequence === this.sequence) return;
    const path = `${this.#directory}/newest-${sequence}`;
    try {
      if (this.sequence === 0) await (await this.#fileSystem.open(path, 'create')).close();
      else await this.#fileSystem.rename(`${this.#directory}/newest-${this.sequence}`, path);
      this.sequence = sequence;
    } catch (error) {
      // A full disk or a deleted marker must not be fatal. The update is retried for the next segment.
      const { code } = error as { code?: string };
      if (code === 'ENOENT') this.sequence = 0;
      else if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error;
    }
  }
}
