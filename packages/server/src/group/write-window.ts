/**
 * Limits the bytes that a node has on their way into the log. The leader refuses writes above 64 MiB of uncommitted entries, so a
 * burst of large values waits here instead. Writes start in the order of their arrival.
 */
export class WriteWindow<Write extends { readonly bytes: number }> {
  readonly #maxBytes: number;
  readonly #start: (write: Write) => void;
  #waiting: (Write | undefined)[] = [];
  /** The position of the first write that still waits. */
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

  /** Call it once for each write that has started. */
  end({ bytes }: Write): void {
    this.#startedBytes -= bytes;
    // A write can end while it starts.
    if (this.#isStarting || this.#waiting.length === 0) return;
    this.#isStarting = true;
    try {
      while (this.#next < this.#waiting.length && this.#fits(this.#waiting[this.#next]!)) {
        const write = this.#waiting[this.#next]!;
        // The array must not keep its value.
        this.#waiting[this.#next++] = undefined;
        this.#begin(write);
      }
    } finally {
      this.#isStarting = false;
    }
    if (2 * this.#next < this.#waiting.length) return;
    this.#waiting = this.#waiting.slice(this.#next);
    this.#next = 0;
  }

  /** A write above the limit starts alone. */
  #fits({ bytes }: Write): boolean {
    return this.#startedBytes === 0 || this.#startedBytes + bytes <= this.#maxBytes;
  }

  #begin(write: Write): void {
    this.#startedBytes += write.bytes;
    this.#start(write);
  }
}
