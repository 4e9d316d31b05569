import type { CallLimit } from './call-limit.ts';
import { WaitingCalls } from './waiting-calls.ts';

/**
 * Limits the number of concurrent calls. Excess calls are queued until a slot is free or they time out. Without a
 * limit, a burst of ten thousand calls would take so long that all of them would time out and be retried.
 *
 * Reads and writes have separate queues, so that reads can proceed while writes are waiting for a leader.
 */
export class CallQueue {
  readonly #maxRunning: number;
  readonly #waiting: WaitingCalls;
  #runningCount = 0;

  constructor(maxRunning: number, closing: AbortSignal) {
    this.#maxRunning = maxRunning;
    this.#waiting = new WaitingCalls(
      closing,
      `the call timed out in the queue because this client already has ${maxRunning} calls in flight; nothing was sent. Make fewer concurrent calls, or raise timeoutMs`,
    );
  }

  /**
   * Runs `send`, which must not throw, when a slot is free. Rejects with a `ClientError`, without sending, if the wait
   * takes too long.
   */
  run<Result>(limit: CallLimit, send: () => Promise<Result>): Promise<Result> {
    if (this.#runningCount === this.#maxRunning) return this.#waiting.wait({}, limit).then(() => this.#start(send));
    this.#runningCount++;
    return this.#start(send);
  }

  #start<Result>(send: () => Promise<Result>): Promise<Result> {
    const result = send();
    result.then(this.#releaseSlot, this.#releaseSlot);
    return result;
  }

  /** Frees a slot, or passes it to the next waiting call. */
  readonly #releaseSlot = (): void => {
    if (!this.#waiting.wake()) this.#runningCount--;
  };
}
