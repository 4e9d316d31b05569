/**
 * The operations of clients, with the times of their requests and responses. The linearizability checker checks such a
 * history, which comes from a simulation or a file.
 *
 * ```
 *   process 0   |--- write 1 ---|        ok: it took effect once, between request and response
 *   process 1        |---- write 2 - - - -  open: unknown; it takes effect at any later time, or never
 *   process 2                  |- read 1 -|
 * ```
 */

/** An operation of a client on one key. */
export interface Operation<Action> {
  /** The client. Its operations do not overlap. */
  readonly process: string;
  /** Operations on different keys are independent, and are checked separately. */
  readonly key: string;
  /** The request and, if it is known, the result. */
  readonly action: Action;
  /** Position of the request. All positions in a history are different. */
  readonly invokedAt: number;
  /**
   * Position of the response. Undefined if there was none: then the operation may take effect at any later time, or
   * never.
   */
  readonly returnedAt: number | undefined;
}

/**
 * Records operations while they run. Positions are numbers of calls of this class, so they have exactly the order in
 * which the clients saw the events, whatever the clock shows.
 */
export class HistoryRecorder<Action> {
  readonly #operations: { process: string; key: string; action: Action; invokedAt: number; returnedAt?: number }[] = [];
  /** The actions without their results. */
  readonly #asked: Action[] = [];
  /** The positions at which all data was removed. */
  readonly #beginnings: number[] = [];
  readonly #dropped = new Set<number>();
  readonly #nowMs: () => number;
  /** The time of each position. */
  readonly #times: number[] = [];

  /** `nowMs` returns the time for `timeOf`. */
  constructor(nowMs: () => number = () => 0) {
    this.#nowMs = nowMs;
  }

  /** Number of operations so far. */
  get size(): number {
    return this.#operations.length;
  }

  /** The position of the next event. */
  get position(): number {
    return this.#times.length;
  }

  /** The time of the event at this position. */
  timeOf(position: number): number {
    return this.#times[position]!;
  }

  /** Records a request. Returns the number of the operation for the other methods. */
  invoke(process: string, key: string, action: Action): number {
    this.#asked.push(action);
    return this.#operations.push({ process, key, action, invokedAt: this.#next() }) - 1;
  }

  /** Records a response. `action` is that of `invoke` with the result. */
  ok(operation: number, action: Action): void {
    const entry = this.#open(operation);
    entry.action = action;
    entry.returnedAt = this.#next();
  }

  /** The operation certainly had no effect. An operation without `ok` and `fail` remains open. */
  fail(operation: number): void {
    this.#open(operation);
    this.#dropped.add(operation);
  }

  /** All operations that had an effect or may have had one, in the order of their requests. */
  operations(): Operation<Action>[] {
    return this.#operations
      .filter((_, index) => !this.#dropped.has(index))
      .map((entry) => ({ ...entry, returnedAt: entry.returnedAt }));
  }

  /** Records that all data was removed. */
  beginAgain(): void {
    this.#beginnings.push(this.#next());
  }

  /**
   * One history for the time from each beginning to the next. An operation that spans a beginning has an unknown outcome on both
   * sides. It may even take effect on both, because the memory of repeated requests is removed, too.
   */
  periods(): Operation<Action>[][] {
    return [-1, ...this.#beginnings].map((from, at) => {
      const to = this.#beginnings[at] ?? Number.POSITIVE_INFINITY;
      return this.#operations.flatMap((entry, index) => {
        const { invokedAt, returnedAt } = entry;
        if (this.#dropped.has(index) || invokedAt > to || (returnedAt ?? to) < from) return [];
        const isWithin = invokedAt > from && returnedAt !== undefined && returnedAt < to;
        return isWithin ? { ...entry, returnedAt } : { ...entry, action: this.#asked[index]!, returnedAt: undefined };
      });
    });
  }

  #next(): number {
    return this.#times.push(this.#nowMs()) - 1;
  }

  #open(operation: number): { action: Action; returnedAt?: number } {
    const entry = this.#operations[operation];
    if (entry === undefined) throw new RangeError(`there is no operation ${operation} of ${this.#operations.length}`);
    if (entry.returnedAt !== undefined || this.#dropped.has(operation))
      throw new RangeError(`operation ${operation} has its answer already`);
    return entry;
  }
}
