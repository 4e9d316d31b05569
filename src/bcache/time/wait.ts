import { type Clock, raceTimer, realTimers, startSystemTimer } from '#base';
import { maxTimerMs } from '../arguments/duration.ts';
import { isSystemClock } from './waking-clock.ts';

/**
 * Calls `run` once after `delayMs`. The returned function cancels it. Use it if a caller is waiting for `run`: unlike
 * the timers of `systemClock`, this one keeps the process alive.
 */
export function startKeepAliveTimer(clock: Clock, delayMs: number, run: () => void): () => void {
  return isSystemClock(clock)
    ? startSystemTimer(delayMs, run, /* keepsProcessAlive */ true)
    : clock.after(delayMs, run);
}

/**
 * Settles like `promise`, or like `onTimeout` after `delayMs`. Keeps the process alive until then. Infinity for no
 * limit.
 */
export function raceTimeout<T>(clock: Clock, delayMs: number, promise: Promise<T>, onTimeout: () => T): Promise<T> {
  if (delayMs === Number.POSITIVE_INFINITY) return promise;
  return raceTimer({ after: (ms, run) => startKeepAliveTimer(clock, ms, run) }, delayMs, promise, onTimeout);
}

/** Settles like `promise`, or resolves with undefined after `delayMs`. */
export function withTimeout<T>(clock: Clock, delayMs: number, promise: Promise<T>): Promise<T | undefined> {
  return raceTimeout<T | undefined>(clock, delayMs, promise, () => undefined);
}

/** Returns a function that calls `run`. Calls during a run share its result. */
export function singleFlight<T>(run: () => Promise<T>): () => Promise<T> {
  let currentRun: Promise<T> | undefined;
  const end = (): void => {
    currentRun = undefined;
  };
  return () => {
    currentRun ??= run().finally(end);
    return currentRun;
  };
}

/** Lets callers wait for the next `notify` call, like a condition variable. */
export class ChangeNotifier {
  #waiters: (() => void)[] = [];

  next(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  notify(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const resolve of waiters) resolve();
  }
}

/** Keeps the process alive while a caller waits for something without a timer of its own. */
export class KeepAlive {
  readonly #isNeeded: boolean;
  #timer: NodeJS.Timeout | undefined;

  /** Has no effect with a custom clock, whose owner decides how long the process lives. */
  constructor(clock: Clock) {
    this.#isNeeded = isSystemClock(clock);
  }

  begin(): void {
    if (this.#isNeeded) this.#timer ??= realTimers.setInterval(() => {}, maxTimerMs);
  }

  end(): void {
    realTimers.clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
