import type { Clock } from '#base';
import { DcacheError, type RequestOptions, type ServingMonitor } from '#protocol/commands';

/**
 * A request stops waiting for a leader this long before the client's deadline. At the deadline itself, the protocol
 * would cancel the request without reporting that it had no effect. Timers can fire a millisecond late.
 */
const deadlineMarginMs = 2;

/** Retry interval while the known leader is rejecting a request and has no successor yet, in milliseconds. */
const retryMs = 20;

/** Interval for checking whether an embedded node's request should keep waiting, in milliseconds. */
const holdPollMs = 250;

/** When a request stops waiting. */
export interface Deadline {
  /** The monotonic time at which the wait ends. */
  readonly untilMs: number;
  /** The client's own deadline, or infinity if it has set none. */
  readonly clientDeadlineMs: number;
  /** See `ServingMonitor.isServedElsewhere`. */
  readonly failsFast: boolean;
}

export interface RequestWaitOptions {
  readonly serving: ServingMonitor;
  readonly clock: Clock;
  /** How long a request may wait, in milliseconds. */
  readonly requestTimeoutMs: number;
  /** Explains why there is no leader. Returns undefined during an ordinary election. */
  readonly whyNoLeader?: () => string | undefined;
}

/** Makes requests wait for a leader until their deadline, which the serving state can shorten or extend. */
export class RequestWait {
  readonly #options: RequestWaitOptions;

  constructor(options: RequestWaitOptions) {
    this.#options = options;
  }

  /** Returns the deadline of a request that could first run at `startMs`. */
  deadlineOf(
    options: RequestOptions,
    startMs: number,
    failsFast: boolean = options.caller?.failsFast ?? false,
  ): Deadline {
    const { deadlineMs: clientDeadlineMs = Number.POSITIVE_INFINITY, sinceMs = startMs } = options;
    const untilMs = Math.min(sinceMs + this.#options.requestTimeoutMs, clientDeadlineMs - deadlineMarginMs);
    return { untilMs, clientDeadlineMs, failsFast };
  }

  /** Whether a request waits beyond its deadline, because an embedded node expects to serve again. */
  #isHeld({ clientDeadlineMs }: Deadline): boolean {
    return !Number.isFinite(clientDeadlineMs) && keepsWaiting(this.#options.serving) === true;
  }

  /**
   * Waits until a request should be retried: when there is a leader again, or after a short time if a leader is known.
   * Rejects with a `DcacheError` if the request must not wait any longer.
   */
  async beforeRetry(deadline: Deadline): Promise<void> {
    const { serving, clock } = this.#options;
    const { endCount } = serving;
    for (;;) {
      const nowMs = clock.monotonicMs();
      const { hasLeader } = serving;
      const hasEnded = deadline.failsFast ? serving.isServedElsewhere(deadline.failsFast) : serving.endCount > endCount;
      if (!hasLeader && hasEnded)
        throw new DcacheError(
          'no-leader',
          'this node is cut off from the leader; nothing was done, so try another node',
        );
      // New requests are rejected too. Waiting would only delay the node's replacement, which drains its clients first.
      if (!hasLeader && !serving.isEmbedded && serving.availability.kind === 'unavailable')
        throw new DcacheError('no-leader', `${serving.availability.reason}; nothing was done`);
      const untilMs = this.#isHeld(deadline) ? nowMs + holdPollMs : deadline.untilMs;
      if (untilMs <= nowMs || keepsWaiting(serving) === false) throw this.timeoutError(deadline);
      await serving.waitForChange(hasLeader ? Math.min(nowMs + retryMs, untilMs) : untilMs);
      if (hasLeader || serving.hasLeader) return;
    }
  }

  timeoutError({ untilMs, clientDeadlineMs }: Deadline): DcacheError {
    const isClientDeadline = untilMs === clientDeadlineMs - deadlineMarginMs;
    const limit = isClientDeadline ? "the client's timeout" : `${this.#options.requestTimeoutMs} ms`;
    const reason = this.#options.whyNoLeader?.();
    const message = `no leader accepted the request within ${limit}; nothing was done${reason ? `, because ${reason}` : ''}`;
    return new DcacheError(isClientDeadline ? 'timeout' : 'no-leader', message);
  }
}

/** Whether an embedded node's requests wait regardless of their timeout. Undefined leaves the decision to the timeout. */
export function keepsWaiting(serving: ServingMonitor): boolean | undefined {
  if (!serving.isEmbedded) return undefined;
  // A node that is being replaced or stopped will never find a leader.
  if (serving.phase === 'closed') return false;
  return serving.checkTransient() ? true : undefined;
}
