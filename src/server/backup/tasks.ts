import { setMaxListeners } from 'node:events';
import { type Clock, type Logger, pause } from '#base';
import { NotAppendedError } from '#protocol/commands';

/** Interval at which a persistent failure is logged again. */
const logIntervalMs = 60_000;
/** The delay before a task runs again after an unexpected exception, in milliseconds. */
const retryDelayMs = 1_000;

/**
 * The name of a background task, which also appears in the log. `handover` is the failover controller's poll,
 * `retention` prunes old objects, and `audit` looks for missing objects. `access` tests access to the object store,
 * `vote` requests the backup's tiebreaking vote, and `location` checks that the members share one backup.
 */
export type Task =
  'upload' | 'snapshot' | 'handover' | 'retention' | 'audit' | 'access' | 'restore' | 'vote' | 'location';

/**
 * Runs the background tasks of a backup, and keeps the last error of each. The tasks are independent, so old objects
 * are still pruned while uploads are failing on a full volume.
 */
export class Tasks {
  readonly errors: Map<Task, Error> = new Map();
  /** The total number of failed runs. */
  failures = 0;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #onChange: () => void;
  readonly #stopController = new AbortController();
  /** Aborting a task's controller ends the pause before its next run. */
  readonly #wakers = new Map<Task, AbortController>();
  #lastLogAtMs = Number.NEGATIVE_INFINITY;

  /** `onChange` is called after each task run, and by `stop`. */
  constructor(clock: Clock, logger: Logger, onChange: () => void) {
    this.#onChange = onChange;
    this.#clock = clock;
    this.#logger = logger;
    // Every task listens to this signal, which would trigger Node.js's listener leak warning.
    setMaxListeners(0, this.signal);
  }

  get signal(): AbortSignal {
    return this.#stopController.signal;
  }

  /** Runs a task immediately, and then repeatedly until `stop` is called. Never rejects. */
  async repeat(task: Task, intervalMs: () => number, run: () => Promise<void>): Promise<void> {
    const clock = this.#clock;
    while (!this.signal.aborted) {
      const startMs = clock.monotonicMs();
      const waker = new AbortController();
      this.#wakers.set(task, waker);
      let delayMs = retryDelayMs;
      try {
        await this.#runAndRecord(task, run);
        delayMs = intervalMs();
      } catch (error) {
        // A rejection of `run` is already recorded. This handles a callback that throws synchronously.
        if (!this.signal.aborted) this.#recordFailure(task, error as Error);
      }
      // The interval counts from the start of the run.
      await pause(clock, Math.max(1, startMs + delayMs - clock.monotonicMs()), this.signal, waker.signal);
    }
  }

  /** Runs a task immediately, or again as soon as its current run ends. */
  wake(task: Task): void {
    const waker = this.#wakers.get(task);
    // Avoid redundant calls, because each `abort` creates an error object and this can run for every log entry.
    if (waker && !waker.signal.aborted) waker.abort();
  }

  #runAndRecord(task: Task, run: () => Promise<void>): Promise<void> {
    return run().then(
      () => this.recordResult(task, undefined),
      (error: Error) => this.recordResult(task, error),
    );
  }

  /** Records the result of a run. A success clears the task's previous error. */
  recordResult(task: Task, error: Error | undefined): void {
    if (this.signal.aborted) return;
    if (error) this.#recordFailure(task, error);
    else {
      const wasFailing = this.errors.delete(task);
      if (wasFailing && this.errors.size === 0) this.#logger.info({}, 'the backup is working again');
    }
    this.#onChange();
  }

  /** Reports a failure that will not be retried. The error is not kept, because no later success would clear it. */
  reportFinalFailure(task: Task, error: Error): void {
    if (this.signal.aborted) return;
    this.failures++;
    this.#logger.error(fieldsOf(task, error), `backup ${task} failed and will not be retried: ${error.message}`);
    this.#onChange();
  }

  #recordFailure(task: Task, error: Error): void {
    this.errors.set(task, error);
    this.failures++;
    if (this.#clock.monotonicMs() - this.#lastLogAtMs < logIntervalMs) return;
    this.#lastLogAtMs = this.#clock.monotonicMs();
    this.#logger.error(fieldsOf(task, error), `the backup fails and will be retried: ${error.message}`);
  }

  stop(): void {
    this.#stopController.abort();
    this.#onChange();
  }
}

/** Returns the log fields for an error. An unrecognized error is a bug, so its stack is included. */
function fieldsOf(task: Task, error: Error): Record<string, unknown> {
  return 'code' in error || error instanceof NotAppendedError ? { task } : { task, err: error };
}
