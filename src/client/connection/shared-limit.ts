import { realClock, realTimers } from '#base';
import { ClientError } from '../errors/errors.ts';
import type { CallLimit } from './call-limit.ts';
import { cancellationError } from './link.ts';
import { maxWaitFraction } from './waiting-calls.ts';

/** The minimum time for an attempt, so that a call with a very short timeout cannot cancel it for the other calls. */
const minAttemptMs = 250;
/**
 * A write is not retried with less time than this, so a request may give up this long before its deadline. Deadlines
 * that are closer together than this count as equal.
 */
const deadlineMarginMs = 60;

/**
 * Combines the limits of several calls that are batched into one request.
 *
 * Normally, the request continues as long as any call is waiting, because cancelling it would waste work. While the
 * cluster is unavailable, the request instead stops at the earliest deadline, unless an attempt may have been applied.
 * The expired call can then report that nothing was written, and the other calls are resent without it.
 */
export class SharedLimit {
  /** The limit that applies until `extend` is called. */
  readonly initial: CallLimit;
  /** The address used by the most recent attempt. */
  address = '';
  readonly #limits: readonly CallLimit[];
  readonly #extendedLimit: CallLimit;
  /** The earliest time at which queueing or retrying may be abandoned because the `initial` deadline is near. */
  readonly #giveUpAtMs: number;
  readonly #onStop: (at: number, error: ClientError) => void;
  readonly #cleanups: (() => void)[] = [];

  /**
   * `isUnavailable` is true while the cluster is unavailable. `onStop` is called with the index of a call that ends
   * before the request, possibly more than once.
   */
  constructor(limits: readonly CallLimit[], isUnavailable: boolean, onStop: (at: number, error: ClientError) => void) {
    this.#limits = limits;
    this.#onStop = onStop;
    const onAttempt = (address: string): void => {
      this.address = address;
      for (const { span } of limits) span?.onAttempt(address);
    };
    const outage = limits.find((limit) => limit.outage)?.outage;
    const { deadlineMs: latestDeadlineMs, timeoutMs } = limits.reduce((a, b) => (a.deadlineMs > b.deadlineMs ? a : b));
    const earliestDeadlineMs = limits.reduce((ms, limit) => Math.min(ms, limit.deadlineMs), latestDeadlineMs);
    // If the deadlines are nearly equal, using the earliest one costs nothing and avoids a timer for each call.
    const endsEarly = isUnavailable || latestDeadlineMs - earliestDeadlineMs < deadlineMarginMs;
    const deadlineMs = endsEarly
      ? Math.min(latestDeadlineMs, Math.max(earliestDeadlineMs, realClock.monotonicMs() + minAttemptMs))
      : latestDeadlineMs;
    // A queued request waits for at most `maxWaitFraction` of its remaining time. The rest is kept for the response.
    const reservedForResponseMs = (deadlineMs - realClock.monotonicMs()) * (1 - maxWaitFraction);
    this.#giveUpAtMs = deadlineMs - reservedForResponseMs - deadlineMarginMs;
    const span = { metadata: [], onAttempt };
    this.initial = { deadlineMs, timeoutMs, signal: undefined, needsLeader: true, outage, span };
    this.#extendedLimit = {
      ...this.initial,
      deadlineMs: latestDeadlineMs,
      outage: limits.every((limit) => limit.outage) ? outage : undefined,
    };
    for (const [callIndex, limit] of limits.entries()) {
      if (limit.signal) this.#stopOn(limit.signal, callIndex, cancellationError);
      if (limit.deadlineMs < deadlineMs) this.#stopAtDeadline(callIndex);
    }
  }

  /** Whether the request may have stopped waiting, because of an outage or because its `initial` deadline is near. */
  get mayHaveGivenUp(): boolean {
    return this.initial.outage?.aborted || realClock.monotonicMs() > this.#giveUpAtMs;
  }

  /**
   * Whether a call with this limit can still be resent in another request. It needs the part of its timeout that is
   * reserved for the response, which is everything beyond `maxWaitFraction`.
   */
  canResend({ deadlineMs, timeoutMs, outage }: CallLimit): boolean {
    return (
      !outage?.aborted &&
      deadlineMs - realClock.monotonicMs() > Math.max(deadlineMarginMs, timeoutMs * (1 - maxWaitFraction))
    );
  }

  /**
   * Switches to the latest deadline after an attempt that may have been applied, and returns the limit for the retries.
   * Each call still stops at its own deadline.
   */
  extend(): CallLimit {
    for (const [callIndex, { outage }] of this.#limits.entries()) {
      this.#stopAtDeadline(callIndex);
      if (outage) this.#stopOn(outage, callIndex, ({ reason }) => reason);
    }
    return this.#extendedLimit;
  }

  /** Removes the timers and listeners. Call this when the request has finished. */
  end(): void {
    for (const cleanup of this.#cleanups) cleanup();
  }

  #stopOn(signal: AbortSignal, callIndex: number, toError: (signal: AbortSignal) => ClientError): void {
    const stop = (): void => this.#onStop(callIndex, toError(signal));
    if (signal.aborted) stop();
    signal.addEventListener('abort', stop);
    this.#cleanups.push(() => signal.removeEventListener('abort', stop));
  }

  #stopAtDeadline(callIndex: number): void {
    const stop = (): void => {
      const prefix = this.address ? `${this.address}: ` : '';
      this.#onStop(callIndex, new ClientError('timeout', `${prefix}the request timed out`));
    };
    const timer = realTimers.setTimeout(
      stop,
      Math.max(0, this.#limits[callIndex]!.deadlineMs - realClock.monotonicMs()),
    );
    this.#cleanups.push(() => realTimers.clearTimeout(timer));
  }
}
