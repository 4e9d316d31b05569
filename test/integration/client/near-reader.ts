/**
 * A thread with a near cache at the level `lease`, for `near.long.test.ts`. It blocks repeatedly, and then reads before it
 * has processed pending invalidations. Only so can it detect a hit that is older than a value that others have read.
 */
import { workerData } from 'node:worker_threads';
import { Client } from '#client';
import { turn } from '#testing';

/** Shared memory of the threads. See `Known`. */
export interface ReaderData {
  readonly address: readonly string[];
  readonly keys: readonly string[];
  readonly numbers: Int32Array;
}

/**
 * For each key, the highest number that was acknowledged or read. After them: the number of hits, and whether the test
 * has ended.
 */
export class Known {
  readonly #keys: readonly string[];
  readonly #numbers: Int32Array;

  constructor(keys: readonly string[], numbers: Int32Array) {
    this.#keys = keys;
    this.#numbers = numbers;
  }

  least(key: string): number {
    return Atomics.load(this.#numbers, this.#keys.indexOf(key));
  }

  learn(key: string, number: number): void {
    const at = this.#keys.indexOf(key);
    for (;;) {
      const before = Atomics.load(this.#numbers, at);
      if (before >= number || Atomics.compareExchange(this.#numbers, at, before, number) === before) return;
    }
  }

  get hits(): number {
    return Atomics.load(this.#numbers, this.#keys.length);
  }

  hit(): void {
    Atomics.add(this.#numbers, this.#keys.length, 1);
  }

  get isOver(): boolean {
    return Atomics.load(this.#numbers, this.#keys.length + 1) !== 0;
  }

  end(): void {
    Atomics.store(this.#numbers, this.#keys.length + 1, 1);
  }
}

async function read({ address, keys, numbers }: ReaderData): Promise<void> {
  const known = new Known(keys, numbers);
  const nothing = new Int32Array(new SharedArrayBuffer(4));
  await using client = new Client({ address, near: { maxBytes: 1_000_000, level: 'lease' } });
  const last = new Map<string, Uint8Array>();
  while (!known.isOver) {
    Atomics.wait(nothing, 0, 0, Math.random() < 0.2 ? Math.random() * 500 : 1);
    for (const key of keys) {
      const least = known.least(key);
      const value = await client.get(key);
      const number = Number(Buffer.from(value ?? []).toString());
      if (number < least) throw new Error(`${key} was ${number} after ${least}`);
      known.learn(key, number);
      // A hit returns the same Uint8Array again.
      if (value !== undefined && value === last.get(key)) known.hit();
      if (value) last.set(key, value);
    }
    await turn();
  }
}

if (workerData !== null) await read(workerData as ReaderData);
