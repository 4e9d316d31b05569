import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';

/**
 * Number of reserved file descriptors. The log needs two at a time: one for the next segment, and one for the directory
 * sync. The rest are spares, because a client connection may take a released descriptor first.
 */
const reserveFiles = 8;

/**
 * Reserves file descriptors for the log. Clients may exhaust the open file limit, but the log must still be able to
 * open its next segment. A temporary shortage must not look like a disk failure.
 */
export class FileReserve {
  readonly #descriptors: number[] = [];

  /** Calls `open`. If too many files are open, closes a reserved descriptor and tries again. */
  async open<T>(open: () => Promise<T>): Promise<T> {
    this.#fill();
    for (;;) {
      try {
        return await open();
      } catch (error) {
        const descriptor = isFileLimitError(error) ? this.#descriptors.pop() : undefined;
        if (descriptor === undefined) throw error;
        closeSync(descriptor);
      }
    }
  }

  #fill(): void {
    try {
      while (this.#descriptors.length < reserveFiles) this.#descriptors.push(openSync(devNull, 'r'));
    } catch (error) {
      if (!isFileLimitError(error)) throw error;
    }
  }
}

/** Whether a call failed because this process, or the machine, has reached its limit of open files. */
export function isFileLimitError(error: unknown): boolean {
  const { code } = error as { readonly code?: string };
  return code === 'EMFILE' || code === 'ENFILE';
}
