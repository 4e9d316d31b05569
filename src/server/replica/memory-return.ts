import { collectGarbage, emptyBufferPool, hostLimits } from '#base';

/** The store must shrink by this many bytes to justify a garbage collection, which takes several milliseconds. */
const minShrinkBytes = hostLimits().buffers.garbageBytes;
/**
 * The polls that trigger a collection, counted from the poll that detected the shrinkage. One collection is not enough,
 * because a snapshot in progress still references the old entries.
 */
const collectingPolls: readonly number[] = [0, 10, 20, 40, 80, 160, 320];
/** The poll that also compacts the heap, which the deleting request may have left large and nearly empty. */
const compactingPoll = 10;

/**
 * Returns an idle node's unused memory to the operating system. V8 collects garbage only while a program is allocating,
 * so this class triggers a collection once the store has shrunk substantially and its size has settled.
 */
export class MemoryReturn {
  readonly #collect: (compacts?: boolean) => void;
  /** The store's peak size since shrinkage was last detected. */
  #peakBytes = 0;
  #lastBytes = 0;
  /** The log's peak size since shrinkage was last detected. */
  #peakLogBytes = 0;
  #lastLogBytes = 0;
  /** The number of polls since the store shrank. Infinite if it has never shrunk. */
  #pollsSinceShrink = Number.POSITIVE_INFINITY;
  #droppedBytesAtLastCollection = 0;

  constructor(collect: (compacts?: boolean) => void = freeUnused) {
    this.#collect = collect;
  }

  /**
   * Call this periodically with the current sizes of the store and of an in-memory log. Returns whether the size of the
   * store has changed since the last call.
   */
  poll(allocatedBytes: number, logBytes = 0): boolean {
    const isSteady = allocatedBytes === this.#lastBytes;
    // A busy log also shrinks when its entries get smaller. Ignore that, to avoid pausing a node that is serving
    // writes.
    const logDecrease = logBytes === this.#lastLogBytes ? this.#peakLogBytes - logBytes : 0;
    this.#lastBytes = allocatedBytes;
    this.#lastLogBytes = logBytes;
    const shrinkBytes = Math.max(0, this.#peakBytes - allocatedBytes) + Math.max(0, logDecrease);
    if (isSteady && shrinkBytes >= minShrinkBytes) {
      this.#peakBytes = 0;
      this.#peakLogBytes = 0;
      this.#pollsSinceShrink = 0;
    }
    this.#peakBytes = Math.max(this.#peakBytes, allocatedBytes);
    this.#peakLogBytes = Math.max(this.#peakLogBytes, logBytes);
    if (collectingPolls.includes(this.#pollsSinceShrink))
      this.#collect(this.#pollsSinceShrink === compactingPoll && isSteady);
    this.#pollsSinceShrink++;
    return !isSteady;
  }

  /**
   * The equivalent of `poll` for a thread that only reads the store's shared memory. Call this periodically with the
   * total size of the memory segments that the thread has stopped using so far.
   */
  pollDroppedBytes(bytes: number): void {
    if (bytes - this.#droppedBytesAtLastCollection < minShrinkBytes) return;
    this.#droppedBytesAtLastCollection = bytes;
    this.#collect();
  }
}

/** Returns spare buffers and garbage to the system. If `compacts` is set, also compacts the heap. */
export function freeUnused(compacts?: boolean): void {
  emptyBufferPool();
  collectGarbage(compacts === true);
}
