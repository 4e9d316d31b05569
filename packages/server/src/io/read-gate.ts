import type { Clock } from '@dcache/base';
import { BatchSizeEstimate } from '@dcache/base';
import type { Requests } from '../group/requests.js';

/** The maximum time that a read waits for its batch to fill, in milliseconds. */
const maxWaitMs = 1;

/**
 * Batches the linearizable reads of all I/O threads behind one read barrier. The threads submit their reads at
 * different times, and each barrier costs a round trip between the nodes.
 */
export class ReadGate {
  readonly #requests: Pick<Requests, 'barrier'>;
  readonly #clock: Clock;
  readonly #batchSize = new BatchSizeEstimate();
  #waiting: ((hasPassed: boolean) => void)[] = [];
  #reads = 0;
  #cancel: (() => void) | undefined;

  constructor(requests: Pick<Requests, 'barrier'>, clock: Clock) {
    this.#requests = requests;
    this.#clock = clock;
  }

  /** Calls `done` once the store has all earlier writes. If `hasPassed` is false, the main thread must do the read. */
  pass(reads: number, done: (hasPassed: boolean) => void): void {
    this.#waiting.push(done);
    this.#reads += reads;
    if (this.#batchSize.isMoreThan(this.#reads)) this.#cancel ??= this.#clock.after(maxWaitMs, () => this.#open());
    else this.#open();
  }

  #open(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#batchSize.note(this.#reads);
    this.#reads = 0;
    const waiting = this.#waiting;
    this.#waiting = [];
    const settle = (hasPassed: boolean): void => {
      for (const done of waiting) done(hasPassed);
    };
    this.#requests.barrier().then(
      () => settle(true),
      () => settle(false),
    );
  }
}
