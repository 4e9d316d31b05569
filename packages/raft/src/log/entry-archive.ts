import { markReusable } from '@dcache/base';
import type { Entry, EntryType } from '../core/message.js';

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
  readonly #at: number;

  constructor({ index, term, type, data }: Entry, bytes: Uint8Array, at: number) {
    this.index = index;
    this.term = term;
    this.type = type;
    this.length = data.length;
    this.#bytes = bytes;
    this.#at = at;
  }

  /** The entry with a copy of its data. */
  restore(): Entry {
    const { index, term, type } = this;
    return { index, term, type, data: this.#bytes.slice(this.#at, this.#at + this.length) };
  }
}

/**
 * The memory for older entries of a log, which are rarely read. It reuses its segments. If each entry kept its own
 * buffer, only a full garbage collection could free it, and a busy node would need one every second
 * (docs/design/log.md#entries-in-memory).
 */
export class EntryArchive {
  /** The segments in use, oldest first. */
  readonly #used: Segment[] = [];
  readonly #spare: Segment[] = [];

  /** Returns the form in which the log keeps the entry. */
  add(entry: Entry): Entry | ArchivedEntry {
    const { data, index } = entry;
    if (data.length > maxEntryBytes) return entry;
    let segment = this.#used.at(-1);
    if (!segment || segment.usedBytes + data.length > segmentBytes) {
      segment = this.#spare.pop() ?? { bytes: new Uint8Array(segmentBytes), usedBytes: 0, lastIndex: 0 };
      this.#used.push(segment);
    }
    const at = segment.usedBytes;
    segment.bytes.set(data, at);
    segment.usedBytes += data.length;
    segment.lastIndex = Math.max(segment.lastIndex, index);
    return new ArchivedEntry(entry, segment.bytes, at);
  }

  /** Recycles segments after the log has removed the entries up to `index`. */
  release(index: number): void {
    const kept = this.#used.findIndex(({ lastIndex }) => lastIndex > index);
    if (kept === 0) return;
    for (const segment of this.#used.splice(0, kept === -1 ? this.#used.length : kept)) {
      markReusable(segment.bytes, segment.usedBytes);
      segment.usedBytes = 0;
      segment.lastIndex = 0;
      this.#spare.push(segment);
    }
    // A log is compacted when it exceeds its limit by a quarter. Keep enough spares for that, and free the rest.
    this.#spare.length = Math.min(this.#spare.length, Math.ceil(this.#used.length / 3));
  }
}
