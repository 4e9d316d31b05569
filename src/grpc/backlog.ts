const blockBytes = 16_384;

/**
 * A queue of received bytes that are waiting to be processed. They are copied into fixed-size blocks, because a client
 * may send one byte at a time, and each byte would otherwise pin a whole socket buffer.
 */
export class Backlog {
  #blocks: Buffer[] = [];
  /** Number of used bytes in the last block. */
  #usedBytes = 0;

  get isEmpty(): boolean {
    return this.#blocks.length === 0;
  }

  push(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      let last = this.#blocks.at(-1);
      if (!last || this.#usedBytes === last.length) {
        last = Buffer.allocUnsafeSlow(blockBytes);
        this.#blocks.push(last);
        this.#usedBytes = 0;
      }
      const length = Math.min(bytes.length - at, last.length - this.#usedBytes);
      last.set(bytes.subarray(at, at + length), this.#usedBytes);
      this.#usedBytes += length;
      at += length;
    }
  }

  /** Removes and returns the next block. Undefined if there is none. */
  shift(): Buffer | undefined {
    const first = this.#blocks.shift();
    return first && this.#blocks.length === 0 ? first.subarray(0, this.#usedBytes) : first;
  }

  clear(): void {
    this.#blocks = [];
  }
}
