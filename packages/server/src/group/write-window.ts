/**
 * Limits the size of a node's in-flight writes. The leader rejects writes above 64 MiB of uncommitted entries, so a
 * burst of large values waits here instead. Writes start in arrival order.
 */
export class WriteWindow<Write extends { readonly bytes: number }> {
  readonly #maxBytes: number;
  readonly #start: (write: Write) => void;
  #waiting: (Write | undefined)[] = [];
  /** The index of the first write that is still waiting. */
  #next = 0;
  #startedBytes = 0;
  #isStarting = false;

  constructor(maxBytes: number, start: (write: Write) => void) {
    this.#maxBytes = maxBytes;
    this.#start = start;
  }

  add(write: Write): void {
    if (this.#next < this.#waiting.length || !this.#fits(write)) this.#waiting.push(write);
    else this.#begin(write);
  }

  /** Releases a write's share of the window. Call this exactly once per started write. */
  end({ bytes }: Write): void {
    this.#startedBytes -= bytes;
    // Guard against reentry, because starting a write can complete it synchronously.
    if (this.#isStarting || this.#waiting.length === 0) return;
    this.#isStarting = true;
    try {
      while (this.#next < this.#waiting.length && this.#fits(this.#waiting[this.#next]!)) {
        const write = this.#waiting[this.#next]!;
        // Clear the slot, so that the write's value can be garbage collected.
        this.#waiting[this.#next++] = undefined;
        this.#begin(write);
      }
    } finally {
      this.#isStarting = false;
    }
    // Compact the queue once at least half of its slots have been consumed.
    if (2 * this.#next < this.#waiting.length) return;
    this.#waiting = this.#waiting.slice(this.#next);
    this.#next = 0;
  }

  /** Whether a write can start now. A write larger than the window starts when nothing else is in flight. */
  #fits({ bytes }: Write): boolean {
    return this.#startedBytes === 0 || this.#startedBytes + bytes <= this.#maxBytes;
  }

  #begin(write: Write): void {
    this.#startedBytes += write.bytes;
    this.#start(write);
  }
}
