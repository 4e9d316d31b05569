import { HandClock, turn } from '#testing';

/** A clock for whole caches. Their promises and turns of the event loop run between its steps. */
export class VirtualTime {
  readonly clock: HandClock = new HandClock();
  readonly #stepMs: number;

  constructor(stepMs = 20) {
    this.#stepMs = stepMs;
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += this.#stepMs) {
      this.clock.pass(this.#stepMs);
      await turn(1);
    }
  }

  /** Lets time pass until the promise has settled. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    for (let ms = 0; !isSettled; ms += this.#stepMs) {
      if (ms > 40_000) throw new Error('a call has not returned within 40 s');
      await this.pass(this.#stepMs);
    }
    return promise;
  }
}
