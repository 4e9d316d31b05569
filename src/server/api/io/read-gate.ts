import type { Clock } from '#base';
import { BatchSizeEstimate } from '#base';
import type { Requests } from '../../replica/requests.ts';

/** The maximum time that a read waits for its batch to fill, in milliseconds. */
const maxWaitMs = 1;

/**
 * Batches the linearizable reads of all I/O threads behind one read barrier. The threads submit their reads at
 * different times, and each barrier costs a round trip between the nodes.
 */
export class ReadGate {
  readonly #requests: Pick<Requests, 'barrier'>;
  readonly #clock: Clock;
  /** Predicts the number of reads in a batch from earlier batches. A batch waits only while it has fewer reads. */
  readonly #batchSize = new BatchSizeEstimate();
  #waiters: ((hasPassed: boolean) => void)[] = [];
  #readCount = 0;
  #cancelTimer: (() => void) | undefined;

  constructor(requests: Pick<Requests, 'barrier'>, clock: Clock) {
    this.#requests = requests;
    this.#clock = clock;
  }

  /**
   * Adds `readCount` reads to the batch, and calls `done` once the store has all earlier writes. If `hasPassed` is
   * false, the barrier failed and the main thread must do the reads.
   */
  waitForBarrier(readCount: number, done: (hasPassed: boolean) => void): void {
    this.#waiters.push(done);
    this.#readCount += readCount;
    if (this.#batchSize.isMoreThan(this.#readCount))
      this.#cancelTimer ??= this.#clock.after(maxWaitMs, () => this.#flushBatch());
    else this.#flushBatch();
  }

  #flushBatch(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#batchSize.note(this.#readCount);
    this.#readCount = 0;
    const waiters = this.#waiters;
    this.#waiters = [];
    const settle = (hasPassed: boolean): void => {
      for (const done of waiters) done(hasPassed);
    };
    this.#requests.barrier().then(
      () => settle(true),
      () => settle(false),
    );
  }
}
