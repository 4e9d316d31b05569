import { markReusable } from '#base';

/**
 * glibc maps allocations of this size separately, so that freeing one returns it to the system (mallopt(3),
 * M_MMAP_THRESHOLD).
 */
export const SLAB_BYTES: number = 32 * 2 ** 20;
/** Up to this total size, segments are "loose": each has its own buffer, so that a small store needs no slab. */
const LOOSE_BYTES = 8 * 2 ** 20;
/** A slab is emptied only if the other slabs can hold its segments with this many bytes to spare. */
const MARGIN_BYTES = 4 * 2 ** 20;

/** A user of segments, which the pool notifies when it moves them. */
export interface SegmentOwner {
  /** Whether the segments can be moved now, because only the owner holds references to them. */
  readonly canMove: boolean;
  /** Called after the content of `segment` has moved to `bytes`. */
  onMoved(segment: number, bytes: Uint8Array): void;
}

interface Slab {
  readonly buffer: ArrayBuffer;
  /** Number of segments in this slab that have ever been used. Only these consume physical memory. */
  touchedCount: number;
  readonly free: Uint8Array[];
  readonly used: Map<Uint8Array, readonly [owner: SegmentOwner, segment: number]>;
}

/**
 * Provides segments of one size as parts of large slabs (docs/design/store.md#off-heap-memory). Separate buffers would
 * be interleaved with the process's short-lived allocations, in a heap that can only shrink at its end. A slab without
 * segments returns to the system when it is collected.
 */
export class SegmentPool {
  readonly segmentBytes: number;
  readonly #slabSegments: number;
  readonly #slabs = new Map<ArrayBufferLike, Slab>();
  /** The total size of the segments that have their own buffer instead of a part of a slab. */
  #looseBytes = 0;
  /** The number of freed segments in all slabs. It excludes segments that have never been used. */
  #freeSegments = 0;

  constructor(segmentBytes: number, slabBytes: number = SLAB_BYTES) {
    this.segmentBytes = segmentBytes;
    this.#slabSegments = Math.ceil(slabBytes / segmentBytes);
  }

  /** The memory of segments that no owner uses. */
  get freeBytes(): number {
    return this.#freeSegments * this.segmentBytes;
  }

  /** Returns an uninitialized segment. `segment` is the number by which the owner refers to it. */
  allocate(owner: SegmentOwner, segment: number): Uint8Array {
    if (this.#freeSegments === 0 && this.#looseBytes < LOOSE_BYTES) {
      const bytes = new Uint8Array(this.segmentBytes);
      this.#looseBytes += this.segmentBytes;
      return bytes;
    }
    return this.#takeFrom(this.#fullestSlab() ?? this.#addSlab(), owner, segment);
  }

  /** Frees a segment. There must be no remaining references to it. */
  free(bytes: Uint8Array): void {
    const slab = this.#slabs.get(bytes.buffer);
    if (!slab) {
      this.#looseBytes -= this.segmentBytes;
      return;
    }
    markReusable(bytes);
    slab.used.delete(bytes);
    slab.free.push(bytes);
    this.#freeSegments++;
  }

  /**
   * Drops empty slabs, and moves up to `maxMoves` segments out of the emptiest one if the others have room for all
   * of them.
   */
  compact(maxMoves: number): void {
    let moveCount = 0;
    while (this.#freeSegments > 0) {
      const slab = [...this.#slabs.values()].reduce((emptiest, next) =>
        next.used.size < emptiest.used.size ? next : emptiest,
      );
      // The free memory that the other slabs would have left after taking this slab's segments.
      const spareBytes = (this.#freeSegments - slab.free.length - slab.used.size) * this.segmentBytes;
      if (slab.used.size > 0 && spareBytes < MARGIN_BYTES) return;
      for (const [bytes, [owner, segment]] of slab.used) {
        if (!owner.canMove || moveCount >= maxMoves) return;
        moveCount++;
        const destination = this.#takeFrom(this.#fullestSlab(slab)!, owner, segment);
        destination.set(bytes);
        owner.onMoved(segment, destination);
        this.free(bytes);
      }
      this.#slabs.delete(slab.buffer);
      this.#freeSegments -= slab.free.length;
    }
  }

  /** Returns the fullest slab that has room. Freed segments are reused before untouched ones. */
  #fullestSlab(except?: Slab): Slab | undefined {
    let best: Slab | undefined;
    for (const slab of this.#slabs.values()) {
      const hasFreeSegment = this.#freeSegments > 0 ? slab.free.length > 0 : slab.touchedCount < this.#slabSegments;
      if (hasFreeSegment && slab !== except && slab.used.size > (best?.used.size ?? -1)) best = slab;
    }
    return best;
  }

  #addSlab(): Slab {
    const buffer = new ArrayBuffer(this.#slabSegments * this.segmentBytes);
    const slab: Slab = { buffer, touchedCount: 0, free: [], used: new Map() };
    this.#slabs.set(buffer, slab);
    return slab;
  }

  #takeFrom(slab: Slab, owner: SegmentOwner, segment: number): Uint8Array {
    if (slab.free.length > 0) this.#freeSegments--;
    const bytes =
      slab.free.pop() ?? new Uint8Array(slab.buffer, slab.touchedCount++ * this.segmentBytes, this.segmentBytes);
    slab.used.set(bytes, [owner, segment]);
    return bytes;
  }
}
