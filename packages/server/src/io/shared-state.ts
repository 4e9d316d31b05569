import type { SharedCount } from '@dcache/mux';
import { SharedNumbers } from '../lease/shared-numbers.js';

/** Milliseconds on a clock that all threads of the process have in common. */
export function sharedMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1_000 + nanoseconds / 1_000_000;
}

/** The buffer has a header with flags and times, followed by one cache line of counters per thread. */
const headBytes = 64;
const cellBytes = 64;
const cellWords = cellBytes / 4;
/** Indexes of the header's 32-bit flags. */
const Flag = { hasData: 0, holdsCommands: 1 } as const;
/** Indexes of the header's 64-bit numbers. */
const logOffsetIndex = 2;
const slowFloorIndex = 3;

/** The counters of each thread: all open connections, and those identified as clients. */
export const Count = { open: 0, clients: 1 } as const;
export type Count = (typeof Count)[keyof typeof Count];

/** Numbers that the main thread and the I/O threads share, so that reading them costs no message. */
export class SharedState {
  readonly buffer: SharedArrayBuffer;
  readonly #words: Int32Array;
  readonly #numbers: SharedNumbers;

  constructor(buffer: SharedArrayBuffer) {
    this.buffer = buffer;
    this.#words = new Int32Array(buffer);
    this.#numbers = new SharedNumbers(buffer);
  }

  static create(threads: number): SharedState {
    return new SharedState(new SharedArrayBuffer(headBytes + threads * cellBytes));
  }

  /** Whether this node has data that `local` reads may see. */
  get hasData(): boolean {
    return Atomics.load(this.#words, Flag.hasData) === 1;
  }

  set hasData(hasData: boolean) {
    Atomics.store(this.#words, Flag.hasData, Number(hasData));
  }

  /** Whether CLIENT PAUSE holds commands. Then the main thread runs all of them. */
  get holdsCommands(): boolean {
    return Atomics.load(this.#words, Flag.holdsCommands) === 1;
  }

  set holdsCommands(holds: boolean) {
    Atomics.store(this.#words, Flag.holdsCommands, Number(holds));
  }

  /** Log time, extrapolated from the main thread's last update. */
  get nowMs(): number {
    return Math.floor(sharedMs() + this.#numbers.load(logOffsetIndex));
  }

  set nowMs(nowMs: number) {
    this.#numbers.store(logOffsetIndex, nowMs - sharedMs());
  }

  /** `SlowLog.floorMs` of the main thread. */
  get slowFloorMs(): number {
    return this.#numbers.load(slowFloorIndex);
  }

  set slowFloorMs(floorMs: number) {
    this.#numbers.store(slowFloorIndex, floorMs);
  }

  /** The connections of all threads. */
  total(count: Count): number {
    return this.countOf(0, count).total;
  }

  /** The connections of one thread. */
  at(slot: number, count: Count): number {
    return Atomics.load(this.#words, (headBytes + slot * cellBytes) / 4 + count);
  }

  /** Returns a counter that totals all threads, and applies changes to the slot `slot`. */
  countOf(slot: number, count: Count): SharedCount {
    const words = this.#words;
    return {
      change: (by) => void Atomics.add(words, (headBytes + slot * cellBytes) / 4 + count, by),
      get total() {
        let total = 0;
        for (let at = headBytes / 4 + count; at < words.length; at += cellWords) total += Atomics.load(words, at);
        return total;
      },
    };
  }

  /** What a port needs to count its connections at `slot`. */
  countsOf(slot: number): { readonly all: SharedCount; readonly clients: SharedCount } {
    return { all: this.countOf(slot, Count.open), clients: this.countOf(slot, Count.clients) };
  }

  /** Resets the counters of a thread that has ended. */
  clear(slot: number): void {
    for (const count of Object.values(Count)) Atomics.store(this.#words, (headBytes + slot * cellBytes) / 4 + count, 0);
  }
}
