import { ClientError } from '../errors/errors.js';
import type { CallLimit } from './call-limit.js';
import { stopped } from './link.js';
import { waitingShare } from './waiting-calls.js';

/** The minimum time for an attempt, so that a call with a very short timeout cannot cancel it for the other calls. */
const minAttemptMs = 250;
/** A write is not retried this close to its deadline, so its request can end this much earlier. */
const earlyMs = 60;

/**
 * The limits of a request that carries several calls.
 *
 * Normally, the request continues for as long as any call waits, because cancelling it would waste its work. While the
 * cluster is unavailable, it ends with its most urgent call, unless an attempt may have been applied. That call can
 * then report that nothing was written, and the others are sent without it.
 */
export class SharedLimit {
  /** The limit until `extend` is called. */
  readonly first: CallLimit;
  /** The server of the latest attempt. */
  address = '';
  readonly #limits: readonly CallLimit[];
  readonly #last: CallLimit;
  /** The time from which a queue or a retry may give up on the first limit. */
  readonly #giveUpAtMs: number;
  readonly #onStop: (at: number, error: ClientError) => void;
  readonly #cleanups: (() => void)[] = [];

  /** `onStop` is called with the index of a call that ends before the request, possibly more than once. */
  constructor(limits: readonly CallLimit[], isUnavailable: boolean, onStop: (at: number, error: ClientError) => void) {
    this.#limits = limits;
    this.#onStop = onStop;
    const onAttempt = (address: string): void => {
      this.address = address;
      for (const { span } of limits) span?.onAttempt(address);
    };
    const outage = limits.find((limit) => limit.outage)?.outage;
    const { deadlineMs: lastMs, timeoutMs } = limits.reduce((a, b) => (a.deadlineMs > b.deadlineMs ? a : b));
    const firstMs = limits.reduce((ms, limit) => Math.min(ms, limit.deadlineMs), lastMs);
    const endsEarly = isUnavailable || lastMs - firstMs < earlyMs;
    const deadlineMs = endsEarly ? Math.min(lastMs, Math.max(firstMs, performance.now() + minAttemptMs)) : lastMs;
    this.#giveUpAtMs = deadlineMs - (deadlineMs - performance.now()) * (1 - waitingShare) - earlyMs;
    const span = { metadata: [], onAttempt };
    this.first = { deadlineMs, timeoutMs, signal: undefined, needsLeader: true, outage, span };
    this.#last = {
      ...this.first,
      deadlineMs: lastMs,
      outage: limits.every((limit) => limit.outage) ? outage : undefined,
    };
    for (const [at, limit] of limits.entries()) {
      if (limit.signal) this.#stopOn(limit.signal, at, stopped);
      if (limit.deadlineMs < deadlineMs) this.#stopAtDeadline(at);
    }
  }

  /** Whether the first limit has ended the request. */
  get isOver(): boolean {
    return this.first.outage?.aborted || performance.now() > this.#giveUpAtMs;
  }

  /** Whether a call can still wait for another request. */
  outlasts({ deadlineMs, timeoutMs, outage }: CallLimit): boolean {
    return !outage?.aborted && deadlineMs - performance.now() > Math.max(earlyMs, timeoutMs * (1 - waitingShare));
  }

  /** Returns the limit for the retries after an attempt that may have been applied. */
  extend(): CallLimit {
    for (const [at, { outage }] of this.#limits.entries()) {
      this.#stopAtDeadline(at);
      if (outage) this.#stopOn(outage, at, ({ reason }) => reason);
    }
    return this.#last;
  }

  end(): void {
    for (const cleanup of this.#cleanups) cleanup();
  }

  #stopOn(signal: AbortSignal, at: number, toError: (signal: AbortSignal) => ClientError): void {
    const stop = (): void => this.#onStop(at, toError(signal));
    if (signal.aborted) stop();
    signal.addEventListener('abort', stop);
    this.#cleanups.push(() => signal.removeEventListener('abort', stop));
  }

  #stopAtDeadline(at: number): void {
    const stop = (): void =>
      this.#onStop(at, new ClientError('timeout', `${this.address || 'the cluster'}: no response in time`));
    const timer = setTimeout(stop, Math.max(0, this.#limits[at]!.deadlineMs - performance.now()));
    this.#cleanups.push(() => clearTimeout(timer));
  }
}
