import { isFakeTimer, realMonotonicMs, realTimers, realWallMs } from './real-timers.ts';

/**
 * A source of time that simulations can replace. Use `monotonicMs` for timeouts and durations. Use `wallMs` only for
 * times that people or other machines read, because it can jump.
 */
export interface Clock {
  /** Milliseconds since some fixed time. Never decreases. */
  monotonicMs(): number;
  /** Milliseconds since 1970 in UTC, according to the machine. */
  wallMs(): number;
  /** Calls `run` once after `delayMs`. Returns a function that cancels this. Does not keep the process alive. */
  after(delayMs: number, run: () => void): () => void;
  /** Calls `run` every `intervalMs`. Returns a function that stops this. Does not keep the process alive. */
  every(intervalMs: number, run: () => void): () => void;
  /** Coalesces timers. If undefined, each timer fires independently. */
  readonly beat?: Beat | undefined;
}

/** Regular times at which timers fire together, so that an idle process wakes up rarely. */
export interface Beat {
  /** Time between two beats, in milliseconds. */
  readonly intervalMs: number;
  /** Shortens a delay that is a multiple of `intervalMs` so that it ends on a beat. */
  align(delayMs: number): number;
  /** Like `Clock.after`, but rounds the deadline to the nearest beat. */
  near(delayMs: number, run: () => void): () => void;
}

/** Maximum time that `callAt` may take to set its timer before it retries, in milliseconds. */
const maxLateMs = 1;

/** Resolves after `delayMs`, or when one of the signals aborts. Never rejects. */
export function pause(
  clock: Pick<Clock, 'after'>,
  delayMs: number,
  ...signals: readonly (AbortSignal | undefined)[]
): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      for (const signal of signals) signal?.removeEventListener('abort', done);
      resolve();
    };
    const cancel = clock.after(delayMs, done);
    for (const signal of signals) signal?.addEventListener('abort', done, { once: true });
    if (signals.some((signal) => signal?.aborted)) done();
  });
}

/** Settles like `promise`, or with what `onTimeout` returns or throws if that takes longer than `ms`. */
export function raceTimer<Value>(
  clock: Pick<Clock, 'after'>,
  ms: number,
  promise: Promise<Value>,
  onTimeout: () => Value,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(ms, () => {
      try {
        resolve(onTimeout());
      } catch (error) {
        reject(error);
      }
    });
    promise.then(
      (value) => {
        cancel();
        resolve(value);
      },
      (error: Error) => {
        cancel();
        reject(error);
      },
    );
  });
}

/** Settles like `promise`, or rejects with `timeoutError()` if that takes longer than `ms`. */
export function inTime<Value>(
  clock: Pick<Clock, 'after'>,
  ms: number,
  promise: Promise<Value>,
  timeoutError: () => Error,
): Promise<Value> {
  return raceTimer(clock, ms, promise, () => {
    throw timeoutError();
  });
}

/**
 * Calls `run` once at a monotonic time, and returns a function that cancels the call. Unlike `clock.after`, this is not
 * late if the process is preempted between reading the time and setting the timer.
 */
export function callAt(clock: Pick<Clock, 'after' | 'monotonicMs'>, atMs: number, run: () => void): () => void {
  for (;;) {
    const nowMs = clock.monotonicMs();
    const cancel = clock.after(Math.max(0, atMs - nowMs), run);
    if (clock.monotonicMs() - nowMs < maxLateMs) return cancel;
    cancel();
  }
}

/** About 24 days. Node.js runs a timer with a longer delay immediately. */
const maxTimerMs = 2 ** 31 - 1;
/** The shortest interval at which a fake timer is checked for its removal. */
const minRemovalCheckMs = 10;

/** The system clock. It ignores the fake timers of an application's tests. */
export const realClock: Clock = {
  monotonicMs: realMonotonicMs,
  wallMs: realWallMs,
  after: (delayMs, run) => startTimer(realTimers, delayMs, run, /* keepsProcessAlive */ false),
  every(intervalMs, run) {
    const timer = realTimers.setInterval(run, intervalMs).unref();
    return () => realTimers.clearInterval(timer);
  },
};

/**
 * The system clock. It follows the fake timers of an application's tests, so that they can expire values. Its timers
 * continue when the test removes its fake timers.
 */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (delayMs, run) => startSystemTimer(delayMs, run, /* keepsProcessAlive */ false),
  every(intervalMs, run) {
    if (!isFakeTimer(setInterval)) {
      // Fake timers may be installed by the time of the cancellation, and cannot clear this timer.
      const clear = clearInterval;
      const timer = setInterval(run, intervalMs).unref();
      return () => clear(timer);
    }
    const repeat = (): void => {
      // Reschedule first, so that the timer continues even if `run` throws.
      cancel = systemClock.after(intervalMs, repeat);
      run();
    };
    let cancel = systemClock.after(intervalMs, repeat);
    return () => cancel();
  },
};

/** Like `systemClock.after`, but can keep the process alive. */
export function startSystemTimer(delayMs: number, run: () => void, keepsProcessAlive: boolean): () => void {
  const timers = { setTimeout, clearTimeout };
  if (timers.setTimeout === realTimers.setTimeout || !isFakeTimer(timers.setTimeout))
    return startTimer(timers, delayMs, run, keepsProcessAlive);
  // A test discards its pending fake timers when it removes them. A real timer detects that, and takes over.
  const fire = (): void => {
    cancel();
    run();
  };
  const cancelFake = startTimer(timers, delayMs, fire, keepsProcessAlive);
  const check = realTimers.setInterval(
    () => setTimeout !== timers.setTimeout && fire(),
    Math.min(Math.max(delayMs, minRemovalCheckMs), maxTimerMs),
  );
  if (!keepsProcessAlive) check.unref();
  const cancel = (): void => {
    if (setTimeout === timers.setTimeout) cancelFake();
    realTimers.clearInterval(check);
  };
  return cancel;
}

function startTimer(
  timers: Pick<typeof realTimers, 'setTimeout' | 'clearTimeout'>,
  delayMs: number,
  run: () => void,
  keepsProcessAlive: boolean,
): () => void {
  const timer = timers.setTimeout(run, Math.min(delayMs, maxTimerMs));
  if (!keepsProcessAlive) timer.unref();
  return () => timers.clearTimeout(timer);
}
