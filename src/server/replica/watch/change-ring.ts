import { putBytes } from '#base';
import type { Change, ChangeKind } from '#state';
import { isBefore, type Position, wholeEntry } from './position.ts';

/*
 * The format of a record: kind:u8 | place:u32 | index:f64 | revision:f64 | keyBytes:u32 | key
 *
 * `index` identifies the log entry, and `place` is the zero-based number of the change within that entry.
 *
 * Records are stored in equal-sized segments, and never span two. An address is `segment number * size + offset`, so
 * addresses always increase, and those below `start` belong to deleted records.
 */

const headerBytes = 25;
const placeOffset = 1;
const indexOffset = 5;
const revisionOffset = 13;
const keyLengthOffset = 21;
/** The default segment size, which fits the longest key that a store accepts. */
const defaultSegmentBytes = 131_072;

/** A record stores its kind as an index into this list. The order may change, because records are never persisted. */
const kinds: readonly ChangeKind[] = ['set', 'delete', 'expire', 'expired', 'evicted', 'clear'];

interface Segment {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  usedBytes: number;
  /** The position after the segment's last change. */
  readonly last: { index: number; count: number };
}

/** A fixed-size ring buffer of the most recent cache changes, in log order. */
export class ChangeRing {
  readonly #segmentBytes: number;
  readonly #maxSegments: number;
  readonly #segments: Segment[] = [];
  /** The segment number of `#segments[0]`. */
  #firstSegmentNumber = 0;
  /** The position after the most recently dropped change. */
  #droppedThrough: Position = { index: 0, count: wholeEntry };

  /** A segment must have room for the longest key. */
  constructor(maxBytes: number, segmentBytes: number = defaultSegmentBytes) {
    this.#segmentBytes = segmentBytes;
    this.#maxSegments = Math.max(2, Math.floor(maxBytes / segmentBytes));
  }

  /** The address of the oldest record. */
  get start(): number {
    return this.#firstSegmentNumber * this.#segmentBytes;
  }

  /** The address just past the newest record. The next record starts here or in the next segment. */
  get end(): number {
    const last = this.#segments.at(-1);
    return last
      ? (this.#firstSegmentNumber + this.#segments.length - 1) * this.#segmentBytes + last.usedBytes
      : this.start;
  }

  get allocatedBytes(): number {
    return this.#segments.length * this.#segmentBytes;
  }

  append({ kind, key, index, place, revision }: Change): void {
    const length = headerBytes + key.length;
    let segment = this.#segments.at(-1);
    if (!segment || segment.usedBytes + length > this.#segmentBytes) segment = this.#addSegment();
    const { bytes, view, usedBytes: at } = segment;
    bytes[at] = kinds.indexOf(kind);
    view.setUint32(at + placeOffset, place);
    view.setFloat64(at + indexOffset, index);
    view.setFloat64(at + revisionOffset, revision);
    view.setUint32(at + keyLengthOffset, key.length);
    putBytes(bytes, at + headerBytes, key);
    segment.usedBytes += length;
    segment.last.index = index;
    segment.last.count = place + 1;
  }

  /**
   * Drops all changes up to log entry `index`. Call this when the changes that led to the current state are unknown.
   */
  restart(index: number): void {
    // Skip an extra segment, so that even a watch at the end detects the missing changes.
    this.#firstSegmentNumber += this.#segments.length + 1;
    this.#segments.length = 0;
    this.#droppedThrough = { index, count: wholeEntry };
  }

  /** Returns the address of the first change after a position, or undefined if any later change has been dropped. */
  seek(position: Position): number | undefined {
    if (isBefore(position, this.#droppedThrough)) return undefined;
    const segmentIndex = this.#segments.findIndex(({ last }) => isBefore(position, last));
    if (segmentIndex === -1) return this.end;
    let address = (this.#firstSegmentNumber + segmentIndex) * this.#segmentBytes;
    for (;;) {
      const { change, next } = this.read(address);
      if (isBefore(position, positionOf(change))) return address;
      address = next;
    }
  }

  /**
   * Returns the record at an address between `start` and `end`, and the next address. The key is a view into the ring.
   */
  read(address: number): { readonly change: Change; readonly next: number } {
    let segmentNumber = Math.floor(address / this.#segmentBytes);
    let at = address - segmentNumber * this.#segmentBytes;
    let segment = this.#segments[segmentNumber - this.#firstSegmentNumber]!;
    // An address just past a segment's last record refers to the first record of the next segment.
    if (at === segment.usedBytes) {
      segment = this.#segments[++segmentNumber - this.#firstSegmentNumber]!;
      at = 0;
    }
    const { bytes, view } = segment;
    const length = headerBytes + view.getUint32(at + keyLengthOffset);
    const change: Change = {
      kind: kinds[bytes[at]!]!,
      place: view.getUint32(at + placeOffset),
      index: view.getFloat64(at + indexOffset),
      revision: view.getFloat64(at + revisionOffset),
      key: bytes.subarray(at + headerBytes, at + length),
    };
    return { change, next: segmentNumber * this.#segmentBytes + at + length };
  }

  /** Appends an empty segment. If the ring is full, drops the oldest segment and reuses its memory. */
  #addSegment(): Segment {
    let bytes: Uint8Array | undefined;
    if (this.#segments.length === this.#maxSegments) {
      const oldest = this.#segments.shift()!;
      this.#firstSegmentNumber++;
      this.#droppedThrough = oldest.last;
      bytes = oldest.bytes;
    }
    bytes ??= new Uint8Array(this.#segmentBytes);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const segment: Segment = {
      bytes,
      view,
      usedBytes: 0,
      last: { index: this.#droppedThrough.index, count: this.#droppedThrough.count },
    };
    this.#segments.push(segment);
    return segment;
  }
}

/** Returns the position after a change. */
export function positionOf({ index, place }: Change): Position {
  return { index, count: place + 1 };
}
