/**
 * Handles items in order, up to `maxPerTurn` per event loop turn, and defers the rest. If deferred items exceed
 * `maxBytes`, the oldest are handled immediately, so none is lost.
 */
export class PacedQueue<Item> {
  readonly #handle: (item: Item) => void;
  readonly #maxPerTurn: number;
  readonly #maxBytes: number;
  /** The deferred items start at index `#head`. Items are deferred only once this turn's limit is reached. */
  #deferredItems: { readonly item: Item; readonly bytes: number }[] = [];
  #head = 0;
  #bytes = 0;
  #handledThisTurn = 0;

  constructor(handle: (item: Item) => void, maxPerTurn: number, maxBytes: number) {
    this.#handle = handle;
    this.#maxPerTurn = maxPerTurn;
    this.#maxBytes = maxBytes;
  }

  /** Handles an item now or defers it. `bytes` is its memory use while deferred. */
  add(item: Item, bytes: number): void {
    if (this.#handledThisTurn < this.#maxPerTurn) return this.#run(item);
    this.#deferredItems.push({ item, bytes });
    this.#bytes += bytes;
    while (this.#bytes > this.#maxBytes) this.#runOldest();
  }

  #run(item: Item): void {
    if (this.#handledThisTurn++ === 0) setImmediate(() => this.#nextTurn());
    this.#handle(item);
  }

  #runOldest(): void {
    const { item, bytes } = this.#deferredItems[this.#head++]!;
    this.#bytes -= bytes;
    // Compact only when half of the array is handled, so that removing an item takes amortized constant time.
    if (2 * this.#head >= this.#deferredItems.length) {
      this.#deferredItems = this.#deferredItems.slice(this.#head);
      this.#head = 0;
    }
    this.#run(item);
  }

  #nextTurn(): void {
    this.#handledThisTurn = 0;
    while (this.#handledThisTurn < this.#maxPerTurn && this.#head < this.#deferredItems.length) this.#runOldest();
  }
}
