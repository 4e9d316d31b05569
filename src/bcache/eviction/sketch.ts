/** A key has one counter in each word of its block. */
const wordsPerBlock = 4;
/** The highest value of a 4-bit counter, and thus also its mask. */
const maxCount = 15;

/**
 * Estimates how often a key was used recently: a count-min sketch of 4-bit counters, four for each key. All counters
 * are halved when the number of additions reaches ten times the capacity. The sketch uses 16 counters (8 bytes) per
 * entry.
 *
 * (Einziger, Friedman, Manes: TinyLFU, ACM ToS 2017, §3)
 */
export class FrequencySketch {
  /** Eight counters in each word. The four words of a key are adjacent, in one cache line. */
  #table: Int32Array;
  #blockMask: number;
  /** The number of additions at which all counters are halved. */
  #sampleSize: number;
  #additions = 0;

  constructor(capacity: number) {
    // One block per two entries, rounded up to a power of two, and at least eight.
    const blocks = 2 ** Math.max(3, Math.ceil(Math.log2(Math.max(1, capacity) / 2)));
    this.#table = new Int32Array(blocks * wordsPerBlock);
    this.#blockMask = blocks - 1;
    this.#sampleSize = 10 * Math.max(capacity, 16);
  }

  /**
   * Makes room for twice as many keys. They keep their counts: the upper half of the blocks begins as a copy of the
   * lower half.
   */
  doubleCapacity(): void {
    const table = new Int32Array(this.#table.length * 2);
    table.set(this.#table);
    table.set(this.#table, this.#table.length);
    this.#table = table;
    this.#blockMask = this.#blockMask * 2 + 1;
    this.#sampleSize *= 2;
  }

  /** Returns the estimated frequency, from 0 to 15. */
  frequency(hash: number): number {
    const block = (hash & this.#blockMask) * wordsPerBlock;
    let min = maxCount;
    for (let i = 0; i < wordsPerBlock; i++) {
      const count = (this.#table[block + i]! >>> shiftOf(hash, i)) & maxCount;
      if (count < min) min = count;
    }
    return min;
  }

  increment(hash: number): void {
    const block = (hash & this.#blockMask) * wordsPerBlock;
    let isCounted = false;
    for (let i = 0; i < wordsPerBlock; i++) {
      const shift = shiftOf(hash, i);
      if (((this.#table[block + i]! >>> shift) & maxCount) < maxCount) {
        this.#table[block + i]! += 1 << shift;
        isCounted = true;
      }
    }
    if (!isCounted) return;
    this.#additions++;
    if (this.#additions >= this.#sampleSize) this.#halve();
  }

  #halve(): void {
    // Halve eight counters in one operation. The mask clears the bit that each receives from its neighbor.
    for (let i = 0; i < this.#table.length; i++) this.#table[i] = (this.#table[i]! >>> 1) & 0x77777777;
    this.#additions >>>= 1;
  }
}

/** Returns the bit offset of a key's counter in a word. Each word uses three different bits of the remixed hash. */
function shiftOf(hash: number, word: number): number {
  return ((Math.imul(hash, 0x9e3779b1) >>> (20 - word * 3)) & 7) * 4;
}
