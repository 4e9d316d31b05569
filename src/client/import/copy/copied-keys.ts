import { randomInt } from 'node:crypto';
import type { KeyName } from '../report/report.ts';

/**
 * The layout of a hash table slot, in 32-bit words: the key's hash (two words), the value's checksum, the expiry time,
 * and the number of the last pass that saw the key. A pass is one full scan of the source.
 */
const Word = { high: 0, low: 1, checksum: 2, expiry: 3, pass: 4 } as const;
const slotWords = 5;
/** Reserved values of `Word.pass` that mark an empty slot and a tombstone. */
const emptySlot = 0;
const tombstone = 1;
const minSlots = 1_024;
const maxLoad = 0.7;

/**
 * Records each key's state when it was copied, so that it is rewritten only if it changes in the source. The data lives
 * in an off-heap, open-addressing hash table that stores a 64-bit hash in place of each key, and uses 30 to 60 bytes
 * per key.
 */
export class CopiedKeys {
  readonly #seed = randomInt(2 ** 31);
  #words = new Int32Array(minSlots * slotWords);
  /** The number of slots that hold a key or a tombstone. */
  #usedSlots = 0;
  #size = 0;
  /** The number of the current pass, which starts above the reserved values. */
  #pass = tombstone + 1;
  /** The number of known keys that the current pass has seen. */
  #seenCount = 0;
  /** The hash of the last key that was looked up. */
  #hashHigh = 0;
  #hashLow = 0;

  get size(): number {
    return this.#size;
  }

  /** Whether any known key has not been passed to `record` since `beginPass`. */
  get hasUnseen(): boolean {
    return this.#seenCount < this.#size;
  }

  /** Makes the next `record` of each key report a change. */
  invalidateChecksums(): void {
    for (let at = Word.checksum; at < this.#words.length; at += slotWords) this.#words[at]!++;
  }

  /** Whether `record` would report a change. */
  differs(name: KeyName, checksum: number, expiresAtMs: number, toleranceMs: number): boolean {
    return this.#differsAt(this.#hashAndFind(name), checksum, expiresAtMs, toleranceMs);
  }

  beginPass(): void {
    this.#pass++;
    this.#seenCount = 0;
  }

  /**
   * Records the state of a key. Returns true if the key is new, its value has changed, or its expiry time has moved by
   * more than `toleranceMs`.
   */
  record(name: KeyName, checksum: number, expiresAtMs: number, toleranceMs: number): boolean {
    if (this.#usedSlots * slotWords >= this.#words.length * maxLoad) this.#rebuild();
    const at = this.#hashAndFind(name);
    const words = this.#words;
    const pass = words[at + Word.pass]!;
    if (pass === emptySlot) this.#usedSlots++;
    if (pass <= tombstone) this.#size++;
    if (pass !== this.#pass) this.#seenCount++;
    const differs = this.#differsAt(at, checksum, expiresAtMs, toleranceMs);
    words[at + Word.pass] = this.#pass;
    if (!differs) return false;
    words[at + Word.high] = this.#hashHigh;
    words[at + Word.low] = this.#hashLow;
    words[at + Word.checksum] = checksum;
    words[at + Word.expiry] = expiresAtMs;
    return true;
  }

  has(name: KeyName): boolean {
    return this.#words[this.#hashAndFind(name) + Word.pass]! > tombstone;
  }

  /** Whether the key is known but has not been passed to `record` since `beginPass`. */
  isUnseen(name: KeyName): boolean {
    return this.#isUnseenAt(this.#hashAndFind(name));
  }

  /** Removes a key, and returns whether it was known. */
  remove(name: KeyName): boolean {
    return this.#removeAt(this.#hashAndFind(name));
  }

  removeUnseen(): void {
    for (let at = 0; at < this.#words.length; at += slotWords) if (this.#isUnseenAt(at)) this.#removeAt(at);
  }

  #differsAt(at: number, checksum: number, expiresAtMs: number, toleranceMs: number): boolean {
    const words = this.#words;
    // Only the lowest 32 bits of the time are stored.
    const expiryDifferenceMs = Math.abs((words[at + Word.expiry]! - expiresAtMs) | 0);
    return (
      words[at + Word.pass]! <= tombstone ||
      words[at + Word.checksum] !== (checksum | 0) ||
      expiryDifferenceMs > toleranceMs
    );
  }

  #isUnseenAt(at: number): boolean {
    const pass = this.#words[at + Word.pass]!;
    return pass > tombstone && pass !== this.#pass;
  }

  #removeAt(at: number): boolean {
    const pass = this.#words[at + Word.pass]!;
    if (pass <= tombstone) return false;
    if (pass === this.#pass) this.#seenCount--;
    this.#size--;
    this.#words[at + Word.pass] = tombstone;
    return true;
  }

  /**
   * Returns the position of the key's slot, or of the free slot that it would use. Leaves the key's hash in `#hashHigh`
   * and `#hashLow`.
   */
  #hashAndFind({ database, key }: KeyName): number {
    // The multipliers are the golden ratio constant and those of MurmurHash3's finalizer.
    let high = Math.imul(this.#seed ^ database, 0x9e37_79b1);
    let low = key.length ^ (database << 20);
    for (let at = 0; at < key.length; at++) {
      high = Math.imul(high ^ key[at]!, 0x85eb_ca6b);
      high ^= high >>> 15;
      low = Math.imul(low ^ high, 0xc2b2_ae35);
      low ^= low >>> 13;
      high = (high + low) | 0;
    }
    this.#hashHigh = high;
    this.#hashLow = low;
    return this.#probe(high, low);
  }

  /** Probes linearly for the slot with this hash, or else the first empty slot. Returns its index in `#words`. */
  #probe(high: number, low: number): number {
    const words = this.#words;
    let at = ((low >>> 0) % (words.length / slotWords)) * slotWords;
    while (words[at + Word.pass] !== emptySlot && (words[at + Word.high] !== high || words[at + Word.low] !== low))
      at = (at + slotWords) % words.length;
    return at;
  }

  /** Rehashes the keys into a table at half of the maximum load. */
  #rebuild(): void {
    const oldWords = this.#words;
    this.#words = new Int32Array(Math.max(minSlots, Math.ceil((2 * this.#size) / maxLoad)) * slotWords);
    for (let at = 0; at < oldWords.length; at += slotWords)
      if (oldWords[at + Word.pass]! > tombstone)
        this.#words.set(
          oldWords.subarray(at, at + slotWords),
          this.#probe(oldWords[at + Word.high]!, oldWords[at + Word.low]!),
        );
    this.#usedSlots = this.#size;
  }
}
