import type { RespClient } from '../command/command.ts';
import type { ReplyQueue } from './reply-queue.ts';

/** A dismissed client must finish its transaction before this many calls to `tick`. */
const maxTicks = 2;

/**
 * Keeps a connection open while its client relies on a WATCH or MULTI. ioredis silently loses both when it reconnects,
 * so the transaction would overwrite another client's write, or run as separate commands.
 */
export class TransactionGuard {
  /** Whether the client relies on a WATCH or MULTI. Stays true until the reply to EXEC has been sent. */
  isInTransaction = false;
  /** Whether the connection should close as soon as it safely can. */
  isDismissed = false;
  #ticksSinceDismissal = 0;

  /** Recomputes `isInTransaction`. Call before admitting commands and after sending replies. */
  update({ watched, transaction }: RespClient, replies: ReplyQueue): void {
    // Until all replies are sent, the client has not seen the result of its MULTI or EXEC. Keep the previous state
    // until then, unless keys are being watched.
    const isAnswered = replies.length === 0 && replies.withheldCount === 0;
    this.isInTransaction = watched.size > 0 || (isAnswered ? transaction !== undefined : this.isInTransaction);
  }

  /**
   * Call periodically while serving, to time out the guard. Otherwise a forgotten WATCH would keep a subscriber from
   * ever learning that it lost messages.
   */
  tick(): void {
    if (this.isDismissed) this.#ticksSinceDismissal++;
  }

  /** Whether to close now: the client is dismissed, and its transaction has finished or timed out. */
  get mustEnd(): boolean {
    return this.isDismissed && (!this.isInTransaction || this.#ticksSinceDismissal >= maxTicks);
  }
}
