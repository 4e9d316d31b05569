const slabBytes = 65_536;
/** Larger arrays get their own buffer instead of sharing a slab, which stays alive as long as any of its arrays. */
const maxSlabArrayBytes = 8_192;
/** Up to this length, a loop is faster than creating a view of the source. */
const maxLoopBytes = 48;

/**
 * A slab allocator for arrays that the caller can keep. Small arrays share a buffer, because separate arrays are slow.
 * Allocating one of more than 64 bytes takes a microsecond. A smaller one takes as long when a view of it is first
 * created.
 */
export class Copies {
  #buffer = new ArrayBuffer(0);
  #slab = new Uint8Array(0);
  #usedBytes = 0;

  /** Returns a zero-filled array. */
  allocate(length: number): Uint8Array {
    if (length > maxSlabArrayBytes) return new Uint8Array(length);
    const at = this.#reserve(length);
    return new Uint8Array(this.#buffer, at, length);
  }

  /** Returns a copy of `source` from `start` up to `end`. */
  take(source: Uint8Array, start: number, end: number): Uint8Array {
    const length = end - start;
    if (length > maxSlabArrayBytes) return new Uint8Array(source.subarray(start, end));
    const at = this.#reserve(length);
    copyBytes(source, start, this.#slab, at, length);
    return new Uint8Array(this.#buffer, at, length);
  }

  /** Reserves space and returns its offset. This may start a new slab, so read `#buffer` and `#slab` afterwards. */
  #reserve(length: number): number {
    if (this.#usedBytes + length > this.#slab.length) {
      this.#buffer = new ArrayBuffer(slabBytes);
      this.#slab = new Uint8Array(this.#buffer);
      this.#usedBytes = 0;
    }
    this.#usedBytes += length;
    return this.#usedBytes - length;
  }
}

/** Minimum length at which `fill` is worth its call overhead. Only Node.js is known to use `memcpy` for it. */
const minFillBytes = 'Bun' in globalThis || 'Deno' in globalThis ? Number.POSITIVE_INFINITY : 8_192;

/**
 * Like `target.set(bytes, at)`, but faster for shared memory. There, `set` copies single bytes unless both arrays have
 * the same alignment. `fill` uses `memcpy`, so it is used only for arrays that cannot overlap.
 */
export function setBytes(target: Uint8Array, at: number, bytes: Uint8Array): void {
  if (bytes.length < minFillBytes || bytes.buffer === target.buffer) target.set(bytes, at);
  else Buffer.prototype.fill.call(target, bytes, at, at + bytes.length);
}

/** Copies `length` bytes between arrays. Allocates no object for short copies. */
export function copyBytes(source: Uint8Array, from: number, target: Uint8Array, to: number, length: number): void {
  if (length > maxLoopBytes) setBytes(target, to, source.subarray(from, from + length));
  else for (let i = 0; i < length; i++) target[to + i] = source[from + i]!;
}

/** An array together with a view of the same range, which can copy four bytes at a time. */
export interface ViewedBytes {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

export function viewed(bytes: Uint8Array): ViewedBytes {
  return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
}

/** Up to this length, copying words is faster than a native call. */
const maxWordLoopBytes = 96;
/** Reading the global `Buffer` is slow. Edge runtimes load this file without it. */
const copyNatively = globalThis.Buffer?.prototype.copy;

/** Like `copyBytes`, but about twice as fast. The ranges must not overlap. Returns the position after the copy. */
export function copyViewed(source: ViewedBytes, from: number, target: ViewedBytes, to: number, length: number): number {
  if (length < 4) copyBytes(source.bytes, from, target.bytes, to, length);
  else if (length > maxWordLoopBytes) copyNatively.call(source.bytes, target.bytes, to, from, from + length);
  else {
    const sourceView = source.view;
    const targetView = target.view;
    const last = length - 4;
    for (let i = 0; i < last; i += 4) targetView.setInt32(to + i, sourceView.getInt32(from + i, true), true);
    // The last word may overlap the one before it.
    targetView.setInt32(to + last, sourceView.getInt32(from + last, true), true);
  }
  return to + length;
}
