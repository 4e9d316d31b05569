import { assert } from '#base';

/** The array is only copied to reclaim space once it starts with more than this many removed entries. */
const minReclaimedEntries = 1024;

/**
 * Consecutive entries of a log, and the index and term of the entry before them. Each entry has `stride` items in an
 * array. Compaction moves the head of the array. When more than half of the array is free, it copies the rest. Cost:
 * O(1) for each entry, amortized.
 *
 * Invariant: the items of entry `firstIndex + i` start at `head + i * stride`.
 */
export abstract class LogWindow<Item> {
  protected items: Item[] = [];
  readonly #stride: number;
  /** Replaces the items of removed entries, to release their memory. */
  readonly #placeholder: Item;
  #head = 0;
  #beforeIndex = 0;
  #beforeTerm = 0;
  #sizeBytes = 0;

  constructor(stride: number, placeholder: Item) {
    this.#stride = stride;
    this.#placeholder = placeholder;
  }

  /** The term of the entry whose items begin at `at`. */
  protected abstract termAt(at: number): number;
  /** Returns the weight (data size plus overhead) of the entry whose items begin at `at`. */
  protected abstract weightAt(at: number): number;

  get firstIndex(): number {
    return this.#beforeIndex + 1;
  }

  get lastIndex(): number {
    return this.#beforeIndex + (this.items.length - this.#head) / this.#stride;
  }

  /** Weight of all entries. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The term at `index`, or undefined outside of `firstIndex - 1` to `lastIndex`. */
  term(index: number): number | undefined {
    if (index === this.#beforeIndex) return this.#beforeTerm;
    return index < this.#beforeIndex || index > this.lastIndex ? undefined : this.termAt(this.position(index));
  }

  /** Removes all entries. The next one has the index `index + 1`. */
  reset(index: number, term: number): void {
    this.items = [];
    this.#head = 0;
    this.#beforeIndex = index;
    this.#beforeTerm = term;
    this.#sizeBytes = 0;
  }

  /** Removes the entries up to `index`. */
  compact(index: number): void {
    const last = Math.min(index, this.lastIndex);
    if (last <= this.#beforeIndex) return;
    this.#beforeTerm = this.term(last)!;
    const end = this.position(last + 1);
    for (let at = this.#head; at < end; at += this.#stride) this.#sizeBytes -= this.weightAt(at);
    this.items.fill(this.#placeholder, this.#head, end);
    this.#head = end;
    this.#beforeIndex = last;
    if (end > minReclaimedEntries * this.#stride && end * 2 > this.items.length) {
      this.items = this.items.slice(end);
      this.#head = 0;
    }
  }

  /** See `LogStorage.firstIndexWithin`. Takes one step for each entry that does not fit. */
  firstIndexWithin(maxBytes: number): number {
    let bytes = this.#sizeBytes;
    let at = this.#head;
    for (; bytes > maxBytes && at < this.items.length; at += this.#stride) bytes -= this.weightAt(at);
    return this.#beforeIndex + 1 + (at - this.#head) / this.#stride;
  }

  /** Fails unless an entry at `index` would replace another one or follow the last. */
  assertAppendable(index: number): void {
    if (index < this.firstIndex || index > this.lastIndex + 1)
      assert(false, `entry ${index} is out of range for a log from ${this.firstIndex} to ${this.lastIndex}`);
  }

  /** Where the items of the entry `index` begin. */
  protected position(index: number): number {
    return this.#head + (index - this.#beforeIndex - 1) * this.#stride;
  }

  /** Accounts for a new entry's weight. Call it after adding the entry's items. */
  protected addWeight(weight: number): void {
    this.#sizeBytes += weight;
  }

  /** Removes the entries from `index` on. */
  protected truncateFrom(index: number): void {
    const from = this.position(index);
    for (let at = from; at < this.items.length; at += this.#stride) this.#sizeBytes -= this.weightAt(at);
    if (from < this.items.length) this.items.length = from;
  }
}
