import { assert, type Clock, Pulse } from '@dcache/base';

/** Time between two runs, in milliseconds: of a node with writes, and the most for a quiet one. */
const intervalMs = 100;
const maxMs = 1_000;
/** A node without a write for so many runs is quiet. */
const quietAfter = 10;

/** Runs small periodic tasks together, and rarely on a quiet node. */
export class PeriodicTasks implements Pick<Clock, 'every'> {
  readonly #tasks: (() => void)[] = [];
  readonly #pulse: Pulse;

  /** `dueInMs` returns the time until a task must run, whether the node is quiet or not. */
  constructor(clock: Clock, dueInMs: () => number) {
    this.#pulse = new Pulse({
      clock,
      intervalMs,
      quietMs: () => Math.min(maxMs, Math.max(intervalMs, dueInMs())),
      quietAfter,
      run: () => {
        for (const task of [...this.#tasks]) task();
        return false;
      },
    });
  }

  /** All tasks have the same interval. */
  every(askedMs: number, task: () => void): () => void {
    assert(askedMs === intervalMs, `the tasks run every ${intervalMs} ms, not every ${askedMs}`);
    if (this.#tasks.push(task) === 1) this.#pulse.start();
    return () => {
      this.#tasks.splice(this.#tasks.indexOf(task), 1);
      if (this.#tasks.length === 0) this.#pulse.stop();
    };
  }

  /** Call it for each write. */
  wake(): void {
    this.#pulse.hurry();
  }
}
