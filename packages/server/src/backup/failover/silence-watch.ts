import type { BackupContext } from '../backup-context.js';

const checkMs = 2_000;
const warningMs = 10_000;

type Context = Pick<BackupContext, 'chain' | 'node' | 'tasks' | 'clock' | 'logger'>;

/** Reports an object store that drops packets. Its requests fail only after long retries, and an idle cluster has no lag. */
export class SilenceWatch {
  /** The time since a poll of this leader last succeeded. It counts checks, so a pause of the process adds nothing. */
  silentMs = 0;
  readonly #context: Context;
  readonly #isSealed: () => boolean;

  constructor(context: Context, isSealed: () => boolean) {
    this.#context = context;
    this.#isSealed = isSealed;
  }

  get message(): string | undefined {
    if (this.silentMs < warningMs) return undefined;
    return `${this.#context.chain.archive.url} has not responded for ${this.silentMs / 1_000} s`;
  }

  start(): void {
    const { chain, node, tasks, clock, logger } = this.#context;
    let polls = chain.polls;
    if (tasks.signal.aborted) return;
    const stop = clock.every(checkMs, () => {
      // No poll runs on a follower, or during the last upload of a handover.
      const isSilent = chain.polls === polls && node.leaderTerm() !== undefined && !this.#isSealed();
      polls = chain.polls;
      this.silentMs = isSilent ? this.silentMs + checkMs : 0;
      if (this.silentMs === warningMs && tasks.errors.size === 0)
        logger.warn({}, `the backup fails: ${this.message}; check the network and the object store`);
    });
    tasks.signal.addEventListener('abort', stop);
  }
}
