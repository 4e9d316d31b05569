import { hostLimits, markReusable } from '#base';

/*
 * V8 maps resizable buffers directly, outside the C library's heap, so their memory returns to the OS when they are
 * garbage collected (docs/design/store.md#off-heap-memory).
 */

/** Linux allows 65,530 mappings per process by default, so a store uses ordinary buffers beyond this count. */
const MAX_MAPPED = 16_384;
/** A smaller mapping would waste much of its last page. */
const MIN_MAPPED_BYTES = 65_536;

type ResizableBufferClass = new (bytes: number, options?: { readonly maxByteLength: number }) => ArrayBufferLike;

/**
 * Allocates a buffer, with its own memory mapping if it is large enough. `count` is the number of buffers that the
 * caller already has. An unshared mapped buffer is slower to access than an ordinary buffer.
 */
export function allocateMapped(BufferClass: ResizableBufferClass, length: number, count: number): Uint8Array {
  const isMapped = count < MAX_MAPPED && length >= MIN_MAPPED_BYTES;
  return new Uint8Array(
    isMapped ? new BufferClass(length, { maxByteLength: length }) : new BufferClass(length),
    0,
    length,
  );
}

/** Immediately returns an unshared buffer's memory to the system. The buffer must not be used afterwards. */
function unmap({ buffer }: Uint8Array): void {
  const mapped = buffer as { readonly resizable?: boolean; resize?(bytes: number): void };
  if (mapped.resizable) mapped.resize?.(0);
}

/** Above this, freed buffers are left to the garbage collector. */
const MAX_SPARE_BYTES = hostLimits().buffers.storeSpareBytes;
/** A spare buffer is reused only if its physical memory is at most this multiple of the requested length. */
const MAX_REUSE_RATIO = 1.25;

/** A buffer for one large record. */
export interface DedicatedBuffer {
  readonly bytes: Uint8Array;
  /** The number of bytes ever written. Only these consume physical memory. */
  readonly touchedBytes: number;
}

/**
 * Allocates and recycles the dedicated buffers of large records. Filling a new mapping takes twenty times as long as
 * copying into a used buffer.
 */
export class DedicatedBuffers {
  /** Freed buffers, oldest first. The operation that freed a buffer may still be reading it. */
  readonly #spareBuffers: DedicatedBuffer[] = [];
  #spareBytes = 0;
  #hasAllocatedSinceTidy = false;

  /**
   * Returns an uninitialized buffer of at least `length` bytes. A new buffer has room to grow. `count` is passed to
   * `allocateMapped`.
   */
  allocate(length: number, count: number): DedicatedBuffer {
    this.#hasAllocatedSinceTidy = true;
    const at = this.#spareBuffers.findLastIndex(
      (spare) => spare.bytes.length >= length && spare.touchedBytes <= MAX_REUSE_RATIO * length,
    );
    if (at >= 0) return this.#takeSpare(at);
    return { bytes: allocateMapped(ArrayBuffer, length + Math.floor(length / 8), count), touchedBytes: 0 };
  }

  /** Recycles a buffer, which must not be visible to any open snapshot. */
  free(buffer: DedicatedBuffer): void {
    markReusable(buffer.bytes, buffer.touchedBytes);
    while (this.#spareBytes >= MAX_SPARE_BYTES) this.#takeSpare(0);
    this.#spareBuffers.push(buffer);
    this.#spareBytes += buffer.touchedBytes;
  }

  /** Returns the spare buffers to the system, unless they are in demand. Call it between operations. */
  tidy(): void {
    if (!this.#hasAllocatedSinceTidy) {
      while (this.#spareBuffers.length > 0) unmap(this.#takeSpare(0).bytes);
    }
    this.#hasAllocatedSinceTidy = false;
  }

  #takeSpare(at: number): DedicatedBuffer {
    const buffer = this.#spareBuffers.splice(at, 1)[0]!;
    this.#spareBytes -= buffer.touchedBytes;
    return buffer;
  }
}
