// Entries are stored as a struct of arrays: each field has its own array, indexed by the entry's slot number. This uses
// less memory than one object per entry, and reads touch less of it.
//
// Example: k has slot 5 on a and slot 9 on b. Slots mean nothing to other nodes; records name the key.

const initialCapacity = 64;

/**
 * The fields that all entries have; `extras.ts` has the others.
 *
 * The cost of a `get` is mostly memory access. It reads the key and the value, which are adjacent, and three arrays
 * that are small enough for the CPU cache. Fields that only writes need are in other arrays. Each slot takes 53 bytes.
 */
export class Slots {
  /** Key and value of slot s at 2s and 2s + 1. Undefined for a free slot. */
  pairs: unknown[] = [];
  /** Monotonic time at which the value expires. Infinity for never. */
  deadlines: Float64Array = new Float64Array(0);
  /**
   * The neighbours of slot s in the eviction policy's list, at 2s (older) and 2s + 1 (newer), or -1. A free slot links
   * to the next free slot instead.
   */
  links: Int32Array = new Int32Array(0);
  /** Per-slot flags: the eviction policy's bits, `partialBit`, `cloneBit` and `extraBit`. */
  marks: Uint8Array = new Uint8Array(0);
  /** The cluster time at which each value was written. See `Version.stamp`. */
  stamps: Float64Array = new Float64Array(0);
  /** The IDs of the writing node (20 bits) and the namespace (12 bits), packed as `origin << 12 | space`. */
  owners: Uint32Array = new Uint32Array(0);
  /** Each entry's size as counted against `maxBytes`: its key, its tags and the estimated memory of its value. */
  sizes: Int32Array = new Int32Array(0);
  /** Hash of the key, computed by its index. */
  hashes: Int32Array = new Int32Array(0);
  /** Length of the arrays. */
  capacity = 0;
  #maxCapacity: number;
  /** The lowest slot that has never been used. */
  #highWater = 0;
  /** The most recently freed slot, or -1. Free slots are chained through `links`. */
  #freeListHead = -1;

  constructor(maxCapacity: number) {
    this.#maxCapacity = maxCapacity;
    this.#resize(Math.min(maxCapacity, initialCapacity));
  }

  /** All slots that were ever used are below this one. */
  get highWater(): number {
    return this.#highWater;
  }

  keyAt(slot: number): string | undefined {
    return this.pairs[slot * 2] as string | undefined;
  }

  /** Raises the slot limit to `maxSlots`. */
  unlimit(): void {
    this.#maxCapacity = maxSlots;
  }

  /** Returns an unused slot, or throws at the limit. Growing replaces the arrays, so re-read them after this call. */
  allocate(): number {
    if (this.#freeListHead >= 0) {
      const slot = this.#freeListHead;
      this.#freeListHead = this.links[slot * 2]!;
      return slot;
    }
    if (this.#highWater === this.capacity) {
      if (this.capacity === this.#maxCapacity) throw new RangeError(`all ${this.#maxCapacity} slots are in use`);
      this.#resize(Math.min(this.#maxCapacity, this.capacity * 2));
    }
    return this.#highWater++;
  }

  /** Clears a slot for reuse. Remove it from the eviction policy's list first, because this overwrites its link. */
  free(slot: number): void {
    this.pairs[slot * 2] = undefined;
    this.pairs[slot * 2 + 1] = undefined;
    this.marks[slot] = 0;
    this.deadlines[slot] = Infinity;
    this.links[slot * 2] = this.#freeListHead;
    this.#freeListHead = slot;
  }

  /** Frees all memory. No slot may be allocated after this. */
  release(): void {
    this.#highWater = 0;
    this.#freeListHead = -1;
    this.#resize(0);
  }

  #resize(capacity: number): void {
    this.pairs = resizedCopy(this.pairs, capacity * 2);
    this.deadlines = copyInto(new Float64Array(capacity), this.deadlines);
    this.links = copyInto(new Int32Array(capacity * 2), this.links);
    this.marks = copyInto(new Uint8Array(capacity), this.marks);
    this.stamps = copyInto(new Float64Array(capacity), this.stamps);
    this.owners = copyInto(new Uint32Array(capacity), this.owners);
    this.sizes = copyInto(new Int32Array(capacity), this.sizes);
    this.hashes = copyInto(new Int32Array(capacity), this.hashes);
    this.capacity = capacity;
  }
}

/** Returns a copy resized to `length`. Growing the array with `push` would leave a third of it unused. */
export function resizedCopy<T>(source: readonly T[], length: number): T[] {
  const copy = new Array<T>(length);
  for (let i = 0; i < Math.min(source.length, length); i++) copy[i] = source[i]!;
  return copy;
}

/** Copies as much of `source` as fits into `target`, and returns `target`. */
export function copyInto<T extends Float64Array | Int32Array | Uint32Array | Uint8Array>(target: T, source: T): T {
  target.set(source.subarray(0, target.length));
  return target;
}

/** Maximum number of slots. `KeyIndex` stores a slot in 24 bits, and V8 keeps arrays of twice this length fast. */
export const maxSlots: number = 2 ** 24 - 1;

/**
 * The flags in `Slots.marks`. `policyMask` is reserved for the eviction policy. `partialBit` means that the second tier
 * may have more parts of a counter, `cloneBit` that each `get` copies the value, and `extraBit` that the entry has an
 * `Extra`.
 */
export const policyMask = 0x1f;
export const partialBit = 0x20;
export const cloneBit = 0x40;
export const extraBit = 0x80;
