import { type Clock, type Logger, pause } from '#base';
import { isFileLimitError } from './file-reserve.ts';

/** Interval between write retries while the disk is full, in milliseconds. */
const retryMs = 500;

/** Makes the writes of the log wait while the disk is full or the process has too many open files. */
export class SpaceWait {
  readonly #context: { readonly directory: string; readonly clock: Clock; readonly logger: Logger };
  /** Ends the waits. Undefined while the log is opening or closing, when writes fail instead. */
  #controller: AbortController | undefined;
  /** Number of writes that have failed because the disk is full, and have not succeeded yet. */
  #blockedWrites = 0;

  constructor(context: { readonly directory: string; readonly clock: Clock; readonly logger: Logger }) {
    this.#context = context;
  }

  get isEnabled(): boolean {
    return this.#controller !== undefined;
  }

  get isBlocked(): boolean {
    return this.#blockedWrites > 0;
  }

  enable(): void {
    this.#controller = new AbortController();
  }

  /** Makes the waiting writes try once more, and then fail. */
  disable(): void {
    this.#controller?.abort();
    this.#controller = undefined;
  }

  /** Repeats `write` while it fails because the disk is full. */
  async retry<T>(write: () => Promise<T>): Promise<T> {
    const { logger, directory, clock } = this.#context;
    let isBlocked = false;
    try {
      for (;;) {
        try {
          const result = await write();
          // Log the recovery only once, when the last blocked write succeeds.
          if (isBlocked && this.#blockedWrites === 1) logger.info({ directory }, 'the log is writable again');
          return result;
        } catch (error) {
          const { code } = error as { code?: string };
          const isDiskFull = code === 'ENOSPC' || code === 'EDQUOT';
          if (!(isDiskFull || isFileLimitError(error)) || !this.#controller) throw error;
          if (this.#blockedWrites === 0)
            logger.error(
              { directory },
              isDiskFull ? 'the disk is full' : 'cannot open a log file: too many open files',
            );
          if (!isBlocked) this.#blockedWrites++;
          isBlocked = true;
          await pause(clock, retryMs, this.#controller.signal);
        }
      }
    } finally {
      if (isBlocked) this.#blockedWrites--;
    }
  }
}
