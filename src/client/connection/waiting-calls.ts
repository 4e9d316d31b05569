import { QueueMap, realClock, realTimers } from '#base';
import { ClientError } from '../errors/errors.ts';
import { type CallLimit, stopReason } from './call-limit.ts';

/** Limits on waiting calls, which bound memory use if an application does not await its calls. */
const maxWaiting = 100_000;
const maxWaitingBytes = 256 * 1_048_576;
/**
 * The fraction of its remaining time that a call may spend waiting. The rest is reserved for the response, so that a
 * write does not time out with an unknown outcome.
 */
export const maxWaitFraction = 0.75;

interface Waiter {
  readonly limit: CallLimit;
  settle(error?: ClientError): void;
}

/** Holds calls that are waiting for the client's other calls, and rejects them if they time out or are aborted. */
export class WaitingCalls {
  readonly #closing: AbortSignal;
  readonly #timeoutMessage: string;
  readonly #waiters = new QueueMap<object, Waiter>();
  #bytes = 0;

  constructor(closing: AbortSignal, timeoutMessage: string) {
    this.#closing = closing;
    this.#timeoutMessage = timeoutMessage;
    closing.addEventListener('abort', this.#rejectStopped);
  }

  /** Resolves when `wake(ticket)` is called. Rejects with a `ClientError` on a timeout, an abort or a full queue. */
  wait(ticket: object, limit: CallLimit, bytes = 0): Promise<void> {
    const { deadlineMs, signal, outage } = limit;
    return new Promise((resolve, reject) => {
      const stopError = stopReason(limit, this.#closing);
      if (stopError) throw stopError;
      if (this.#waiters.size >= maxWaiting || this.#bytes >= maxWaitingBytes)
        throw new ClientError(
          'busy',
          `too many calls: this client already has ${this.#waiters.size} calls waiting${this.#bytes > 0 ? ` with ${this.#bytes} bytes` : ''}; await some of them first`,
        );
      const settle = (error?: ClientError): void => {
        realTimers.clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        this.#waiters.delete(ticket);
        this.#bytes -= bytes;
        if (error) reject(error);
        else resolve();
      };
      const abort = (): void => settle(stopReason(limit, this.#closing));
      const timer = realTimers.setTimeout(
        () => settle(new ClientError('unavailable', this.#timeoutMessage, { reason: 'no-answer' })),
        Math.max(0, deadlineMs - realClock.monotonicMs()) * maxWaitFraction,
      );
      signal?.addEventListener('abort', abort, { once: true });
      // All calls share one listener, because adding a listener takes time linear in the number already registered.
      outage?.addEventListener('abort', this.#rejectStopped);
      this.#bytes += bytes;
      this.#waiters.set(ticket, { limit, settle });
    });
  }

  /** Lets a call continue, by default the oldest. Returns whether it was waiting. */
  wake(ticket: object | undefined = this.#waiters.oldestKey()): boolean {
    const waiter = ticket && this.#waiters.get(ticket);
    waiter?.settle();
    return waiter !== undefined;
  }

  /** Rejects the calls that must stop, because the client is closing or an outage has begun. */
  readonly #rejectStopped = (): void => {
    for (const { limit, settle } of this.#waiters.values()) {
      const stopError = stopReason(limit, this.#closing);
      if (stopError) settle(stopError);
    }
  };
}
