import { type Beat, type Clock, systemClock } from './clock.js';

/** Periodic timers whose interval is a multiple of this time fire at its multiples, in milliseconds. */
const beatMs = 200;
/** Timers fire at multiples of the first of these times that divides their interval, so that longer ones meet, too. */
const stepsMs = [1_000, 400, beatMs];
/** A timer can fire too early by this time, in milliseconds. */
const earlyMs = 20;

/** Returns the delay until a multiple of one of `stepsMs`. It is shorter than `delayMs` by less than that. */
export function toBeat(nowMs: number, delayMs: number): number {
  const stepMs = stepsMs.find((step) => delayMs % step === 0);
  if (delayMs === 0 || stepMs === undefined) return delayMs;
  const endMs = Math.floor((nowMs + delayMs + earlyMs) / stepMs) * stepMs;
  return Math.max(1, Math.ceil(endMs - nowMs));
}

/** Runs all calls of a beat from one timer. In an idle process, a timer of Node.js costs more than most of these calls. */
class SharedBeat implements Beat {
  readonly intervalMs = beatMs;
  readonly #clock: Clock;
  readonly #originMs: number;
  /** The calls by the number of their beat. A beat stays until its time, also if its calls were cancelled. */
  readonly #calls = new Map<number, Set<() => void>>();
  /** The beat that the timer waits for. Negative infinity while calls run, so that they set no timer. */
  #next = Number.POSITIVE_INFINITY;
  #cancel: (() => void) | undefined;

  constructor(clock: Clock, originMs: number) {
    this.#clock = clock;
    this.#originMs = originMs;
  }

  align(delayMs: number): number {
    return toBeat(this.#nowMs(), delayMs);
  }

  near(delayMs: number, run: () => void): () => void {
    const beat = Math.round((this.#nowMs() + delayMs) / beatMs);
    const calls = this.#calls.get(beat) ?? new Set();
    // The same function may be given twice.
    const call = (): void => run();
    this.#calls.set(beat, calls.add(call));
    if (beat < this.#next) this.#wait(beat);
    return () => void calls.delete(call);
  }

  #nowMs(): number {
    return this.#originMs + this.#clock.monotonicMs();
  }

  #wait(beat: number): void {
    this.#cancel?.();
    this.#next = beat;
    this.#cancel = this.#clock.after(Math.max(0, Math.ceil(beat * beatMs - this.#nowMs())), () => this.#run(beat));
  }

  #run(beat: number): void {
    const calls = this.#calls.get(beat)!;
    this.#cancel = undefined;
    this.#next = Number.NEGATIVE_INFINITY;
    try {
      for (const call of calls) {
        calls.delete(call);
        call();
      }
      this.#calls.delete(beat);
    } finally {
      // If a call has thrown, the others follow at once.
      this.#next = Math.min(...this.#calls.keys());
      if (this.#calls.size > 0) this.#wait(this.#next);
    }
  }
}

/**
 * Gives a clock periodic timers that fire together: waking up costs an idle process more than most of its periodic work.
 * `originMs` is the time of day at which its monotonic time was 0. So the timers of all processes fire at the same time, and a
 * message of one finds the others awake. Only the first delay of a timer is shorter than its interval.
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
      const again = (): void => {
        // Before the call, so that the next one follows even if this one throws.
        cancel = beat.near(beat.align(intervalMs), again);
        run();
      };
      let cancel = beat.near(beat.align(intervalMs), again);
      return () => cancel();
    },
  };
}

/** The clock of the machine, with a beat. */
export const alignedClock: Clock = withBeat(systemClock, performance.timeOrigin);
