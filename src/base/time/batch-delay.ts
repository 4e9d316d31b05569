import type { Clock } from './clock.ts';

/** Batches smaller than this are not worth waiting for. */
const minBatchSize = 8;
/** A batch stops waiting at this fraction of the expected size. */
const sufficientFraction = 0.8;
/** Factor by which the expected size decays after each smaller batch. */
const decay = 0.95;
/**
 * The longest that a small batch waits, in event loop turns and in milliseconds. On an idle node,
 * ten turns take about 50 µs.
 */
const maxTurns = 10;
const maxWaitMs = 0.5;

/**
 * Estimates how many requests arrive together under load, when clients that just received replies immediately send new
 * requests. A cluster round trip costs about the same for one request as for dozens, so it is worth waiting for them.
 */
export class BatchSizeEstimate {
  /** A decaying maximum of recent batch sizes. */
  #size = 0;

  /** Whether the expected batch size is well above `count`. */
  isMoreThan(count: number): boolean {
    return this.#size >= minBatchSize && count < sufficientFraction * this.#size;
  }

  /** Records the size of a batch that was sent. */
  note(count: number): void {
    this.#size = Math.max(count, this.#size * decay);
  }
}

/** Lets a batch wait a few event loop turns while it is much smaller than recent ones. */
export class BatchDelay {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #batchSize = new BatchSizeEstimate();
  /** How many turns the current batch has waited, and since when. */
  #turns = 0;
  #waitStartedAtMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /**
   * Defers a batch of `count` requests if more are expected. If this returns true, call it again in the next turn.
   * Otherwise, the batch is recorded as sent.
   */
  tryDefer(count: number): boolean {
    if (this.#batchSize.isMoreThan(count) && this.#turns < maxTurns) {
      const nowMs = this.#clock.monotonicMs();
      if (this.#turns === 0) this.#waitStartedAtMs = nowMs;
      this.#turns++;
      if (nowMs - this.#waitStartedAtMs < maxWaitMs) return true;
    }
    this.#turns = 0;
    this.#batchSize.note(count);
    return false;
  }
}
