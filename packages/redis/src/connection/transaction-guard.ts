import type { RespClient } from '../command/command.js';
import type { ReplyQueue } from './reply-queue.js';

/** A dismissed client has one to two stall-check intervals to finish its transaction. */
const maxChecks = 2;

/**
 * Keeps a connection open while its client relies on a WATCH or MULTI. ioredis silently loses both when it reconnects,
 * so the transaction would overwrite another client's write, or run as separate commands.
 */
export class TransactionGuard {
  /** Whether the client relies on a WATCH or MULTI. Stays true until the reply to EXEC has been sent. */
  isOn = false;
  /** Whether the connection should close as soon as it safely can. */
  isDismissed = false;
  #checks = 0;

  /** Recomputes `isOn`. Call before admitting commands and after sending replies. */
  update({ watched, transaction }: RespClient, replies: ReplyQueue): void {
    const isAnswered = replies.length === 0 && replies.withheld === 0;
    this.isOn = watched.size > 0 || (isAnswered ? transaction !== undefined : this.isOn);
  }

  /**
   * Call periodically while serving, to time out the guard. Otherwise a forgotten WATCH would keep a subscriber from
   * ever learning that it lost messages.
   */
  check(): void {
    if (this.isDismissed) this.#checks++;
  }

  get mustEnd(): boolean {
    return this.isDismissed && (!this.isOn || this.#checks >= maxChecks);
  }
}
