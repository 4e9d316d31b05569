import { type Clock, inTime } from '#base';
import type { RequestOptions } from '../command-handler.ts';
import { DcacheError, NotAppendedError } from '../errors.ts';
import type { ServingFacts } from './serving-state.ts';

/**
 * A request stops waiting for a leader this long before the client's deadline. At the deadline itself, the protocol
 * would cancel the request without reporting that it had no effect. Timers can fire a millisecond late.
 */
const deadlineMarginMs = 2;

/** Retry interval while the known leader is rejecting a request and has no successor yet, in milliseconds. */
const retryMs = 20;

/** Interval for checking whether an embedded node's request should keep waiting, in milliseconds. */
const holdPollMs = 250;

/** A barrier that starts just before the deadline may still take this long, in milliseconds. */
const minRetryMs = 100;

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
  readonly clock: Clock;
  /** How long a request may wait, in milliseconds. */
  readonly requestTimeoutMs: number;
  /** Whether this node has fallen behind because its disk is not responding. Default: never. */
  readonly hasHungDisk?: () => boolean;
}

/** The members of `ServingMonitor` that a wait needs. */
interface Monitor {
  readonly endCount: number;
  isServedElsewhere(failsFast: boolean): boolean;
  keepsWaiting(): boolean | undefined;
  waitForChange(untilMs: number): Promise<void>;
}

/** Makes requests wait for a leader until their deadline, which the serving state can shorten or extend. */
export class RequestWait {
  readonly #serving: Monitor;
  readonly #facts: ServingFacts;
  readonly #options: RequestWaitOptions;

  constructor(serving: Monitor, facts: ServingFacts, options: RequestWaitOptions) {
    this.#serving = serving;
    this.#facts = facts;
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

  /**
   * Waits until a request should be retried: when there is a leader again, or after a short time if a leader is known.
   * Rejects with a `DcacheError` if the request must not wait any longer.
   */
  async beforeRetry(deadline: Deadline): Promise<void> {
    const serving = this.#serving;
    const facts = this.#facts;
    const { endCount } = serving;
    for (;;) {
      const nowMs = this.#options.clock.monotonicMs();
      const { availability } = facts;
      const hasLeader = facts.hasLeader();
      const hasEnded = deadline.failsFast ? serving.isServedElsewhere(deadline.failsFast) : serving.endCount > endCount;
      if (!hasLeader && hasEnded)
        throw new DcacheError(
          'no-leader',
          'this node is cut off from the leader; nothing was done, so try another node',
        );
      // New requests are rejected too. Waiting would only delay the node's replacement, which drains its clients first.
      if (!hasLeader && !facts.checkTransient && availability.kind === 'unavailable')
        throw new DcacheError('no-leader', `${availability.reason}; nothing was done`);
      const keepsWaiting = serving.keepsWaiting();
      const untilMs =
        keepsWaiting && !Number.isFinite(deadline.clientDeadlineMs) ? nowMs + holdPollMs : deadline.untilMs;
      if (untilMs <= nowMs || keepsWaiting === false) throw this.timeoutError(deadline);
      await serving.waitForChange(hasLeader ? Math.min(nowMs + retryMs, untilMs) : untilMs);
      if (hasLeader || facts.hasLeader()) return;
    }
  }

  /** Like `beforeRetry`, for a read whose barrier has failed. If the node is stuck, a rejection explains why. */
  async beforeReadRetry(deadline: Deadline, isDiskFull: boolean): Promise<void> {
    const facts = this.#facts;
    const reason = facts.whyStuck?.();
    if (reason === undefined) return this.beforeRetry(deadline);
    const stuckError = new DcacheError(
      'not-ready',
      `this node cannot serve reads, because ${reason}; use another node`,
    );
    // A slow node may still catch up in time, but a full or hung disk needs an operator. An embedded node's application
    // has no other node, so its reads keep waiting for a hung disk.
    const needsOperator = isDiskFull || (!facts.checkTransient && this.#options.hasHungDisk?.());
    const canMove = deadline.failsFast && this.#serving.isServedElsewhere(deadline.failsFast);
    if ((needsOperator && !facts.checkTransient?.()) || canMove) throw stuckError;
    await this.beforeRetry(deadline).catch(() => Promise.reject(stuckError));
  }

  /** Whether a read should not even start its barrier, which would only run into its timeout behind a hung disk. */
  skipsBarrier(failsFast: boolean): boolean {
    const serving = this.#serving;
    // Redis reads skip it only once a client has been sent away.
    return (
      (failsFast || serving.endCount > 0) &&
      serving.isServedElsewhere(failsFast) &&
      this.#options.hasHungDisk?.() === true
    );
  }

  /** Returns when a read's timeout starts. Undefined for an embedded node, whose first barrier does not count. */
  startOfRead(): number | undefined {
    return this.#facts.checkTransient ? undefined : this.#options.clock.monotonicMs();
  }

  /** Ends a repeated barrier at the deadline, except on an embedded node, whose application has no other node. */
  limitBarrier(barrier: Promise<void>, { untilMs }: Deadline): Promise<void> {
    if (this.#facts.checkTransient) return barrier;
    const { clock } = this.#options;
    const leftMs = Math.max(minRetryMs, untilMs - clock.monotonicMs());
    return inTime(clock, leftMs, barrier, () => new NotAppendedError('the deadline has passed'));
  }

  timeoutError({ untilMs, clientDeadlineMs }: Deadline): DcacheError {
    const isClientDeadline = untilMs === clientDeadlineMs - deadlineMarginMs;
    const limit = isClientDeadline ? "the client's timeout" : `${this.#options.requestTimeoutMs} ms`;
    const reason = this.#facts.whyNoLeader?.();
    const message = `no leader accepted the request within ${limit}; nothing was done${reason ? `, because ${reason}` : ''}`;
    return new DcacheError(isClientDeadline ? 'timeout' : 'no-leader', message);
  }
}
