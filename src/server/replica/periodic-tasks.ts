import { assert, type Clock, Pulse } from '#base';

/** Interval between runs while there are writes. On an idle node, it grows to at most `maxIntervalMs`. */
const intervalMs = 100;
const maxIntervalMs = 1_000;
/** A node counts as idle after this many runs without a write. */
const quietAfter = 10;

/** Runs small periodic tasks on a shared timer, which slows down while the node is idle. */
export class PeriodicTasks implements Pick<Clock, 'every'> {
  readonly #tasks: (() => void)[] = [];
  readonly #pulse: Pulse;

  /** `dueInMs` returns the time until a task must run even on an idle node. */
  constructor(clock: Clock, dueInMs: () => number) {
    this.#pulse = new Pulse({
      clock,
      intervalMs,
      quietMs: () => Math.min(maxIntervalMs, Math.max(intervalMs, dueInMs())),
      quietAfter,
      run: () => {
        for (const task of [...this.#tasks]) task();
        // Report no activity, so that only `wake` keeps the interval short.
        return false;
      },
    });
  }

  /** Registers a task and returns a function that removes it. `requestedMs` must equal `intervalMs`. */
  every(requestedMs: number, task: () => void): () => void {
    assert(requestedMs === intervalMs, `the task interval must be ${intervalMs} ms, got ${requestedMs}`);
    if (this.#tasks.push(task) === 1) this.#pulse.start();
    return () => {
      this.#tasks.splice(this.#tasks.indexOf(task), 1);
      if (this.#tasks.length === 0) this.#pulse.stop();
    };
  }

  /** Restores the short interval. Call this for each write. */
  wake(): void {
    this.#pulse.hurry();
  }
}
