import { markReusable } from '#base';
import type { Entry, EntryType } from '../core/message.ts';

const segmentBytes = 262_144;
/** The data of a larger entry stays in its own buffer. */
const maxEntryBytes = segmentBytes / 4;

interface Segment {
  readonly bytes: Uint8Array;
  usedBytes: number;
  /** The highest entry index stored in this segment since it was last empty. */
  lastIndex: number;
}

/** An entry whose data is stored in a segment. It must not escape from its log, because segments are reused. */
export class ArchivedEntry {
  readonly index: number;
  readonly term: number;
  readonly type: EntryType;
  readonly length: number;
  readonly #bytes: Uint8Array;
  readonly #offset: number;

  constructor({ index, term, type, data }: Entry, bytes: Uint8Array, offset: number) {
    this.index = index;
    this.term = term;
    this.type = type;
    this.length = data.length;
    this.#bytes = bytes;
    this.#offset = offset;
  }

  /** The entry with a copy of its data. */
  toEntry(): Entry {
    const { index, term, type } = this;
    return { index, term, type, data: this.#bytes.slice(this.#offset, this.#offset + this.length) };
  }
}

/**
 * The memory for older entries of a log, which are rarely read. It reuses its segments. If each entry kept its own
 * buffer, only a full garbage collection could free it, and a busy node would need one every second
 * (docs/design/log.md#entries-in-memory).
 */
export class EntryArchive {
  /** The segments in use, oldest first. */
  readonly #liveSegments: Segment[] = [];
  readonly #spareSegments: Segment[] = [];

  /** Copies an entry's data into a segment and returns the archived entry. Returns a large entry unchanged. */
  add(entry: Entry): Entry | ArchivedEntry {
    const { data, index } = entry;
    if (data.length > maxEntryBytes) return entry;
    let segment = this.#liveSegments.at(-1);
    if (!segment || segment.usedBytes + data.length > segmentBytes) {
      segment = this.#spareSegments.pop() ?? { bytes: new Uint8Array(segmentBytes), usedBytes: 0, lastIndex: 0 };
      this.#liveSegments.push(segment);
    }
    const offset = segment.usedBytes;
    segment.bytes.set(data, offset);
    segment.usedBytes += data.length;
    segment.lastIndex = Math.max(segment.lastIndex, index);
    return new ArchivedEntry(entry, segment.bytes, offset);
  }

  /** Recycles segments after the log has removed the entries up to `index`. */
  release(index: number): void {
    const firstLiveSegment = this.#liveSegments.findIndex(({ lastIndex }) => lastIndex > index);
    if (firstLiveSegment === 0) return;
    const releasedCount = firstLiveSegment === -1 ? this.#liveSegments.length : firstLiveSegment;
    for (const segment of this.#liveSegments.splice(0, releasedCount)) {
      markReusable(segment.bytes, segment.usedBytes);
      segment.usedBytes = 0;
      segment.lastIndex = 0;
      this.#spareSegments.push(segment);
    }
    // A log is compacted when it exceeds its limit by a quarter. Keep enough spares for that, and free the rest.
    this.#spareSegments.length = Math.min(this.#spareSegments.length, Math.ceil(this.#liveSegments.length / 3));
  }
}
