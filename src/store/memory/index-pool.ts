import { Epochs } from './epochs.ts';
import { SLAB_BYTES } from './segment-pool.ts';

/** Blocks start at multiples of this size. */
const UNIT_BYTES = 512;
/** Larger blocks are rare, and get their own buffer. */
const MAX_UNITS = 128;
/** The first blocks get their own buffer, so that a small store needs no slab. */
const LOOSE_BYTES = 2 ** 20;
/** The maximum number of retired blocks that one allocation frees. */
const RECLAIM_BATCH = 16;

/** Blocks that were allocated in the epoch `birth`, and replaced in the epoch `end`. */
interface Retired {
  readonly birth: number;
  readonly end: number;
  readonly blocks: Uint32Array[];
}

/**
 * Allocates the small arrays of the index from large slabs, which return to the system when their keyspace is collected
 * (docs/design/store.md#off-heap-memory). Such an array is called a block, and a run is a contiguous free range. The
 * pool uses the smallest run that fits, and merges adjacent runs. It delays the reuse of a block that an open snapshot
 * view may still read (see `retire`).
 *
 * An address counts units across all slabs. One address after each slab is unused, so that no run spans two slabs.
 */
export class IndexPool {
  readonly epochs: Epochs;
  readonly #slabUnits: number;
  readonly #slabs: ArrayBuffer[] = [];
  /** The number of units ever used in the last slab. Only these consume physical memory. */
  #touchedUnits: number;
  /** The total size of the blocks that have their own buffer instead of a part of a slab. */
  #looseBytes = 0;
  #freeBytes = 0;
  /** The free runs, by their start and by their end. */
  readonly #runEndByStart = new Map<number, number>();
  readonly #runStartByEnd = new Map<number, number>();
  /** The start addresses of free runs, indexed by length. The set at `MAX_UNITS` also holds all longer runs. */
  readonly #runsByLength: (Set<number> | undefined)[] = [];
  /** Replaced blocks that an open snapshot view may still read, grouped by their range of epochs (see `Epochs`). */
  readonly #retired = new Map<string, Retired>();

  constructor(epochs: Epochs = new Epochs(), slabBytes: number = SLAB_BYTES) {
    this.epochs = epochs;
    this.#slabUnits = slabBytes / UNIT_BYTES;
    // Start as if the last slab were full, so that the first slab is allocated on demand.
    this.#touchedUnits = this.#slabUnits;
  }

  /** The total size of the freed blocks that are waiting to be reused. */
  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** Allocates a zero-filled block. */
  allocate(words: number): Uint32Array {
    this.#reclaim();
    const units = Math.ceil((words * 4) / UNIT_BYTES);
    for (let length = units; length < this.#runsByLength.length; length++) {
      const start = this.#runsByLength[length]?.values().next().value;
      if (start === undefined) continue;
      const end = this.#removeRun(start);
      if (end > start + units) this.#addRun(start + units, end);
      return this.#blockAt(start, words).fill(0);
    }
    if (units > MAX_UNITS || this.#looseBytes < LOOSE_BYTES) {
      this.#looseBytes += words * 4;
      return new Uint32Array(words);
    }
    if (this.#touchedUnits + units > this.#slabUnits) {
      this.#slabs.push(new ArrayBuffer(this.#slabUnits * UNIT_BYTES));
      this.#touchedUnits = 0;
    }
    const start = (this.#slabs.length - 1) * (this.#slabUnits + 1) + this.#touchedUnits;
    this.#touchedUnits += units;
    return this.#blockAt(start, words);
  }

  /** Frees a block that no view can see. */
  free(block: Uint32Array): void {
    const slabIndex = this.#slabs.indexOf(block.buffer as ArrayBuffer);
    if (slabIndex < 0) {
      this.#looseBytes -= block.byteLength;
      return;
    }
    const start = slabIndex * (this.#slabUnits + 1) + block.byteOffset / UNIT_BYTES;
    const end = start + Math.ceil(block.byteLength / UNIT_BYTES);
    // Merge the block with the free runs directly before and after it.
    const previousStart = this.#runStartByEnd.get(start);
    if (previousStart !== undefined) this.#removeRun(previousStart);
    let mergedEnd = end;
    if (this.#runEndByStart.has(end)) mergedEnd = this.#removeRun(end);
    this.#addRun(previousStart ?? start, mergedEnd);
  }

  /** Frees a block from the epoch `birth` after the views that see it have closed. */
  retire(block: Uint32Array, birth: number): void {
    // A block with its own buffer is never reused, so it can be freed even while a view refers to it.
    if (!this.epochs.isVisibleToView(birth) || !this.#slabs.includes(block.buffer as ArrayBuffer))
      return this.free(block);
    const end = this.epochs.current;
    const key = `${birth}-${end}`;
    if (!this.#retired.has(key)) this.#retired.set(key, { birth, end, blocks: [] });
    this.#retired.get(key)!.blocks.push(block);
  }

  /** Copy on write: returns a copy of a block, and retires the original. */
  copyAndRetire(block: Uint32Array, birth: number): Uint32Array {
    const copy = this.allocate(block.length);
    copy.set(block);
    this.retire(block, birth);
    return copy;
  }

  /** Frees a few retired blocks. Freeing all of them when a view closes would pause a large store. */
  #reclaim(): void {
    for (const [key, { birth, end, blocks }] of this.#retired) {
      if (this.epochs.hasViewBetween(birth, end)) continue;
      for (const block of blocks.splice(-RECLAIM_BATCH)) this.free(block);
      if (blocks.length === 0) this.#retired.delete(key);
      return;
    }
  }

  #blockAt(address: number, words: number): Uint32Array {
    const span = this.#slabUnits + 1;
    return new Uint32Array(this.#slabs[Math.floor(address / span)]!, (address % span) * UNIT_BYTES, words);
  }

  #addRun(start: number, end: number): void {
    const length = Math.min(end - start, MAX_UNITS);
    this.#runEndByStart.set(start, end);
    this.#runStartByEnd.set(end, start);
    this.#runsByLength[length] ??= new Set();
    this.#runsByLength[length].add(start);
    this.#freeBytes += (end - start) * UNIT_BYTES;
  }

  /** Removes a run from the free lists and returns its end address. */
  #removeRun(start: number): number {
    const end = this.#runEndByStart.get(start)!;
    this.#runEndByStart.delete(start);
    this.#runStartByEnd.delete(end);
    this.#runsByLength[Math.min(end - start, MAX_UNITS)]!.delete(start);
    this.#freeBytes -= (end - start) * UNIT_BYTES;
    return end;
  }
}
