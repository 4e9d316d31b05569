import { HandClock, turn } from '@dcache/testing';

const stepMs = 20;

/** A clock for whole caches. Their promises and turns of the event loop run between its steps. */
export class VirtualTime {
  readonly clock: HandClock = new HandClock();

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      this.clock.pass(stepMs);
      await turn(1);
    }
  }

  /** Lets time pass until the promise has settled. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    for (let ms = 0; !isSettled; ms += stepMs) {
      if (ms > 40_000) throw new Error('a call has not returned within 40 s');
      await this.pass(stepMs);
    }
    return promise;
  }
}
