import { scheduler } from 'node:timers/promises';

/** The time for which replies are given at once in one turn of the event loop, in milliseconds. A turn costs about a hundredth of it. */
const sliceMs = 1;

/**
 * Gives a client the replies that were read in this thread, in their order. A loop that awaits such replies needs no I/O, and would
 * starve timers and sockets. So after a slice of time, replies wait for the next turn. Only the finished reply waits, never the read:
 * nothing that the caller does meanwhile can change it.
 */
export class LocalReplies {
  readonly #nowMs: () => number;
  /** The time of the first reply of this turn. */
  #sinceMs: number | undefined;
  #waiting: (() => void)[] = [];

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  add(give: () => void): void {
    const nowMs = this.#nowMs();
    if (this.#sinceMs === undefined) {
      this.#sinceMs = nowMs;
      // Unlike `setImmediate`, this is not replaced by fake timers.
      void scheduler.yield().then(this.#endTurn);
    }
    if (nowMs - this.#sinceMs < sliceMs) give();
    else this.#waiting.push(give);
  }

  /** Call it before a command goes to the node. Its reply could otherwise overtake those that wait. */
  flush(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const give of waiting) give();
  }

  readonly #endTurn = (): void => {
    this.#sinceMs = undefined;
    this.flush();
  };
}
