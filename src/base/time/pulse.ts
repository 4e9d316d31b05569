import type { Clock } from './clock.ts';

export interface PulseOptions {
  readonly clock: Pick<Clock, 'after' | 'beat'>;
  /** Time between two calls, in milliseconds. */
  readonly intervalMs: number;
  /** Returns the interval to use while idle, given the number of calls without activity. */
  readonly quietMs: (quietCalls: number) => number;
  /** The number of calls without activity after which `quietMs` applies. */
  readonly quietAfter: number;
  /** Called with the scheduled time since the previous call. Returns whether there was any activity. */
  readonly run: (passedMs: number) => boolean;
}

/**
 * Calls a function periodically, and less often while nothing happens. Waking up costs more than most periodic work, so
 * this halves the processor time of an idle process.
 */
export class Pulse {
  readonly #options: PulseOptions;
  /** Cancels the next call. Undefined while stopped. */
  #cancel: (() => void) | undefined;
  /** The number of calls since the last activity. */
  #quietCalls = 0;
  /** Whether the next call is scheduled with the idle interval, `quietMs`. */
  #isSlow = false;

  constructor(options: PulseOptions) {
    this.#options = options;
  }

  start(): void {
    this.#schedule();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Reports activity, which restores the short interval. */
  hurry(): void {
    this.#quietCalls = 0;
    if (this.#isSlow && this.#cancel) this.#schedule();
  }

  #schedule(): void {
    const { clock, intervalMs, quietMs, quietAfter, run } = this.#options;
    this.stop();
    this.#isSlow = this.#quietCalls >= quietAfter;
    const requestedMs = this.#isSlow ? quietMs(this.#quietCalls) : intervalMs;
    // While idle, use the clock's shared timer (`beat`) if the interval allows it, so that the process wakes less
    // often.
    const beat = this.#isSlow && clock.beat && requestedMs % clock.beat.intervalMs === 0 ? clock.beat : undefined;
    const delayMs = beat?.align(requestedMs) ?? requestedMs;
    const call = (): void => {
      this.#quietCalls++;
      // Reschedule first, so that the duration of `run` does not add to the interval.
      this.#schedule();
      if (run(delayMs)) this.hurry();
    };
    this.#cancel = beat ? beat.near(delayMs, call) : clock.after(delayMs, call);
  }
}
