import type { ConnectionCaller } from '#base';

/** A client that leaves sooner after its request or its last reply has not timed out. */
const minTimeoutMs = 1_000;
/** The first reply to a closed connection provokes a reset, and only the second or third fails. */
const repliesUntilReset = 3;

/**
 * Tells a client that has timed out from one that half-closes its connection, or leaves without waiting for replies
 * (docs/design/protocols.md#overload).
 */
export class ClientPatience {
  readonly #caller: Pick<ConnectionCaller, 'sentAtMs'>;
  /** How often input has arrived on the idle connection. */
  #waitCount = 0;
  #repliesSinceLongWait = Number.POSITIVE_INFINITY;

  constructor(caller: Pick<ConnectionCaller, 'sentAtMs'>) {
    this.#caller = caller;
  }

  /** Call when input arrives on the idle connection. */
  noteWait(): void {
    this.#waitCount++;
  }

  /** Call when a group of commands has finished, before the caller's next wait begins. */
  noteReply(nowMs: number): void {
    this.#repliesSinceLongWait = this.#hasWaitedLong(nowMs) ? 1 : this.#repliesSinceLongWait + 1;
  }

  /**
   * Whether a client whose input ends now has timed out. If the connection `isReset`, the client may have left earlier,
   * behind input that the node has not read. That counts only for a client that has waited for a reply before.
   */
  hasTimedOut(nowMs: number, isReset: boolean): boolean {
    if (!isReset) return this.#hasWaitedLong(nowMs);
    return this.#waitCount > 1 && (this.#hasWaitedLong(nowMs) || this.#repliesSinceLongWait <= repliesUntilReset);
  }

  #hasWaitedLong(nowMs: number): boolean {
    return nowMs - this.#caller.sentAtMs >= minTimeoutMs;
  }
}
