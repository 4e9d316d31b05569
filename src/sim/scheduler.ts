import { assert, type Random } from '#base';

/**
 * Virtual time: a queue of tasks that run in the order of their time, then of scheduling. Only this advances the time.
 * So a run needs only the time for its computations, and can be repeated exactly.
 */
export class Scheduler {
  readonly random: Random;
  #nowMs = 0;
  #sequence = 0;
  /** A binary heap. The next task is first. */
  readonly #heap: Task[] = [];

  constructor(random: Random) {
    this.random = random;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Calls `run` after `delayMs`. The returned function cancels it. */
  after(delayMs: number, run: () => void): () => void {
    assert(delayMs >= 0, `a delay is 0 or more, got ${delayMs}`);
    const task: Task = { atMs: this.#nowMs + delayMs, sequence: this.#sequence++, run };
    this.#push(task);
    return () => {
      task.run = undefined;
    };
  }

  /** A random integer from 0 up to, but not including, `bound`. */
  below(bound: number): number {
    return this.random.below(bound);
  }

  /** A random time from `minMs` to `maxMs`. */
  between(minMs: number, maxMs: number): number {
    return minMs + this.random.next() * (maxMs - minMs);
  }

  /** Returns true with this probability. */
  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  /** A random element of `items`, which must not be empty. */
  pick<T>(items: readonly T[]): T {
    assert(items.length > 0, 'there is something to pick from');
    return items[this.below(items.length)]!;
  }

  /**
   * Runs all tasks until `endMs`, and sets the time to it. If `until` returns true, stops earlier and returns false.
   */
  run(endMs: number, until: () => boolean = () => false): boolean {
    while (this.step(endMs)) if (until()) return false;
    return true;
  }

  /** Runs the next task that is due by `endMs`. If there is none, sets the time to it and returns false. */
  step(endMs: number): boolean {
    for (let next = this.#heap[0]; next !== undefined && next.atMs <= endMs; next = this.#heap[0]) {
      this.#pop();
      if (next.run === undefined) continue;
      this.#nowMs = next.atMs;
      next.run();
      return true;
    }
    this.#nowMs = endMs;
    return false;
  }

  #push(task: Task): void {
    const heap = this.#heap;
    let at = heap.push(task) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isBefore(task, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = task;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
  }
}

interface Task {
  readonly atMs: number;
  readonly sequence: number;
  /** Undefined if it was cancelled. */
  run: (() => void) | undefined;
}

function isBefore(a: Task, b: Task): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.sequence < b.sequence);
}
