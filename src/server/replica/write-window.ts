/**
 * Limits the total size of a node's in-flight writes. The leader rejects writes once it has 64 MiB of uncommitted
 * entries, so a burst of large values waits here instead. Writes start in arrival order.
 */
export class WriteWindow<Write extends { readonly bytes: number }> {
  readonly #maxBytes: number;
  readonly #start: (write: Write) => void;
  #queue: (Write | undefined)[] = [];
  /** The index of the first write that is still waiting. */
  #headIndex = 0;
  #inFlightBytes = 0;
  #isDrainingQueue = false;

  constructor(maxBytes: number, start: (write: Write) => void) {
    this.#maxBytes = maxBytes;
    this.#start = start;
  }

  /** Starts the write now if it fits and no other write is waiting. Otherwise, queues it. */
  add(write: Write): void {
    if (this.#headIndex < this.#queue.length || !this.#fits(write)) this.#queue.push(write);
    else this.#reserveAndStart(write);
  }

  /** Frees a write's bytes, and starts the queued writes that now fit. Call this exactly once per started write. */
  end({ bytes }: Write): void {
    this.#inFlightBytes -= bytes;
    // Guard against reentry, because starting a write can complete it synchronously.
    if (this.#isDrainingQueue || this.#queue.length === 0) return;
    this.#isDrainingQueue = true;
    try {
      while (this.#headIndex < this.#queue.length && this.#fits(this.#queue[this.#headIndex]!)) {
        const write = this.#queue[this.#headIndex]!;
        // Clear the slot, so that the write's value can be garbage collected.
        this.#queue[this.#headIndex++] = undefined;
        this.#reserveAndStart(write);
      }
    } finally {
      this.#isDrainingQueue = false;
    }
    // Compact the queue once at least half of its slots have been consumed.
    if (2 * this.#headIndex < this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#headIndex);
    this.#headIndex = 0;
  }

  /** Whether a write can start now. A write larger than the window starts when nothing else is in flight. */
  #fits({ bytes }: Write): boolean {
    return this.#inFlightBytes === 0 || this.#inFlightBytes + bytes <= this.#maxBytes;
  }

  #reserveAndStart(write: Write): void {
    this.#inFlightBytes += write.bytes;
    this.#start(write);
  }
}
