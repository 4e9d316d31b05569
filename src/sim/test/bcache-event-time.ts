import type { Clock } from '#base';
import { turn } from '#testing';

const startWallMs = 1_800_000_000_000;
const limitMs = 3_600_000;

/** Virtual time in whole milliseconds. Unlike `VirtualTime`, it jumps to the next timer, so quiet periods cost little. */
export class EventTime {
  nowMs = 1_000;
  readonly #timers = new Map<number, Set<() => void>>();

  after(delayMs: number, run: () => void): () => void {
    const dueMs = this.nowMs + Math.max(0, Math.ceil(delayMs));
    const timers = this.#timers.get(dueMs) ?? new Set();
    const timer = (): void => run();
    this.#timers.set(dueMs, timers.add(timer));
    return () => void timers.delete(timer);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Returns the clock of one process, whose wall clock is `aheadMs` fast. Its timers stop when it is no longer alive. */
  clock(aheadMs: number, isAlive: () => boolean = () => true): Clock {
    const after = (delayMs: number, run: () => void): (() => void) => this.after(delayMs, () => isAlive() && run());
    const every = (intervalMs: number, run: () => void): (() => void) => {
      const repeat = (): void => {
        cancel = after(intervalMs, repeat);
        run();
      };
      let cancel = after(intervalMs, repeat);
      return () => cancel();
    };
    return { monotonicMs: () => this.nowMs, wallMs: () => startWallMs + this.nowMs + aheadMs, after, every };
  }

  /** Advances the time until the story has ended. */
  async run<T>(story: Promise<T>): Promise<T> {
    let hasEnded = false;
    void Promise.allSettled([story]).then(() => {
      hasEnded = true;
    });
    for (await turn(3); !hasEnded; await turn(3)) {
      this.nowMs = Math.min(...this.#timers.keys());
      if (this.nowMs > limitMs) throw new Error('the story has not ended within an hour');
      const timers = this.#timers.get(this.nowMs)!;
      this.#timers.delete(this.nowMs);
      for (const run of timers) run();
    }
    return story;
  }
}
