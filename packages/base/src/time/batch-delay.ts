import type { Clock } from './clock.js';

/** Smaller numbers are not worth waiting for. */
const minBatchSize = 8;
/** The share of the recent number that is enough. */
const enough = 0.8;
/** Factor by which the expected number decreases with each smaller one. */
const decay = 0.95;
/**
 * A small batch waits at most for so many turns of the event loop, and for this time in milliseconds. On an idle node, ten turns
 * take about 50 µs.
 */
const maxTurns = 10;
const maxWaitMs = 0.5;

/**
 * How many requests come together under load: the clients that have just received their answers ask again in a moment. A round of the
 * cluster costs as much for one request as for dozens, so it is worth waiting for them.
 */
export class BatchSizeEstimate {
  /** The largest recent number. */
  #size = 0;

  /** Whether `count` is much less than recent numbers. */
  isMoreThan(count: number): boolean {
    return this.#size >= minBatchSize && count < enough * this.#size;
  }

  /** Call it when `count` requests have been sent on together. */
  note(count: number): void {
    this.#size = Math.max(count, this.#size * decay);
  }
}

/** Lets a batch wait for some turns of the event loop while it is much smaller than recent ones. */
export class BatchDelay {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #batchSize = new BatchSizeEstimate();
  /** The number of turns for which the current batch has waited, and when it began to. */
  #turns = 0;
  #sinceMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Whether a batch of `count` requests waits. If so, ask again in the next turn. Otherwise it counts as sent. */
  expectsMore(count: number): boolean {
    if (this.#batchSize.isMoreThan(count) && this.#turns < maxTurns) {
      const nowMs = this.#clock.monotonicMs();
      if (this.#turns++ === 0) this.#sinceMs = nowMs;
      if (nowMs - this.#sinceMs < maxWaitMs) return true;
    }
    this.#turns = 0;
    this.#batchSize.note(count);
    return false;
  }
}
