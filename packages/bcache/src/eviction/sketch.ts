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
  #sampleSize: number;
  #additions = 0;

  constructor(capacity: number) {
    const blocks = 2 ** Math.max(3, Math.ceil(Math.log2(Math.max(1, capacity) / 2)));
    this.#table = new Int32Array(blocks * 4);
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
    const block = (hash & this.#blockMask) * 4;
    let min = 15;
    for (let i = 0; i < 4; i++) {
      const count = (this.#table[block + i]! >>> shiftOf(hash, i)) & 15;
      if (count < min) min = count;
    }
    return min;
  }

  increment(hash: number): void {
    const block = (hash & this.#blockMask) * 4;
    let isCounted = false;
    for (let i = 0; i < 4; i++) {
      const shift = shiftOf(hash, i);
      if (((this.#table[block + i]! >>> shift) & 15) < 15) {
        this.#table[block + i]! += 1 << shift;
        isCounted = true;
      }
    }
    if (isCounted && ++this.#additions >= this.#sampleSize) this.#halve();
  }

  #halve(): void {
    // Halve eight counters in one operation. The mask clears the bit that each receives from its neighbor.
    for (let i = 0; i < this.#table.length; i++) this.#table[i] = (this.#table[i]! >>> 1) & 0x77777777;
    this.#additions >>>= 1;
  }
}

/** Selects one of the eight counters of a word by three bits of the hash that do not select the block. */
function shiftOf(hash: number, word: number): number {
  return ((Math.imul(hash, 0x9e3779b1) >>> (20 - word * 3)) & 7) * 4;
}
