import { QueueMap } from '@dcache/base';
import { ClientError } from '../errors/errors.js';
import { type CallLimit, stopReason } from './call-limit.js';

/** Maximum number of waiting calls. Limits the memory if a program does not await its calls. */
const maxWaiting = 100_000;
const maxWaitingBytes = 256 * 1_048_576;
/**
 * The part of its timeout that a call may wait here. The rest is sufficient for a response, so that the outcome of a
 * write is known.
 */
export const waitingShare = 0.75;

interface Waiting {
  readonly limit: CallLimit;
  settle(error?: ClientError): void;
}

/** Calls that wait for other calls of their client, within their limits. */
export class WaitingCalls {
  readonly #closing: AbortSignal;
  readonly #timeoutMessage: string;
  readonly #waiting = new QueueMap<object, Waiting>();
  #bytes = 0;

  constructor(closing: AbortSignal, timeoutMessage: string) {
    this.#closing = closing;
    this.#timeoutMessage = timeoutMessage;
    closing.addEventListener('abort', this.#stopAll);
  }

  /** Resolves after `wake(ticket)`. Rejects with a `ClientError` if the call ends first. */
  wait(ticket: object, limit: CallLimit, bytes = 0): Promise<void> {
    const { deadlineMs, signal, outage } = limit;
    return new Promise((resolve, reject) => {
      const stop = stopReason(limit, this.#closing);
      if (stop) throw stop;
      if (this.#waiting.size >= maxWaiting || this.#bytes >= maxWaitingBytes)
        throw new ClientError(
          'busy',
          `too many calls: this client already has ${this.#waiting.size} calls waiting${this.#bytes > 0 ? ` with ${this.#bytes} bytes` : ''}; await some of them first`,
        );
      const settle = (error?: ClientError): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        this.#waiting.delete(ticket);
        this.#bytes -= bytes;
        if (error) reject(error);
        else resolve();
      };
      const abort = (): void => settle(stopReason(limit, this.#closing));
      const timer = setTimeout(
        () => settle(new ClientError('unavailable', this.#timeoutMessage, { reason: 'no-answer' })),
        Math.max(0, deadlineMs - performance.now()) * waitingShare,
      );
      signal?.addEventListener('abort', abort, { once: true });
      // All calls share this listener, because adding one takes time in proportion to their number.
      outage?.addEventListener('abort', this.#stopAll);
      this.#bytes += bytes;
      this.#waiting.set(ticket, { limit, settle });
    });
  }

  /** Lets a call continue, by default the oldest. Returns whether it was waiting. */
  wake(ticket: object | undefined = this.#waiting.oldestKey()): boolean {
    const waiting = ticket && this.#waiting.get(ticket);
    waiting?.settle();
    return waiting !== undefined;
  }

  readonly #stopAll = (): void => {
    for (const { limit, settle } of this.#waiting.values()) {
      const stop = stopReason(limit, this.#closing);
      if (stop) settle(stop);
    }
  };
}
