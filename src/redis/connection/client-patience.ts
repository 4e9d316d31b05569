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
  /** How often all running commands have finished. Overlapping batches can share one write to the socket. */
  #roundCount = 0;
  #repliesSinceLongWait = Number.POSITIVE_INFINITY;

  constructor(caller: Pick<ConnectionCaller, 'sentAtMs'>) {
    this.#caller = caller;
  }

  /** Call when a group of commands has finished, before the caller's next wait begins. */
  noteReply(nowMs: number, isIdle: boolean): void {
    if (isIdle) this.#roundCount++;
    this.#repliesSinceLongWait = this.#hasWaitedLong(nowMs) ? 1 : this.#repliesSinceLongWait + 1;
  }

  /**
   * Whether a client whose input ends now has timed out. If the connection `isReset`, the client may have left earlier,
   * behind input that the node has not read. That counts only if it has outlasted more replies than a closed one can.
   */
  hasTimedOut(nowMs: number, isReset: boolean): boolean {
    if (!isReset) return this.#hasWaitedLong(nowMs);
    if (this.#roundCount <= repliesUntilReset) return false;
    return this.#hasWaitedLong(nowMs) || this.#repliesSinceLongWait <= repliesUntilReset;
  }

  #hasWaitedLong(nowMs: number): boolean {
    return nowMs - this.#caller.sentAtMs >= minTimeoutMs;
  }
}
