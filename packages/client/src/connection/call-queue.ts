import { QueueSet } from '@dcache/base';
import { ClientError } from '../errors/errors.js';
import type { CallLimit } from './caller.js';
import { stopped } from './link.js';

interface Waiting {
  readonly begin: () => void;
}

/** Maximum number of waiting calls. Limits the memory if a program does not await its calls. */
const maxWaiting = 100_000;
/**
 * The part of its timeout that a call may wait here. The rest is sufficient for a response, so that the outcome of a
 * write is known.
 */
const waitingShare = 0.75;

/**
 * Limits the number of concurrent calls. Further calls wait in order, within their timeouts. Ten thousand calls at the
 * same time would take so long that all of them time out and are sent again.
 *
 * Reads and writes have separate queues, because writes may wait for a leader while reads are answered.
 */
export class CallQueue {
  readonly #maxRunning: number;
  readonly #closing: AbortSignal;
  readonly #waiting = new QueueSet<Waiting>();
  #running = 0;

  constructor(maxRunning: number, closing: AbortSignal) {
    this.#maxRunning = maxRunning;
    this.#closing = closing;
    closing.addEventListener('abort', () => {
      for (const { begin } of [...this.#waiting]) begin();
    });
  }

  /** Runs `send` when it is its turn. If that is too late, rejects with a `ClientError`, and nothing was sent. */
  async run<Result>(limit: CallLimit, send: () => Promise<Result>): Promise<Result> {
    if (this.#running < this.#maxRunning) this.#running++;
    else await this.#turn(limit);
    try {
      return await send();
    } finally {
      const next = this.#waiting.oldest();
      // The next call starts immediately.
      if (next) next.begin();
      else this.#running--;
    }
  }

  #turn({ deadlineMs, signal }: CallLimit): Promise<void> {
    if (this.#waiting.size >= maxWaiting)
      throw new ClientError(
        'busy',
        `too many calls: ${maxWaiting} calls of this client are already waiting; await some of them first`,
      );
    return new Promise((resolve, reject) => {
      const settle = (error?: ClientError): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        this.#waiting.delete(waiting);
        if (error) reject(error);
        else resolve();
      };
      const abort = (): void => settle(stopped(signal));
      const waiting = { begin: () => settle(this.#closing.aborted ? stopped(undefined) : undefined) };
      const timer = setTimeout(
        () => {
          const message = `the call had no turn in time, because ${this.#running} calls of this client are under way; nothing was sent: make fewer calls at once, or raise timeoutMs`;
          settle(new ClientError('unavailable', message, { reason: 'no-answer' }));
        },
        (deadlineMs - performance.now()) * waitingShare,
      );
      signal?.addEventListener('abort', abort, { once: true });
      this.#waiting.add(waiting);
      if (signal?.aborted) abort();
    });
  }
}
