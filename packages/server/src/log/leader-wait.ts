import { type Clock, callAt } from '@dcache/base';
import type { ReplicatedLog } from './replicated-log.js';

/**
 * Waits for the next leader change. Thousands of requests may be waiting during an election, so all of them share one
 * listener. The listener is registered only while a request is waiting.
 */
export class LeaderWait {
  readonly #log: Pick<ReplicatedLog, 'onLeaderChange'>;
  readonly #clock: Clock;
  readonly #waiters = new Set<(hasChanged: boolean) => void>();
  #stopListening: (() => void) | undefined;

  constructor(log: Pick<ReplicatedLog, 'onLeaderChange'>, clock: Clock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** Resolves to true when the leader changes, or to false if the monotonic time `untilMs` is reached first. */
  waitForChange(untilMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const done = (hasChanged: boolean): void => {
        cancel();
        this.#waiters.delete(done);
        if (this.#waiters.size === 0) {
          this.#stopListening?.();
          this.#stopListening = undefined;
        }
        resolve(hasChanged);
      };
      const cancel = callAt(this.#clock, untilMs, () => done(false));
      this.#waiters.add(done);
      this.#stopListening ??= this.#log.onLeaderChange(() => {
        for (const waiter of [...this.#waiters]) waiter(true);
      });
    });
  }

  /** Ends the current waits as if their time had run out. */
  endAll(): void {
    for (const waiter of [...this.#waiters]) waiter(false);
  }
}
