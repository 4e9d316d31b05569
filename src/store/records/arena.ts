import { markReusable } from '#base';
import type { Epochs } from '../memory/epochs.ts';
import { DedicatedBuffers } from '../memory/mapped-bytes.ts';
import type { SegmentOwner, SegmentPool } from '../memory/segment-pool.ts';
import type { SharedIndex } from '../sharing/shared-index.ts';
import { PRIVATE } from '../sharing/shared-layout.ts';
import { maxSegments } from './entry-row.ts';
import { markDead } from './record.ts';

/**
 * Distinguishes newly written records from records moved by compaction. Each stream fills its own segments, so that
 * long-lived records stay together.
 */
export const Stream = { fresh: 0, moved: 1 } as const;
export type Stream = (typeof Stream)[keyof typeof Stream];

const noBytes = new Uint8Array(0);
const noView = new DataView(noBytes.buffer);
const NO_SEGMENT = -1;
/** Space reserved at the start of a dedicated buffer, so that the key can grow without moving the value. */
const HEADROOM_BYTES = 256;
/** The number of segments that do not count towards fragmentation. */
const TOLERATED_SEGMENTS = 3;
/** A segment is worth compacting only if less than this fraction of it is live. */
const MAX_LIVE_FRACTION = 0.875;

/**
 * Stores records in large buffers (segments) outside the garbage-collected heap. A segment is filled from its start.
 * `Keyspace` may overwrite a record in place, but only if the new record has the same size and no view can see the old
 * one. Freeing a record marks it as dead and updates the counters. A segment without live records is reused. A record
 * larger than a quarter of a segment gets a dedicated buffer, in which it can also grow.
 *
 * A view is a snapshot's read-only reference to the segments. `Epochs` determines which segments a view can see.
 *
 * Invariant: the live bytes of all segments sum to `liveBytes`. In each segment, live bytes <= used bytes <= length.
 */
export class Arena implements SegmentOwner {
  readonly segmentBytes: number;
  /** The segments, indexed by number. An unused number has an empty array. */
  readonly bytes: Uint8Array[] = [];
  /** The same memory as `DataView`s. */
  readonly views: DataView[] = [];
  readonly #isDedicated: boolean[] = [];
  readonly #usedBytesBySegment: number[] = [];
  readonly #liveBytesBySegment: number[] = [];
  /** The epoch in which each segment was opened. */
  readonly #birthEpochs: number[] = [];
  /** Changes each time a segment number is reused. 0 while the number is unused. */
  readonly #serials: number[] = [];
  #lastSerial = 0;
  readonly #freeNumbers: number[] = [];
  /** Free segments that are already shared with other threads. */
  readonly #spareSegments: Uint8Array[] = [];
  /** Segments without records that a view may still read, with the epochs in which they were opened and released. */
  readonly #retiredSegments: (readonly [bytes: Uint8Array, birth: number, end: number])[] = [];
  readonly #pool: SegmentPool;
  /** The segment that each `Stream` is filling. */
  readonly #activeSegments: [number, number] = [NO_SEGMENT, NO_SEGMENT];
  readonly #epochs: Epochs;
  readonly #index: SharedIndex | undefined;
  /** Each segment's ID in `#index`. Empty if the store is not shared. */
  readonly sharedIds: number[] = [];
  /** Number of standard-size segments that contain records. */
  #standardSegmentCount = 0;
  #standardLiveBytes = 0;
  #dedicatedLiveBytes = 0;
  #dedicatedCount = 0;
  /** The sum of `#usedBytesBySegment` over all dedicated buffers. */
  #dedicatedUsedBytes = 0;
  readonly #dedicatedBuffers = new DedicatedBuffers();
  /** The position of the record that `reserve` has placed. */
  segment: number = 0;
  offset: number = 0;

  /** If `index` is given, other threads can read all segments except dedicated buffers. */
  constructor(pool: SegmentPool, epochs: Epochs, index?: SharedIndex) {
    this.segmentBytes = pool.segmentBytes;
    this.#pool = pool;
    this.#epochs = epochs;
    this.#index = index;
  }

  get liveBytes(): number {
    return this.#standardLiveBytes + this.#dedicatedLiveBytes;
  }

  get allocatedBytes(): number {
    return (this.#standardSegmentCount + this.#spareSegments.length) * this.segmentBytes + this.#dedicatedUsedBytes;
  }

  /**
   * The fragmentation ratio: the size of the standard segments, less `TOLERATED_SEGMENTS` of them, divided by the live
   * bytes of all standard segments. It is never below 1.
   */
  get fragmentation(): number {
    const bytes = (this.#standardSegmentCount - TOLERATED_SEGMENTS) * this.segmentBytes;
    return bytes <= this.#standardLiveBytes ? 1 : bytes / this.#standardLiveBytes;
  }

  /** Whether the buffer contains a single record. */
  isDedicated(segment: number): boolean {
    return this.#isDedicated[segment]!;
  }

  /** The size of the used part of a segment, in bytes. */
  usedBytesOf(segment: number): number {
    return this.#usedBytesBySegment[segment]!;
  }

  /** A number that changes when the segment is emptied or used again. */
  serialOf(segment: number): number {
    return this.#serials[segment]!;
  }

  /**
   * Allocates space for a record, and sets `segment` and `offset` to its position. Throws a RangeError if the process
   * is out of memory.
   */
  reserve(length: number, stream: Stream): void {
    if (length > this.segmentBytes / 4) {
      const { bytes, touchedBytes } = this.#dedicatedBuffers.allocate(HEADROOM_BYTES + length, this.#dedicatedCount);
      this.segment = this.#open(bytes, /* isDedicated */ true);
      this.offset = HEADROOM_BYTES;
      this.#setDedicatedSize(this.segment, length, Math.max(touchedBytes, HEADROOM_BYTES + length));
      this.#dedicatedCount++;
      return;
    }
    let activeSegment = this.#activeSegments[stream];
    if (activeSegment === NO_SEGMENT || this.#usedBytesBySegment[activeSegment]! + length > this.segmentBytes) {
      const newSegment = this.#open(this.#allocate(), /* isDedicated */ false);
      this.#standardSegmentCount++;
      this.#activeSegments[stream] = newSegment;
      // `free` never releases an active segment, so release the previous one now if it has no live records.
      if (activeSegment !== NO_SEGMENT && this.#liveBytesBySegment[activeSegment] === 0) this.#release(activeSegment);
      activeSegment = newSegment;
    }
    this.segment = activeSegment;
    this.offset = this.#usedBytesBySegment[activeSegment]!;
    this.#usedBytesBySegment[activeSegment] = this.offset + length;
    this.#liveBytesBySegment[activeSegment]! += length;
    this.#standardLiveBytes += length;
  }

  /** Changes the offset and length of a record within its dedicated buffer. Returns false if that is not possible. */
  resize(segment: number, offset: number, length: number): boolean {
    // An entry's row has only enough bits for offsets within a standard segment.
    const fits = offset >= 0 && offset < this.segmentBytes && offset + length <= this.bytes[segment]!.length;
    if (!fits || !this.#isDedicated[segment] || this.isVisibleToView(segment)) return false;
    this.#setDedicatedSize(segment, length, Math.max(this.#usedBytesBySegment[segment]!, offset + length));
    return true;
  }

  /** Updates the size counters for a dedicated buffer. */
  #setDedicatedSize(segment: number, liveBytes: number, usedBytes: number): void {
    this.#dedicatedLiveBytes += liveBytes - this.#liveBytesBySegment[segment]!;
    this.#dedicatedUsedBytes += usedBytes - this.#usedBytesBySegment[segment]!;
    this.#liveBytesBySegment[segment] = liveBytes;
    this.#usedBytesBySegment[segment] = usedBytes;
  }

  /** Frees a record and marks it as dead. */
  free(segment: number, offset: number, length: number): void {
    markDead(this.bytes[segment]!, offset);
    if (this.#isDedicated[segment]) {
      if (!this.isVisibleToView(segment))
        this.#dedicatedBuffers.free({ bytes: this.bytes[segment]!, touchedBytes: this.#usedBytesBySegment[segment]! });
      this.#setDedicatedSize(segment, 0, 0);
      this.#dedicatedCount--;
      this.#freeSegmentNumber(segment);
      return;
    }
    const remainingBytes = this.#liveBytesBySegment[segment]! - length;
    this.#liveBytesBySegment[segment] = remainingBytes;
    this.#standardLiveBytes -= length;
    if (remainingBytes > 0) return;
    // The segment is now empty. An active segment is refilled from its start, unless a view may still read it.
    if (!this.#isActive(segment)) this.#release(segment);
    else if (!this.isVisibleToView(segment)) this.#usedBytesBySegment[segment] = 0;
  }

  /** Whether a stream is still filling the segment. */
  #isActive(segment: number): boolean {
    return segment === this.#activeSegments[Stream.fresh] || segment === this.#activeSegments[Stream.moved];
  }

  /** Whether an open view may read the segment, in which case it must not be overwritten. */
  isVisibleToView(segment: number): boolean {
    return this.#epochs.isVisibleToView(this.#birthEpochs[segment]!);
  }

  /**
   * Returns the segment with the fewest live bytes, or -1 if emptying it would free less than an eighth of it. Skips
   * dedicated buffers, and segments that a stream is filling or a view can see. Visits all segments, but is called only
   * once for each segment that compaction empties.
   */
  findEmptiestSegment(): number {
    let best = NO_SEGMENT;
    let fewestLiveBytes = this.segmentBytes * MAX_LIVE_FRACTION;
    for (let segment = 0; segment < this.bytes.length; segment++) {
      if (
        this.#liveBytesBySegment[segment]! >= fewestLiveBytes ||
        this.#isDedicated[segment] ||
        this.bytes[segment] === noBytes
      )
        continue;
      if (this.#isActive(segment) || this.isVisibleToView(segment)) continue;
      best = segment;
      fewestLiveBytes = this.#liveBytesBySegment[segment]!;
    }
    return best;
  }

  /** References to all current segments. */
  view(): readonly Uint8Array[] {
    return this.bytes.slice();
  }

  /** Whether the pool may relocate segments, which requires that no view can read them. */
  get canMove(): boolean {
    return !this.#epochs.hasOpenViews && this.#retiredSegments.length === 0;
  }

  /** Points a segment number at its new memory. The pool calls this after relocating the segment. */
  onMoved(segment: number, bytes: Uint8Array): void {
    this.bytes[segment] = bytes;
    this.views[segment] = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Frees unused buffers, without waiting for the garbage collector. Call it between operations. */
  tidy(): void {
    this.#dedicatedBuffers.tidy();
    this.#freeUnreferenced();
  }

  /** Frees retired segments that are no longer visible to any view. */
  #freeUnreferenced(): void {
    if (this.#retiredSegments.length === 0) return;
    for (const retired of this.#retiredSegments.splice(0)) {
      const [bytes, birthEpoch, endEpoch] = retired;
      if (this.#epochs.hasViewBetween(birthEpoch, endEpoch)) this.#retiredSegments.push(retired);
      else this.#pool.free(bytes);
    }
  }

  /** Returns the next available segment number without taking it. Throws a RangeError if all numbers are in use. */
  #nextNumber(): number {
    const segment = this.#freeNumbers.at(-1) ?? this.bytes.length;
    if (segment >= maxSegments(this.segmentBytes))
      throw new RangeError(`a store is limited to ${segment} segments of ${this.segmentBytes} bytes`);
    return segment;
  }

  /** Registers a buffer as an empty segment, and returns its number. */
  #open(bytes: Uint8Array, isDedicated: boolean): number {
    const segment = this.#nextNumber();
    this.#freeNumbers.pop();
    this.onMoved(segment, bytes);
    this.#isDedicated[segment] = isDedicated;
    this.#usedBytesBySegment[segment] = 0;
    this.#liveBytesBySegment[segment] = 0;
    this.#birthEpochs[segment] = this.#epochs.current;
    this.#serials[segment] = ++this.#lastSerial;
    if (this.#index) this.sharedIds[segment] = isDedicated ? PRIVATE : this.#index.idOf(bytes);
    return segment;
  }

  /** Returns the memory for a standard segment, which is shared memory if other threads read the store. */
  #allocate(): Uint8Array {
    if (this.#index) return this.#spareSegments.pop() ?? this.#index.newSegment(this.segmentBytes);
    this.#freeUnreferenced();
    return this.#pool.allocate(this, this.#nextNumber());
  }

  /** Frees an empty segment. Its buffer is not reused while a view can see it. */
  #release(segment: number): void {
    const bytes = this.bytes[segment]!;
    const isVisibleToView = this.isVisibleToView(segment);
    this.#standardSegmentCount--;
    this.#freeSegmentNumber(segment);
    if (!this.#index) {
      if (isVisibleToView) this.#retiredSegments.push([bytes, this.#birthEpochs[segment]!, this.#epochs.current]);
      else this.#pool.free(bytes);
    } else if (!isVisibleToView && this.#spareSegments.length < 2 + this.#standardSegmentCount / 32) {
      // Keep a few shared segments for reuse, because each new segment must be announced to all reader threads.
      markReusable(bytes);
      this.#spareSegments.push(bytes);
    } else this.#index.dropSegment(bytes);
  }

  #freeSegmentNumber(segment: number): void {
    this.bytes[segment] = noBytes;
    this.views[segment] = noView;
    this.#usedBytesBySegment[segment] = 0;
    this.#serials[segment] = 0;
    this.#freeNumbers.push(segment);
  }
}
