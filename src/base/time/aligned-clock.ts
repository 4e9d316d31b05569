import { type Beat, type Clock, systemClock } from './clock.ts';

/**
 * The time between beats, which are the instants at which timers fire together. A timer is aligned to the beat if its
 * interval is a multiple of this duration.
 */
const beatMs = 200;
/**
 * A timer is aligned to the first of these steps that divides its interval, so that slower timers also fire together.
 */
const stepsMs = [1_000, 400, beatMs];
/** Tolerance for timers that fire early, in milliseconds. */
const earlyToleranceMs = 20;

/**
 * Adjusts `delayMs` by less than one step, so that it ends at a multiple of one of `stepsMs`. A delay that no step
 * divides is returned unchanged.
 */
export function alignToBeat(nowMs: number, delayMs: number): number {
  const stepMs = stepsMs.find((step) => delayMs % step === 0);
  if (delayMs === 0 || stepMs === undefined) return delayMs;
  const endMs = Math.floor((nowMs + delayMs + earlyToleranceMs) / stepMs) * stepMs;
  return Math.max(1, Math.ceil(endMs - nowMs));
}

/**
 * Runs all of a beat's callbacks from one timer. In an idle process, a Node.js timer costs more than most callbacks.
 */
class SharedBeat implements Beat {
  readonly intervalMs = beatMs;
  readonly #clock: Clock;
  readonly #originMs: number;
  /** Callbacks by beat number. A beat remains until it is due, even if its callbacks were cancelled. */
  readonly #calls = new Map<number, Set<() => void>>();
  /**
   * The beat that the timer is set for, or Infinity if there is none. It is negative infinity while callbacks are
   * running, so that they do not set the timer.
   */
  #nextBeat = Number.POSITIVE_INFINITY;
  #cancel: (() => void) | undefined;

  constructor(clock: Clock, originMs: number) {
    this.#clock = clock;
    this.#originMs = originMs;
  }

  align(delayMs: number): number {
    return alignToBeat(this.#nowMs(), delayMs);
  }

  /** Calls `run` once, at the beat that is closest to `delayMs` from now. Returns a function that cancels the call. */
  near(delayMs: number, run: () => void): () => void {
    const beat = Math.round((this.#nowMs() + delayMs) / beatMs);
    const calls = this.#calls.get(beat) ?? new Set();
    // Wrap the callback, because the same function may be scheduled twice.
    const call = (): void => run();
    calls.add(call);
    this.#calls.set(beat, calls);
    if (beat < this.#nextBeat) this.#schedule(beat);
    return () => void calls.delete(call);
  }

  #nowMs(): number {
    return this.#originMs + this.#clock.monotonicMs();
  }

  #schedule(beat: number): void {
    this.#cancel?.();
    this.#nextBeat = beat;
    this.#cancel = this.#clock.after(Math.max(0, Math.ceil(beat * beatMs - this.#nowMs())), () => this.#run(beat));
  }

  #run(beat: number): void {
    const calls = this.#calls.get(beat)!;
    this.#cancel = undefined;
    this.#nextBeat = Number.NEGATIVE_INFINITY;
    try {
      for (const call of calls) {
        calls.delete(call);
        call();
      }
      this.#calls.delete(beat);
    } finally {
      // If a callback threw, this reschedules the remaining callbacks immediately.
      this.#nextBeat = Math.min(...this.#calls.keys());
      if (this.#calls.size > 0) this.#schedule(this.#nextBeat);
    }
  }
}

/**
 * Returns a clock whose periodic timers fire together, because waking up costs an idle process more than most periodic
 * work. `originMs` is the wall-clock time at which the monotonic time was 0. It aligns the timers of all processes, so
 * that messages arrive while their receivers are awake. Only a timer's first delay is shorter than its interval.
 */
export function withBeat(clock: Clock, originMs: number): Clock {
  const beat = new SharedBeat(clock, originMs);
  return {
    monotonicMs: clock.monotonicMs,
    wallMs: clock.wallMs,
    after: clock.after,
    beat,
    every(intervalMs, run) {
      if (intervalMs % beatMs !== 0) return clock.every(intervalMs, run);
      const repeat = (): void => {
        // Reschedule first, so that the timer continues even if `run` throws.
        cancel = beat.near(beat.align(intervalMs), repeat);
        run();
      };
      let cancel = beat.near(beat.align(intervalMs), repeat);
      return () => cancel();
    },
  };
}

/** The system clock, with periodic timers aligned so that they fire together. */
export const alignedClock: Clock = withBeat(systemClock, performance.timeOrigin);
