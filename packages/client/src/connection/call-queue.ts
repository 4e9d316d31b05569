import type { CallLimit } from './call-limit.js';
import { WaitingCalls } from './waiting-calls.js';

/**
 * Limits the number of concurrent calls. Further calls wait in order, within their timeouts. Ten thousand calls at the
 * same time would take so long that all of them time out and are sent again.
 *
 * Reads and writes have separate queues, because writes may wait for a leader while reads are served.
 */
export class CallQueue {
  readonly #maxRunning: number;
  readonly #waiting: WaitingCalls;
  #running = 0;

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
    if (this.#running === this.#maxRunning) return this.#waiting.wait({}, limit).then(() => this.#start(send));
    this.#running++;
    return this.#start(send);
  }

  #start<Result>(send: () => Promise<Result>): Promise<Result> {
    const result = send();
    result.then(this.#end, this.#end);
    return result;
  }

  /** Frees a slot, or passes it to the next waiting call. */
  readonly #end = (): void => {
    if (!this.#waiting.wake()) this.#running--;
  };
}
