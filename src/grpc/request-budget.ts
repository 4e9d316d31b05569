/** Requests up to this size never wait. */
const smallBytes = 16_384;

interface QueuedRequest {
  readonly bytes: number;
  /** Continues with the request. Returns false if the call has ended. */
  readonly start: () => boolean;
}

/**
 * Limits the total size of one client's large requests that are being received or processed. Beyond `maxBytes`, further
 * requests are queued. Their flow control windows stay small, so their data remains on the client and small requests
 * can overtake them. The connection window is never restricted, because all calls share it.
 */
export class RequestBudget {
  readonly #maxBytes: number;
  readonly #onFullChange: (isFull: boolean) => void;
  readonly #queue: QueuedRequest[] = [];
  #activeBytes = 0;
  /** The total number of bytes that are held in memory for queued requests, as passed to `wait`. */
  #heldBytes = 0;

  /**
   * `onFullChange` reports whether the bytes held for queued requests exceed `maxBytes`. The caller must pause reading
   * while they do.
   */
  constructor(maxBytes: number, onFullChange: (isFull: boolean) => void) {
    this.#maxBytes = maxBytes;
    this.#onFullChange = onFullChange;
  }

  /** Reserves room for a request. If this returns true, call `release` after responding. Otherwise, call `wait`. */
  tryAcquire(bytes: number): boolean {
    if (bytes > smallBytes && (this.#queue.length > 0 || !this.#fits(bytes))) return false;
    this.#activeBytes += bytes;
    return true;
  }

  /**
   * Calls `start` when there is room. If that returns true, call `release` after responding to the request. `heldBytes`
   * is the part of the request that has arrived.
   */
  wait(bytes: number, heldBytes: number, start: () => boolean): void {
    this.#adjustHeldBytes(heldBytes);
    const resume = (): boolean => {
      this.#adjustHeldBytes(-heldBytes);
      return start();
    };
    this.#queue.push({ bytes, start: resume });
  }

  /** Frees a request's room, and starts the queued requests that now fit. */
  release(bytes: number): void {
    this.#activeBytes -= bytes;
    for (let next = this.#queue[0]; next && this.#fits(next.bytes); next = this.#queue[0]) {
      this.#queue.shift();
      this.#activeBytes += next.bytes;
      if (!next.start()) this.#activeBytes -= next.bytes;
    }
  }

  #adjustHeldBytes(bytes: number): void {
    const wasFull = this.#heldBytes > this.#maxBytes;
    this.#heldBytes += bytes;
    const isFull = this.#heldBytes > this.#maxBytes;
    if (isFull !== wasFull) this.#onFullChange(isFull);
  }

  /** Whether a request can start now. A request that runs alone may exceed `maxBytes`, or it would wait forever. */
  #fits(bytes: number): boolean {
    return this.#activeBytes === 0 || this.#activeBytes + bytes <= this.#maxBytes;
  }
}
