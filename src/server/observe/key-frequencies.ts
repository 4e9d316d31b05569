import type { Clock } from '#base';

/** Log2 of the number of counters, which take 2 MiB in total. */
const indexBits = 19;
const counterCount = 2 ** indexBits;
const countersPerKey = 4;
/** Index of the flag after the counters, which is 1 while counting is enabled. */
const enabledIndex = counterCount;
/** Interval at which all counts are halved, in milliseconds. */
const halfLifeMs = 60_000;

/**
 * Estimates how often this node's clients use each key, for OBJECT FREQ. It is a count-min sketch with conservative
 * update: each key maps to four counters, and its count is their minimum. Other keys can therefore raise a count, but
 * not lower it. (Cormode, Muthukrishnan: An improved data stream summary, 2005.)
 *
 * All threads share the counters without locks. If two threads count the same key at once, one increment may be lost.
 */
export class KeyFrequencies {
  /** The counters, followed by the flag at `enabledIndex`. */
  #words: Uint32Array<SharedArrayBuffer> | undefined;
  /** Scratch space for the counter indexes of the key last passed to `#selectCounters`. */
  readonly #indexes = new Uint32Array(countersPerKey);
  #stopHalving: (() => void) | undefined;

  /** Other threads pass the `buffer` of the main thread's instance. */
  constructor(buffer?: SharedArrayBuffer) {
    this.#words = buffer && new Uint32Array(buffer);
  }

  get buffer(): SharedArrayBuffer {
    return this.#ensureAllocated().buffer;
  }

  get isOn(): boolean {
    return this.#words !== undefined && this.#words[enabledIndex] === 1;
  }

  /** Starts counting from zero. Only the main thread calls this and `stop`. */
  start(clock: Clock): void {
    if (this.isOn) return;
    const words = this.#ensureAllocated().fill(0);
    words[enabledIndex] = 1;
    this.#stopHalving = clock.every(halfLifeMs, () => {
      for (let at = 0; at < counterCount; at++) words[at]! >>>= 1;
    });
  }

  stop(): void {
    if (!this.isOn) return;
    this.#stopHalving?.();
    this.#ensureAllocated()[enabledIndex] = 0;
  }

  /** Counts one use of a key, given in its stored form. Call this only while `isOn` is true. */
  add(key: Uint8Array): void {
    const count = this.#selectCounters(key) + 1;
    const words = this.#words!;
    for (let i = 0; i < countersPerKey; i++) {
      const at = this.#indexes[i]!;
      if (words[at]! < count) words[at] = count;
    }
  }

  /** Returns a key's estimated count. */
  countOf(key: Uint8Array): number {
    return this.#selectCounters(key);
  }

  /** Stores the indexes of a key's counters in `#indexes`, and returns the lowest of their values. */
  #selectCounters(key: Uint8Array): number {
    const words = this.#ensureAllocated();
    // Use two hashes, because among millions of keys, some would share a single 32-bit hash with a hot key.
    // The multipliers are MurmurHash3's mixing constants.
    let firstHash = key.length;
    let secondHash = 1;
    for (let at = 0; at < key.length; at++) {
      firstHash = Math.imul(firstHash ^ (firstHash >>> 15) ^ key[at]!, 0x85ebca6b);
      secondHash = Math.imul(secondHash ^ (secondHash >>> 13) ^ key[at]!, 0xc2b2ae35);
    }
    let count = Number.POSITIVE_INFINITY;
    for (let i = 0; i < countersPerKey; i++) {
      const at = (firstHash + Math.imul(i, secondHash)) >>> (32 - indexBits);
      this.#indexes[i] = at;
      count = Math.min(count, words[at]!);
    }
    return count;
  }

  /** Allocates the counters lazily. The operating system commits the memory only when it is written. */
  #ensureAllocated(): Uint32Array<SharedArrayBuffer> {
    this.#words ??= new Uint32Array(new SharedArrayBuffer(Uint32Array.BYTES_PER_ELEMENT * (counterCount + 1)));
    return this.#words;
  }
}
