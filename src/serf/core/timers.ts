/** A handle to a scheduled call, which can be passed to `cancel`. */
export interface Timer {
  readonly atMs: number;
}

interface Entry extends Timer {
  /** Sequence number, which orders entries that are due at the same time. */
  readonly order: number;
  /** Undefined once it has run or was cancelled. */
  run: (() => void) | undefined;
}

/** Cancelled entries are purged once they exceed this number and make up more than half of the heap. */
const purgeThreshold = 256;

/**
 * The timers of the core: a binary heap that runs on an external clock. Calls run in the order of their time, then of
 * scheduling, so that a run can be reproduced exactly. Scheduling and running cost O(log n), cancelling O(1) on
 * average. The memory is proportional to the number of active calls.
 */
export class Timers {
  /** The current time for all parts of a core. The core sets it at the start of each call. */
  nowMs: number;
  /**
   * Invariants: every entry is due at or after its parent at (i - 1) >> 1, and the first one is not cancelled, because
   * it would wake an idle process.
   */
  #heap: Entry[] = [];
  #nextOrder = 0;
  #cancelledCount = 0;

  constructor(nowMs = 0) {
    this.nowMs = nowMs;
  }

  /** Time of the next call, or Infinity. */
  get nextDueAtMs(): number {
    return this.#heap[0]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  /** A lower bound on when the second call is due. */
  get secondDueAtMs(): number {
    return Math.min(this.#heap[1]?.atMs ?? Number.POSITIVE_INFINITY, this.#heap[2]?.atMs ?? Number.POSITIVE_INFINITY);
  }

  /** Number of entries, including some cancelled ones. */
  get size(): number {
    return this.#heap.length;
  }

  /** Schedules one call of `run`. */
  at(atMs: number, run: () => void): Timer {
    const entry: Entry = { atMs, order: this.#nextOrder++, run };
    this.#push(entry);
    return entry;
  }

  /** Calls `run` repeatedly at this interval, starting after one interval. */
  every(intervalMs: number, run: () => void): void {
    const repeat = (): void => {
      this.at(this.nowMs + intervalMs, repeat);
      run();
    };
    this.at(this.nowMs + intervalMs, repeat);
  }

  /** Cancels the call. Has no effect if it has already run. */
  cancel(timer: Timer | undefined): void {
    const entry = timer as Entry | undefined;
    if (entry?.run === undefined) return;
    entry.run = undefined;
    this.#cancelledCount++;
    this.#dropCancelledTop();
    if (this.#cancelledCount > purgeThreshold && this.#cancelledCount > this.#heap.length / 2) this.#purgeCancelled();
  }

  /** Rebuilds the heap from its active entries. */
  #purgeCancelled(): void {
    const activeEntries = this.#heap.filter((candidate) => candidate.run !== undefined);
    this.#heap = [];
    this.#cancelledCount = 0;
    for (const candidate of activeEntries) this.#push(candidate);
  }

  #push(entry: Entry): void {
    const heap = this.#heap;
    heap.push(entry);
    let index = heap.length - 1;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!runsBefore(entry, heap[parent]!)) break;
      heap[index] = heap[parent]!;
      index = parent;
    }
    heap[index] = entry;
  }

  /** Runs all calls that are due at `nowMs`, including new ones that they schedule for this time or earlier. */
  run(nowMs: number): void {
    for (let top = this.#heap[0]; top !== undefined && top.atMs <= nowMs; top = this.#heap[0]) {
      this.#removeTop();
      const { run } = top;
      if (run === undefined) this.#cancelledCount--;
      top.run = undefined;
      run?.();
    }
    this.#dropCancelledTop();
  }

  /** Removes cancelled entries up to the first active one. */
  #dropCancelledTop(): void {
    while (this.#heap[0] && this.#heap[0].run === undefined) {
      this.#removeTop();
      this.#cancelledCount--;
    }
  }

  #removeTop(): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && runsBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!runsBefore(heap[child]!, last)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = last;
  }
}

function runsBefore(a: Entry, b: Entry): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
