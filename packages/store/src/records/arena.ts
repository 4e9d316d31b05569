import { markReusable } from '@dcache/base';
import type { Epochs } from '../memory/epochs.js';
import { OwnBuffers } from '../memory/mapped-bytes.js';
import type { SegmentOwner, SegmentPool } from '../memory/segment-pool.js';
import type { SharedIndex } from '../sharing/shared-index.js';
import { PRIVATE } from '../sharing/shared-layout.js';
import { maxSegments } from './entry-row.js';
import { markDead } from './record.js';

/**
 * Distinguishes newly written records from records moved by compaction. Each stream fills its own segments, so that
 * long-lived records stay together.
 */
export const Stream = { fresh: 0, moved: 1 } as const;
export type Stream = (typeof Stream)[keyof typeof Stream];

const noBytes = new Uint8Array(0);
const noView = new DataView(noBytes.buffer);
const NONE = -1;
/** Space reserved at the start of a dedicated buffer, so that the key can grow without moving the value. */
const HEADROOM_BYTES = 256;

/**
 * Stores records in large buffers outside the garbage-collected heap. A segment is filled from its start. It is only
 * overwritten in place by `Engine`, with a record of the same size that no view sees. Freeing a record only changes
 * counters. A segment without live records is reused. A record larger than a quarter of a segment gets its own buffer,
 * in which it can also grow.
 *
 * Invariant: the sum of `live` is `liveBytes`; `live[s] <= used[s] <= bytes[s].length`.
 */
export class Arena implements SegmentOwner {
  readonly segmentBytes: number;
  /** The segments, indexed by number. An unused number has an empty array. */
  readonly bytes: Uint8Array[] = [];
  /** The same memory as `DataView`s. */
  readonly views: DataView[] = [];
  readonly #isDedicated: boolean[] = [];
  readonly #used: number[] = [];
  readonly #live: number[] = [];
  /** The epoch in which each segment was opened. */
  readonly #births: number[] = [];
  /** Changes each time a segment number is reused. 0 while the number is unused. */
  readonly #serials: number[] = [];
  #lastSerial = 0;
  readonly #freeNumbers: number[] = [];
  /** Free segments that are already shared with other threads. */
  readonly #spare: Uint8Array[] = [];
  /** Segments without records that a view may still read, with their epochs. */
  readonly #retired: (readonly [bytes: Uint8Array, birth: number, end: number])[] = [];
  readonly #pool: SegmentPool;
  /** The segment that each `Stream` is filling. */
  readonly #active: [number, number] = [NONE, NONE];
  readonly #epochs: Epochs;
  readonly #index: SharedIndex | undefined;
  /** Each segment's ID in `#index`. Empty if the store is not shared. */
  readonly sharedIds: number[] = [];
  /** Number of standard-size segments that contain records. */
  #standardSegments = 0;
  #standardLiveBytes = 0;
  #dedicatedLiveBytes = 0;
  #dedicatedCount = 0;
  /** The sum of `#used` over all dedicated buffers. */
  #dedicatedUsedBytes = 0;
  readonly #ownBuffers = new OwnBuffers();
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
    return (this.#standardSegments + this.#spare.length) * this.segmentBytes + this.#dedicatedUsedBytes;
  }

  /**
   * The fragmentation ratio: the size of the standard segments divided by their live bytes. 1 if there are too few
   * segments to matter.
   */
  get fragmentation(): number {
    const bytes = (this.#standardSegments - 3) * this.segmentBytes;
    return bytes <= this.#standardLiveBytes ? 1 : bytes / this.#standardLiveBytes;
  }

  /** Whether the buffer contains a single record. */
  isDedicated(segment: number): boolean {
    return this.#isDedicated[segment]!;
  }

  /** The size of the used part of a segment, in bytes. */
  usedOf(segment: number): number {
    return this.#used[segment]!;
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
      const { bytes, touchedBytes } = this.#ownBuffers.take(HEADROOM_BYTES + length, this.#dedicatedCount);
      this.segment = this.#open(bytes, true);
      this.offset = HEADROOM_BYTES;
      this.#setDedicatedSize(this.segment, length, Math.max(touchedBytes, HEADROOM_BYTES + length));
      this.#dedicatedCount++;
      return;
    }
    let active = this.#active[stream];
    if (active === NONE || this.#used[active]! + length > this.segmentBytes) {
      const opened = this.#open(this.#allocate(), false);
      this.#standardSegments++;
      this.#active[stream] = opened;
      if (active !== NONE && this.#live[active] === 0) this.#release(active);
      active = opened;
    }
    this.segment = active;
    this.offset = this.#used[active]!;
    this.#used[active] = this.offset + length;
    this.#live[active]! += length;
    this.#standardLiveBytes += length;
  }

  /** Changes the offset and length of a record within its dedicated buffer. Returns false if that is not possible. */
  resize(segment: number, offset: number, length: number): boolean {
    const fits = offset >= 0 && offset < this.segmentBytes && offset + length <= this.bytes[segment]!.length;
    if (!fits || !this.#isDedicated[segment] || this.isSeen(segment)) return false;
    this.#setDedicatedSize(segment, length, Math.max(this.#used[segment]!, offset + length));
    return true;
  }

  /** Updates the size counters for a dedicated buffer. */
  #setDedicatedSize(segment: number, liveBytes: number, usedBytes: number): void {
    this.#dedicatedLiveBytes += liveBytes - this.#live[segment]!;
    this.#dedicatedUsedBytes += usedBytes - this.#used[segment]!;
    this.#live[segment] = liveBytes;
    this.#used[segment] = usedBytes;
  }

  /** Frees a record and marks it as dead. */
  free(segment: number, offset: number, length: number): void {
    markDead(this.bytes[segment]!, offset);
    if (this.#isDedicated[segment]) {
      if (!this.isSeen(segment))
        this.#ownBuffers.give({ bytes: this.bytes[segment]!, touchedBytes: this.#used[segment]! });
      this.#setDedicatedSize(segment, 0, 0);
      this.#dedicatedCount--;
      this.#drop(segment);
      return;
    }
    const live = this.#live[segment]! - length;
    this.#live[segment] = live;
    this.#standardLiveBytes -= length;
    if (live > 0) return;
    if (segment !== this.#active[0] && segment !== this.#active[1]) this.#release(segment);
    else if (!this.isSeen(segment)) this.#used[segment] = 0;
  }

  /** Whether an open view may read the segment, in which case it must not be overwritten. */
  isSeen(segment: number): boolean {
    return this.#epochs.isSeen(this.#births[segment]!);
  }

  /**
   * The full segment with the fewest live bytes, or -1 if emptying it would free less than an eighth of it. Visits all
   * segments. Called once for each segment that compaction empties.
   */
  emptiest(): number {
    let best = NONE;
    let bestLive = this.segmentBytes * 0.875;
    for (let segment = 0; segment < this.bytes.length; segment++) {
      if (this.#live[segment]! >= bestLive || this.#isDedicated[segment] || this.bytes[segment] === noBytes) continue;
      if (segment === this.#active[0] || segment === this.#active[1] || this.isSeen(segment)) continue;
      best = segment;
      bestLive = this.#live[segment]!;
    }
    return best;
  }

  /** References to all current segments. */
  view(): readonly Uint8Array[] {
    return this.bytes.slice();
  }

  get canMove(): boolean {
    return this.#epochs.newestView < 0 && this.#retired.length === 0;
  }

  moved(segment: number, bytes: Uint8Array): void {
    this.bytes[segment] = bytes;
    this.views[segment] = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Frees unused buffers, without waiting for the garbage collector. Call it between operations. */
  tidy(): void {
    this.#ownBuffers.tidy();
    this.#freeUnreferenced();
  }

  /** Frees retired segments that are no longer visible to any view. */
  #freeUnreferenced(): void {
    if (this.#retired.length === 0) return;
    for (const retired of this.#retired.splice(0)) {
      const [bytes, birth, end] = retired;
      if (this.#epochs.wasSeen(birth, end)) this.#retired.push(retired);
      else this.#pool.give(bytes);
    }
  }

  /** Returns the next available segment number. Throws a RangeError if all numbers are in use. */
  #nextNumber(): number {
    const segment = this.#freeNumbers.at(-1) ?? this.bytes.length;
    if (segment >= maxSegments(this.segmentBytes))
      throw new RangeError(`a store is limited to ${segment} segments of ${this.segmentBytes} bytes`);
    return segment;
  }

  #open(bytes: Uint8Array, isDedicated: boolean): number {
    const segment = this.#nextNumber();
    this.#freeNumbers.pop();
    this.moved(segment, bytes);
    this.#isDedicated[segment] = isDedicated;
    this.#used[segment] = 0;
    this.#live[segment] = 0;
    this.#births[segment] = this.#epochs.current;
    this.#serials[segment] = ++this.#lastSerial;
    if (this.#index) this.sharedIds[segment] = isDedicated ? PRIVATE : this.#index.idOf(bytes);
    return segment;
  }

  #allocate(): Uint8Array {
    if (this.#index) return this.#spare.pop() ?? this.#index.newSegment(this.segmentBytes);
    this.#freeUnreferenced();
    return this.#pool.take(this, this.#nextNumber());
  }

  /** Frees an empty segment. Its buffer is not reused while a view can see it. */
  #release(segment: number): void {
    const bytes = this.bytes[segment]!;
    const isSeen = this.isSeen(segment);
    this.#standardSegments--;
    this.#drop(segment);
    if (!this.#index) {
      if (isSeen) this.#retired.push([bytes, this.#births[segment]!, this.#epochs.current]);
      else this.#pool.give(bytes);
    } else if (!isSeen && this.#spare.length < 2 + this.#standardSegments / 32) {
      markReusable(bytes);
      this.#spare.push(bytes);
    } else this.#index.dropSegment(bytes);
  }

  #drop(segment: number): void {
    this.bytes[segment] = noBytes;
    this.views[segment] = noView;
    this.#used[segment] = 0;
    this.#serials[segment] = 0;
    this.#freeNumbers.push(segment);
  }
}
