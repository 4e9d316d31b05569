import type { Clock } from '#base';
import type { Scheduler } from '../scheduler.ts';

/** Maximum number of events that wait for a paused process. Sockets and timers of a real one are limited too. */
const maxBacklog = 20_000;
/** A timer of the scheduler can end this much before its time, in milliseconds. */
const roundingMs = 1e-6;

/**
 * A simulated process: an event loop with its own clocks. It can be paused, as by SIGSTOP or in a virtual machine
 * without CPU time. Its clocks then continue, and the events of that time are processed when it resumes. After its end,
 * none of its callbacks run.
 */
export class VirtualProcess {
  readonly #scheduler: Scheduler;
  #rate: number;
  /** Value of the monotonic clock at the last change of its rate, and the time of that change. */
  #sinceMs = 0;
  #sinceVirtualMs = 0;
  #wallOffsetMs: number;
  #isEnded = false;
  #isPaused = false;
  #pauses = 0;
  #asleepSinceMs: number | undefined;
  #sleptMs = 0;
  /** The time at which it started or last resumed. */
  #awakeSinceMs: number;
  #backlog: (() => void)[] = [];
  /** The end of the computation that `spend` has begun, and the events that wait for it. */
  #computesUntilMs = 0;
  #delayed: (() => void)[] = [];
  readonly #onEnd = new Set<() => void>();

  /** `rate` is the speed of its clocks. 1 is correct. */
  constructor(scheduler: Scheduler, rate: number, wallOffsetMs: number) {
    this.#scheduler = scheduler;
    this.#rate = rate;
    this.#wallOffsetMs = wallOffsetMs;
    this.#awakeSinceMs = scheduler.nowMs;
  }

  /** How long it has run without a pause. */
  get awakeMs(): number {
    return this.#isPaused || this.#isEnded ? 0 : this.#scheduler.nowMs - this.#awakeSinceMs;
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  readonly clock: Clock = {
    monotonicMs: () => this.#monotonicMs(),
    // The time of day comes from other machines, so the clock rate does not affect it.
    wallMs: () => 1_700_000_000_000 + this.#nowMs + this.#wallOffsetMs,
    // A shorter delay would not advance the clock, so code that waits for the rest of a deadline would loop forever.
    after: (delayMs, run) =>
      this.#scheduler.after(delayMs > 0 ? Math.max(delayMs / this.#rate, roundingMs) : delayMs, () => this.post(run)),
    every: (intervalMs, run) => {
      let cancel = (): void => {};
      let isDue = false;
      const next = (): void => {
        cancel = this.#scheduler.after(intervalMs / this.#rate, () => {
          if (this.#isEnded) return;
          next();
          // An interval that was missed several times runs once.
          if (isDue) return;
          isDue = true;
          this.post(() => {
            isDue = false;
            run();
          });
        });
      };
      next();
      return () => cancel();
    },
  };

  /** The monotonic time with the suspensions of its machine. */
  readonly uptimeMs = (): number => this.#monotonicMs() + this.#sleptMs;

  /** Calls `run` in a later turn of the event loop. */
  defer(run: () => void): void {
    this.#scheduler.after(0, () => this.post(run));
  }

  /** Adds an event for the process. */
  post(run: () => void): void {
    if (this.#isEnded) return;
    if (this.#isPaused) {
      if (this.#backlog.length < maxBacklog) this.#backlog.push(run);
    } else if (this.#isComputing || this.#delayed.length > 0) {
      if (this.#delayed.push(run) === 1) this.#runDelayed();
    } else run();
  }

  /** The present turn takes this much longer. The clocks show that at once, and the next events wait. */
  spend(durationMs: number): void {
    this.#computesUntilMs = this.#nowMs + durationMs;
  }

  get #isComputing(): boolean {
    return this.#computesUntilMs > this.#scheduler.nowMs;
  }

  get #nowMs(): number {
    return Math.max(this.#scheduler.nowMs, this.#computesUntilMs);
  }

  /** Runs the delayed events in their order, each in its own turn. */
  #runDelayed(): void {
    this.#scheduler.after(this.#nowMs - this.#scheduler.nowMs, () => {
      if (this.#isEnded) return;
      // A promise can compute between two events.
      if (this.#computesUntilMs - this.#scheduler.nowMs > roundingMs) return this.#runDelayed();
      const run = this.#delayed.shift()!;
      if (this.#delayed.length > 0) this.#runDelayed();
      if (this.#isPaused) this.post(run);
      else run();
    });
  }

  pause(durationMs: number): void {
    if (this.#isEnded || this.#isPaused) return;
    this.#isPaused = true;
    const pause = ++this.#pauses;
    // After an early `resume`, another pause may have begun.
    this.#scheduler.after(durationMs, () => pause === this.#pauses && this.resume());
  }

  /** Suspends its machine: the monotonic clock stops, and the wall clock continues. */
  sleep(durationMs: number): void {
    if (this.#isEnded || this.#isPaused) return;
    this.#asleepSinceMs = this.#scheduler.nowMs;
    this.pause(durationMs);
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#awakeSinceMs = this.#scheduler.nowMs;
    const sleptMs = (this.#scheduler.nowMs - (this.#asleepSinceMs ?? this.#scheduler.nowMs)) * this.#rate;
    this.#sinceMs -= sleptMs;
    this.#sleptMs += sleptMs;
    this.#asleepSinceMs = undefined;
    const backlog = this.#backlog;
    this.#backlog = [];
    // Process each event in its own turn, like a real event loop.
    for (const run of backlog) this.defer(run);
  }

  /** Changes the speed of its clocks. */
  setRate(rate: number): void {
    this.#sinceMs = this.#monotonicMs();
    this.#sinceVirtualMs = this.#nowMs;
    this.#rate = rate;
  }

  #monotonicMs(): number {
    return this.#sinceMs + (this.#nowMs - this.#sinceVirtualMs) * this.#rate;
  }

  /** Sets the wall clock ahead of the real time by `aheadMs`. */
  setWall(aheadMs: number): void {
    this.#wallOffsetMs = aheadMs;
  }

  /** Calls `run` when the process ends. The returned function cancels this. */
  onEnd(run: () => void): () => void {
    if (this.#isEnded) run();
    else this.#onEnd.add(run);
    return () => this.#onEnd.delete(run);
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#backlog = [];
    const all = [...this.#onEnd];
    this.#onEnd.clear();
    for (const run of all) run();
  }
}
