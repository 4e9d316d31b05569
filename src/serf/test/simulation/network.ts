/** A scheduled call. Each slot of the ring has a linked list of them. */
interface Call {
  readonly run: () => void;
  next: Call | undefined;
}

/**
 * Virtual time. It must be fast, because one hour of a pool with a hundred members has about seven million datagrams.
 * Calls are in a ring with one slot per millisecond, in the order in which they were scheduled. So the cost of adding
 * and removing a call does not depend on their number.
 */
export class VirtualTime {
  static readonly #places = 1 << 17;
  readonly #first: (Call | undefined)[] = new Array<undefined>(VirtualTime.#places).fill(undefined);
  readonly #last: (Call | undefined)[] = new Array<undefined>(VirtualTime.#places).fill(undefined);
  #nowMs = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Calls `run` after a whole number of milliseconds, from 1 to 131 071. */
  after(delayMs: number, run: () => void): void {
    const delay = Math.max(1, Math.ceil(delayMs));
    if (delay >= VirtualTime.#places) throw new RangeError(`a delay of ${delay} ms does not fit the ring`);
    const place = (this.#nowMs + delay) & (VirtualTime.#places - 1);
    const call: Call = { run, next: undefined };
    const last = this.#last[place];
    if (last === undefined) this.#first[place] = call;
    else last.next = call;
    this.#last[place] = call;
  }

  /** Advances the time. Stops early when `until` returns true. It is called after each millisecond with events. */
  run(durationMs: number, until?: () => boolean): void {
    const endMs = this.#nowMs + durationMs;
    while (this.#nowMs < endMs) {
      this.#nowMs++;
      const place = this.#nowMs & (VirtualTime.#places - 1);
      let call = this.#first[place];
      if (call === undefined) continue;
      this.#first[place] = undefined;
      this.#last[place] = undefined;
      for (; call !== undefined; call = call.next) call.run();
      if (until?.()) return;
    }
  }
}
