import { hostLimits, markReusable } from '@dcache/base';

/*
 * V8 maps a resizable buffer itself, outside the heap of the C library, so it returns to the system when it is collected
 * (docs/design/store.md#off-heap-memory).
 */

/** Linux allows a process 65,530 mappings by default. A store that has this many buffers creates ordinary ones. */
const MAX_MAPPED = 16_384;
/** A smaller mapping would waste much of its last page. */
const MIN_MAPPED_BYTES = 65_536;

type Resizable = new (bytes: number, options?: { readonly maxByteLength: number }) => ArrayBufferLike;

/**
 * `count` is the number of buffers that the caller has. Access to a private one is slower than to an ordinary buffer.
 */
export function mappedBytes(kind: Resizable, length: number, count: number): Uint8Array {
  const isMapped = count < MAX_MAPPED && length >= MIN_MAPPED_BYTES;
  return new Uint8Array(isMapped ? new kind(length, { maxByteLength: length }) : new kind(length), 0, length);
}

/** Returns the memory of a private buffer to the system now. Nothing may use it any more. */
function unmap({ buffer }: Uint8Array): void {
  const mapped = buffer as { readonly resizable?: boolean; resize?(bytes: number): void };
  if (mapped.resizable) mapped.resize?.(0);
}

/** Above this, freed buffers are left to the garbage collector. */
const MAX_SPARE_BYTES = hostLimits().buffers.storeSpareBytes;

/** A buffer for one large record. */
export interface OwnBuffer {
  readonly bytes: Uint8Array;
  /** The system provides memory only for the part that has been written. */
  readonly touchedBytes: number;
}

/**
 * Provides the buffers of large records, and uses freed ones again. Filling a new mapping takes twenty times as long as
 * a copy.
 */
export class OwnBuffers {
  /** The oldest first. The operation that has freed one may still read it. */
  readonly #spare: OwnBuffer[] = [];
  #spareBytes = 0;
  /** Whether a buffer was taken since the last call of `tidy`. */
  #isBusy = false;

  /**
   * Returns at least `length` bytes with any content. A new buffer has room to grow. `count` is that of `mappedBytes`.
   */
  take(length: number, count: number): OwnBuffer {
    this.#isBusy = true;
    const at = this.#spare.findLastIndex((one) => one.bytes.length >= length && one.touchedBytes <= 1.25 * length);
    if (at >= 0) return this.#remove(at);
    return { bytes: mappedBytes(ArrayBuffer, length + Math.floor(length / 8), count), touchedBytes: 0 };
  }

  /** No view may see the buffer. */
  give(buffer: OwnBuffer): void {
    markReusable(buffer.bytes, buffer.touchedBytes);
    while (this.#spareBytes >= MAX_SPARE_BYTES) this.#remove(0);
    this.#spare.push(buffer);
    this.#spareBytes += buffer.touchedBytes;
  }

  /** Returns the spare buffers to the system, unless they are in demand. Call it between operations. */
  tidy(): void {
    while (!this.#isBusy && this.#spare.length > 0) unmap(this.#remove(0).bytes);
    this.#isBusy = false;
  }

  #remove(at: number): OwnBuffer {
    const buffer = this.#spare.splice(at, 1)[0]!;
    this.#spareBytes -= buffer.touchedBytes;
    return buffer;
  }
}
