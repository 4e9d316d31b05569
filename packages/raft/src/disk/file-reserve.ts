import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';

/**
 * Number of files in the reserve. The log needs two at the same time: the next segment, and the directory to sync. The
 * others are spare, because clients may take a released file first.
 */
const reserveFiles = 8;

/**
 * Reserves file descriptors for the log. Clients may exhaust the open file limit, but the log must still be able to
 * open its next segment. A temporary shortage must not look like a disk failure.
 */
export class FileReserve {
  readonly #held: number[] = [];

  /** Calls `open`. If too many files are open, closes a reserved descriptor and tries again. */
  async open<T>(open: () => Promise<T>): Promise<T> {
    this.#fill();
    for (;;) {
      try {
        return await open();
      } catch (error) {
        const held = isShortOfFiles(error) ? this.#held.pop() : undefined;
        if (held === undefined) throw error;
        closeSync(held);
      }
    }
  }

  #fill(): void {
    try {
      while (this.#held.length < reserveFiles) this.#held.push(openSync(devNull, 'r'));
    } catch (error) {
      if (!isShortOfFiles(error)) throw error;
    }
  }
}

/** Whether a call failed because this process, or the machine, has reached its limit of open files. */
export function isShortOfFiles(error: unknown): boolean {
  const { code } = error as { readonly code?: string };
  return code === 'EMFILE' || code === 'ENFILE';
}
